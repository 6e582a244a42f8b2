/*
 * node/libevent.h - the functions of libevent, loaded at run time
 */
#ifndef MK_CLUSTER_NODE_LIBEVENT_H
#define MK_CLUSTER_NODE_LIBEVENT_H

#include <event2/event.h>

/* A server without a cluster does not need libevent, so a node loads it at run time. */
#define MK_LIBEVENT_CALLS(X) X(event_active) X(event_add) X(event_base_free) X(event_base_loop) \
	X(event_base_new_with_config) X(event_config_free) X(event_config_new) \
	X(event_config_set_flag) X(event_del) X(event_free) X(event_new)

#define MK_LIBEVENT_POINTER(name) __typeof__(&(name)) (name);
extern struct mk_libevent { MK_LIBEVENT_CALLS(MK_LIBEVENT_POINTER) } mk_libevent;

/* Fills mk_libevent. Returns -MK_ENOENT without the library, or -MK_EVERSION if it lacks a function. */
int mk_libevent_load(void);

#endif
