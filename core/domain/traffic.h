/*
 * domain/traffic.h - metrics of clients' stanzas per host type
 *
 * Only host types with `compatibility: mongooseim` have them, since MongooseIM's scripts ask for them.
 */
#ifndef MK_DOMAIN_TRAFFIC_H
#define MK_DOMAIN_TRAFFIC_H

#include <meerkat/types.h>

enum mk_traffic_direction { MK_TRAFFIC_IN, MK_TRAFFIC_OUT };

/* Creates the series of a host type, unless it has them. They stay until the process ends. Main thread. */
void mk_traffic_add_type(const char *type);
/* Counts one stanza, if the host type has series. now: monotonic. Any thread. */
void mk_traffic_count(const char *type, enum mk_traffic_direction direction, size_t bytes, mk_usec now);

#endif
