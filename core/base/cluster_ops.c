/*
 * base/cluster_ops.c - see cluster_ops.h
 */
#include "base/cluster_ops.h"

const struct mk_cluster_ops *mk_cluster_linked;
const struct mk_cluster_ops *_Atomic mk_cluster;
