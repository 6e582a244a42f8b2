/*
 * scenario/document.h - typed values of a YAML document, with variables and error messages
 *
 * Functions that return bool return false after they have written a message with file and line to `error`.
 */
#ifndef BENCH_SCENARIO_DOCUMENT_H
#define BENCH_SCENARIO_DOCUMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <yaml.h>

#define DOCUMENT_VARIABLES_MAX 64
#define DOCUMENT_ERROR_MAX 768
#define DOCUMENT_NAME_MAX 64

struct document {
	yaml_document_t yaml;
	const char *path;
	struct { const char *name, *value; } variables[DOCUMENT_VARIABLES_MAX];
	size_t n_variables;
	char error[DOCUMENT_ERROR_MAX];
};

enum field_type {
	FIELD_COUNT,            /* uint32_t, rounded down                            */
	FIELD_NUMBER,           /* double; may end in %                              */
	FIELD_DURATION,         /* uint64_t nanoseconds; min and max are seconds     */
	FIELD_FLAG,             /* bool                                              */
	FIELD_CHOICE,           /* int: the index in choices                         */
	FIELD_NAME,             /* char[DOCUMENT_NAME_MAX]: letters, digits, . - _ % */
	FIELD_OTHER,            /* the caller reads it with document_get             */
};

/* A key of a mapping, and where its value goes. A table of them ends with a NULL key. */
struct field {
	const char *key;
	enum field_type type;
	size_t offset;
	double min, max;
	const char *const *choices;     /* ends with NULL */
};

/*
 * Parses text, and reads the mapping `variables`. Each override is "NAME=VALUE" and is borrowed.
 * Returns the root, or NULL with an error. Call document_close in both cases.
 */
yaml_node_t *document_open(struct document *d, const char *path, const char *text, size_t len,
                           const char *const *overrides, size_t n_overrides);
void document_close(struct document *d);

/* Writes an error for the line of node. Always false. */
bool document_fail(struct document *d, const yaml_node_t *node, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Reads the keys of a mapping into out. Unknown and repeated keys are errors; what names the mapping. */
bool document_read(struct document *d, yaml_node_t *map, const char *what, const struct field *fields,
                   void *out);

/* Reads one scalar into out + field->offset. */
bool document_value(struct document *d, yaml_node_t *node, const struct field *field, void *out);

/* The value of key; NULL if map has none, or is no mapping. */
yaml_node_t *document_get(struct document *d, yaml_node_t *map, const char *key);

/* Checks that the value of key is a list of 1 to max items, and returns their number; 0 with an error. */
size_t document_list(struct document *d, yaml_node_t *map, const char *key, size_t max);
yaml_node_t *document_item(struct document *d, yaml_node_t *list, size_t i);

/* The text of a scalar; "" for other nodes. */
const char *document_text(const yaml_node_t *node);

/* Appends word to a list for an error message, which has room for DOCUMENT_ERROR_MAX bytes. */
void document_suggest(char *list, const char *word);

#endif
