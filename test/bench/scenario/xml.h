/*
 * scenario/xml.h - looks into stanzas without parsing them
 *
 * As in token.h, the server is trusted to send well-formed XML. Values stay escaped, so they can be copied
 * into an answer.
 */
#ifndef BENCH_SCENARIO_XML_H
#define BENCH_SCENARIO_XML_H

#include <stdbool.h>
#include <stddef.h>

/* Bytes of a stanza. For what was not found, data is NULL; all functions take that as empty. */
struct span {
	const char *data;
	size_t len;
};

/* The arguments for "%.*s". */
#define SPAN(s) (int)(s).len, (s).data ? (s).data : ""

bool xml_equals(struct span s, const char *text);
bool xml_contains(struct span s, const char *text);

/* The value of an attribute of the start tag that element begins with. */
struct span xml_attribute(struct span element, const char *name);

/* From the next start tag of that name, behind the first byte of s, to the end of s. */
struct span xml_find(struct span s, const char *name);

/* The text that follows the start tag of element. */
struct span xml_text(struct span element);

#endif
