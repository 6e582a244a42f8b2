/*
 * graphql/functions.h - what operations.graphql can compute
 */
#ifndef GRAPHQL_FUNCTIONS_H
#define GRAPHQL_FUNCTIONS_H

#include <meerkat/json.h>
#include <meerkat/xml.h>

/* The result is the caller's to free, and never NULL. a is for what is needed meanwhile. */
typedef struct mk_json *function_fn(struct mk_arena *a, const struct mk_json *v);
/* name: "_bare". NULL: there is none. */
function_fn *function_named(const char *name);

/* "a,b" and "," -> ["a", "b"] */
struct mk_json *json_split(const char *z, const char *between);
/* The children as XML text, which takes the namespace of the element that it is put into. */
struct mk_json *json_of_children(struct mk_arena *a, const struct mk_elem *parent);
/* Whether z can be written as the name of an element without changing the XML around it. */
bool xml_is_name(const char *z);

#endif
