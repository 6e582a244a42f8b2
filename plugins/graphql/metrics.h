/*
 * graphql/metrics.h - metrics as GraphQL has them
 */
#ifndef GRAPHQL_METRICS_H
#define GRAPHQL_METRICS_H

#include <meerkat/json.h>

/* v: [the text of the command `metrics`, how the names begin, the keys of `dict`, the sessions as
 * {total, unique} if MongooseIM's names are added]; all but the first may be null. The caller frees it. */
struct mk_json *metrics_read(struct mk_arena *a, const struct mk_json *v);

/* The same with the rows of "cluster metrics" first, and the names of nodes or null last,
 * as MetricNodeResult. */
struct mk_json *metrics_nodes(struct mk_arena *a, const struct mk_json *v);

#endif
