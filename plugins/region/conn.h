/*
 * conn.h - connections between regions
 *
 * A connection is TLS between certificates of the regions' CA, leads to any node of the other region, and
 * serves one purpose, which its service name tells. It carries frames in order, and nothing is repeated
 * if it breaks. A connection belongs to one worker; all of this is called, and calls back, there.
 */
#ifndef REGION_CONN_H
#define REGION_CONN_H

#include <meerkat/transport.h>

#include "frames.h"
#include "region.h"

struct conn;

struct conn_ops {
	/* Both sides have proved who they are. For an accepted connection this is the first call. */
	void (*opened)(struct conn *c);
	/* bytes are borrowed. It may close c, and should if the frame is malformed. */
	void (*frame)(struct conn *c, struct mk_str bytes);
	/* It failed, ended or fell silent, or the plugin stops; not after conn_close. c is gone on return. */
	void (*closed)(struct conn *c, const char *why);
	/* Silence after which an open connection ends; 0: the setting `timeout`. Each side sends a few signs
	 * of life within that time, so a service with very many connections should allow minutes. */
	uint32_t silence_ms;
};
/* The why of a connection that fell silent. */
extern const char conn_silent[];
extern const struct mk_transport conn_transport;

/* From start(), before the other parts. */
void conn_start(void);

/* From start(): other regions may open connections for this service. Neither argument is copied. */
void conn_serve(const char *service, const struct conn_ops *ops);
/* Frames may be sent at once. A failure is reported by closed, after this has returned. NULL: the plugin
 * is stopping. */
struct conn *conn_open(region_id to, const char *service, const struct conn_ops *ops, void *data);
/* One frame, made of both parts; copied, and written at the end of the turn. */
void conn_send(struct conn *c, struct mk_str head, struct mk_str body);
/* No frames until it is resumed. */
void conn_pause(struct conn *c);
void conn_resume(struct conn *c);
/* Writes what was sent, then closes. why is logged; NULL: an orderly end. */
void conn_close(struct conn *c, const char *why);
/* An orderly end that does not wait for a handshake: frames that were sent before that are dropped. */
void conn_abort(struct conn *c);
region_id conn_peer(const struct conn *c);
void *conn_data(const struct conn *c);
void conn_set_data(struct conn *c, void *data);
/* As mk_link_go, from opened on. Frames that were read already follow after arrived. */
bool conn_go(struct conn *c, unsigned worker, void (*arrived)(struct conn *c));

/* The reason that the other end has given follows CONN_REFUSES. CONN_REMOVED is part of the protocol. */
#define CONN_REFUSES "it refuses: "
#define CONN_REMOVED "the region has been removed"

#endif
