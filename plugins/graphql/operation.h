/*
 * graphql/operation.h - one operation of the administrators' schema, named by its category and command
 *
 * For callers that bring no document: mongooseimctl (cli.c) and the admin REST API (admin-rest.c).
 */
#ifndef GRAPHQL_OPERATION_H
#define GRAPHQL_OPERATION_H

#include "graphql.h"

struct operation {
	enum gql_defined kind;         /* GQL_QUERY, GQL_MUTATION or GQL_SUBSCRIPTION */
	const struct gql_item *category, *command;
};

/* The category with this name among the queries, the mutations or the subscriptions; or NULL. */
const struct gql_item *operation_category(enum gql_defined kind, const char *name);
const struct gql_item *operation_commands(const struct gql_item *category);
bool operation_find(const char *category, const char *command, struct operation *out);
/* A document that selects all fields of the result. Each argument is a variable of the same name. */
const char *operation_document(struct mk_arena *a, const struct operation *o);

/* Text that grows in an arena. z is NULL until something is added. */
struct text { struct mk_arena *arena; char *z; size_t n, room; };
void text_add(struct text *t, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
