/*
 * node/pipe.h - one connection between nodes, for the files that implement sockets.h
 *
 * A connection passes through the stages below in order. Its env reports it once it is OPEN, or when a dial
 * has failed. After it is closed, it lingers until its buffered output is sent.
 */
#ifndef MK_CLUSTER_NODE_PIPE_H
#define MK_CLUSTER_NODE_PIPE_H

#include <sys/socket.h>
#include <netinet/in.h>
#include <event2/event.h>
#include "base/list.h"
#include "cluster/node/sockets.h"
#include "tls/record.h"

#define MS            INT64_C(1000)
#define RECORD_MAX    16384
#define ADDRESSES_MAX 16               /* per host name */

enum stage {
	LOOKUP,                        /* DNS */
	CONNECT,
	HANDSHAKE,                     /* TLS                                   */
	AUTHENTICATE,
	RELAY_REQUEST,                 /* a relay is being set up */
	OPEN,
	LINGER,                        /* closed; buffered output is being sent */
	RELAY,                         /* relayed for two other nodes */
};

struct side {                          /* an env and its timer */
	struct mk_env env;             /* must be first */
	struct mk_sockets *sockets;
	enum mk_peer_auth_kind kind;
	struct event *alarm;
};

struct mk_pipe {
	struct mk_list node;
	struct mk_sockets *sockets;
	struct side *side;             /* NULL: accepted, and not authenticated yet */
	void *link;
	enum stage stage;
	bool is_dialled, is_tunnel;
	bool is_unsent;                /* GnuTLS holds a record that the socket did not take */
	size_t received;               /* bytes in this loop iteration */
	int error;                     /* why it ended; 0 while it works */
	mk_usec since;                 /* when it was accepted or closed        */
	struct lookup *lookup;
	int fd;                        /* -1: no socket yet */
	struct sockaddr_storage other; /* the remote address */
	gnutls_session_t tls;
	struct mk_record secrets;      /* of tls; nothing else is set in it */
	struct event *readable, *writable;
	uint8_t proof_in[MK_PEER_PROOF], proof_out[MK_PEER_PROOF];
	size_t proof_in_n;
	bool has_sent_proof;
	char *address;                 /* as it was dialled */
	enum { DIRECT, REQUESTING, RELAYED } route;
	struct relay *relay;           /* NULL unless this node is the relay */
};

struct flow { char bytes[RECORD_MAX]; size_t at, n; bool at_eof; };

/* On a relay: the connection from the requesting node. The pipe itself goes to the target. */
struct relay {
	int fd;
	gnutls_session_t tls;          /* until the pipe is connected           */
	struct event *readable, *writable;
	struct flow there, back;
};

/* A DNS lookup, which runs in the pool. */
struct lookup {
	struct mk_job job;
	struct mk_sockets *sockets;
	struct mk_pipe *pipe;          /* NULL: the pipe was closed meanwhile. Control thread only */
	char host[256], port[8];
	struct sockaddr_storage found[ADDRESSES_MAX];
	int found_n;
};

enum refusal { BAD_CREDENTIALS, TOO_LATE, TOO_MUCH, TOO_MANY, CLOSED_EARLY, REFUSALS };

struct mk_sockets {
	const struct mk_peer_auth *auth;
	struct mk_pool *names;
	struct event_base *base;
	struct mk_mailbox mailbox;
	struct event *mail, *limit, *tick, *accepts;
	int listener;
	struct sockaddr_storage own;           /* the listening address */
	struct side side[MK_PEER_KINDS];       /* relays and tunnels leave theirs unused */
	const struct mk_relay_ops *relays;     /* may be NULL                   */
	mk_tunnel_fn *on_tunnel;               /* may be NULL                   */
	struct mk_list pipes;
	mk_usec logged[2][REFUSALS];   /* when each kind of refusal was last logged */
	char rejection[256];           /* see mk_sockets_rejection */
	mk_usec rejection_expires;
	int64_t timeout_factor;
	unsigned expected;             /* see mk_sockets_expect */
};

static inline socklen_t size_of(const struct sockaddr_storage *a)
{
	return a->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
}

static inline bool is_later(int r) { return r == GNUTLS_E_AGAIN || r == GNUTLS_E_INTERRUPTED; }
static inline void wait_for_room(struct mk_pipe *p) { event_add(p->writable, NULL); }

/* pipe.c */
struct mk_pipe *mk_pipe_new(struct mk_sockets *s);
void mk_pipe_free(struct mk_pipe *p);
void mk_pipe_watch(struct mk_pipe *p, int fd);
void mk_pipe_drop_socket(struct mk_pipe *p);
int mk_pipe_error_of(int error);
/* The error is reported from the loop, not from within this call. */
void mk_pipe_fail(struct mk_pipe *p, int error);
int mk_pipe_send(struct mk_pipe *p, const void *bytes, size_t n);
int mk_pipe_receive(struct mk_pipe *p, void *out, size_t n);
void mk_pipe_close(struct mk_pipe *p);

/* connect.c */
/* Accepts "host:port" and "[address]:port". */
bool mk_lookup_parse(const char *address, struct lookup *l);
void mk_lookup_run(struct lookup *l, int flags);
void mk_pipe_dial(struct mk_pipe *p, const char *address);
int mk_pipe_connect_error(const struct mk_pipe *p);
/* Returns false to wait. Otherwise the pipe is connected, or p->error says why not. */
bool mk_pipe_has_connected(struct mk_pipe *p);

/* listen.c */
int mk_sockets_listen(struct mk_env *e, const char *address);

/* handshake.c */
/* Advances the handshake. Returns 1 when the connection is open, 0 to wait, or -MK_E... */
int mk_pipe_handshake(struct mk_pipe *p);
const char *mk_handshake_describe_failure(gnutls_session_t tls, int error);
/* Logs at most one line a minute for each reason, because a refused node keeps retrying. */
void mk_pipe_refuse(struct mk_pipe *p, enum refusal why, const char *text);

/* relay.c */
/* Dials a relay instead; false if there is none. A refused connection is an answer, and is not relayed. */
bool mk_relay_dial(struct mk_pipe *p);
/* On the requesting node. Returns 1 once the relay has connected, 0 to wait, or -MK_E... */
int mk_relay_read_answer(struct mk_pipe *p);
/* On the relay: reads the target's address and dials it. Returns 0 or -MK_E... */
int mk_relay_read_request(struct mk_pipe *p);
/* Returns false when the relayed connection has ended. */
bool mk_relay_copy(struct mk_pipe *p);
void mk_relay_count(int change);

#endif
