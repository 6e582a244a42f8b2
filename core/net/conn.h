/*
 * net/conn.h - one socket on a worker: reading, writing, TLS, moving
 *
 * Embedded in its owner (a stream). Holds no buffers while idle: reads go to
 * the worker's read buffer and are handed on at once; output gathers in blocks
 * from the worker's pool and is written at the end of the turn. Its worker's
 * thread only.
 */
#ifndef MK_NET_CONN_H
#define MK_NET_CONN_H

#include <netinet/in.h>
#include "loop/worker.h"
#include "net/out.h"
#include "net/shaper.h"

struct mk_conn;
struct mk_tls;                         /* tls/tls.h                         */
struct mk_tls_config;
struct mk_link_tls;                    /* meerkat/transport.h               */

enum mk_conn_close {
	MK_CONN_EOF = 1,               /* orderly end by the peer               */
	MK_CONN_ERROR,                 /* reset, TLS alert, write failed        */
	MK_CONN_TIMEOUT,               /* output not taken for write_timeout    */
	MK_CONN_OVERFLOW,              /* more output waiting than out_limit    */
};
struct mk_conn_ops {
	/* Bytes came in (decrypted). Borrowed; the owner uses or copies all of
	 * them, and may overwrite them. It may close the connection in here. */
	void (*data)(struct mk_conn *c, const char *p, size_t n);
	/* TLS is up after mk_conn_start_tls; NULL if nobody waits. */
	void (*secured)(struct mk_conn *c);
	/* Over, not by mk_conn_close; the owner calls mk_conn_close in here.
	 * Never called from within mk_conn_send. */
	void (*closed)(struct mk_conn *c, enum mk_conn_close why);
	/* All output that had to wait was taken; NULL if nobody wants to know. The owner may
	 * send, and close the connection, in here. */
	void (*drained)(struct mk_conn *c);
	/* As of mk_watch_ops, for the owner's memory, a step less; NULL if it needs
	 * none. */
	void (*soon)(struct mk_conn *c, unsigned step);
	/* Whether input may wait behind that of other connections (loop/defer.h). It is asked for the input
	 * of a newcomer, and for input with the peer's end behind it (has_ended). NULL: never. */
	bool (*may_defer)(struct mk_conn *c, bool has_ended);
};

/*
 * For who wants to know whom connections keep a worker busy for: begin is called before an event of c, and
 * before its output is written; end is called behind that, when c may be gone. NULL: nobody does. Set by
 * any thread.
 */
struct mk_conn_meter { void (*begin)(const struct mk_conn *c); void (*end)(void); };
extern _Atomic(const struct mk_conn_meter *) mk_conn_meter;

struct mk_aside;
struct mk_conn_trip;
/* What a connection has only while it needs it. */
struct mk_conn_extra {
	struct mk_conn *conn;
	struct mk_wtimer timer;        /* for resume_ms and stall_ms            */
	uint32_t resume_ms, stall_ms;  /* deadlines, wrapping; see flags        */
	uint32_t in_kernel;            /* while stalled: at the last look       */
	uint32_t idle_looks;           /* since that last went down             */
	struct mk_shaper in;           /* bytes; rate 0: no limit               */
	struct mk_conn_trip *trip;     /* on the way to another worker          */
	struct mk_aside *aside;        /* has its TLS session (net/handshake.h) */
	struct mk_stalled *stalled;    /* net/stalled.h, or NULL                */
	struct mk_task read;           /* in the worker's deferred queue, or not */
	uint8_t events;                /* for which read was deferred           */
};
struct mk_conn {
	struct mk_watch watch;
	union {
		const struct mk_conn_ops *ops;
		void (*done)(struct mk_conn *c);       /* while closing         */
	};
	struct mk_out out;
	struct mk_task flush;
	struct mk_tls *tls;            /* NULL = plain                          */
	uint16_t flags;                /* conn.c's                              */
	uint8_t why;                   /* enum mk_conn_close, while one is due  */
	uint8_t error;                 /* errno of MK_CONN_ERROR; 0 = TLS failed */
	uint16_t worker;               /* index of its own                      */
	bool has_spoken;               /* since output was last queued          */
	bool may_wait : 1;             /* mk_conn_may_wait                      */
	bool is_in_backlog : 1;        /* flush is (loop/worker.h)              */
	bool is_newcomer : 1;          /* the owner's; see ops->may_defer       */
	bool has_read_all : 1;         /* the last recv left nothing            */
	bool is_retryable : 1;         /* the owner's: a reset loses no output for good */
	bool is_charged : 1;           /* for its socket (base/memory.h)        */
	struct mk_conn_extra *extra;   /* NULL mostly                           */
};

/* How long output may wait without the peer taking any of it (60 s at first), for
 * connections that stall after the call; the most that one connection reads in a turn
 * (MK_READ_BUF at first, and at most); TLS handshakes under way, and as many that wait for
 * theirs, in all (10000 at first). Main thread. */
void mk_net_limits(int64_t write_timeout_ms, int64_t turn_bytes, int64_t handshakes);

/* fd: connected, non-blocking; taken (the accepting or connecting side has set TCP_NODELAY). -1: no
 * socket; it moves and closes, is never started, sent to or lingers, unless it gets one
 * (mk_conn_await). out_limit 0 = none. c need not be zeroed. Reading starts with mk_conn_start. */
void mk_conn_init(struct mk_conn *c, int fd, const struct mk_conn_ops *ops,
                  uint32_t out_limit);
void mk_conn_start(struct mk_conn *c);
/* Before mk_conn_start: c has no socket yet, and what is sent waits for one. */
void mk_conn_await(struct mk_conn *c);
/* The peer is reached by fd, which is taken. conf: TLS from the first byte on, as mk_conn_join_tls; else
 * NULL. Starts c. */
void mk_conn_reached(struct mk_conn *c, int fd, const struct mk_link_tls *conf, const char *name,
                     const char *own);
/* The peer can't be reached (errno): closed follows. */
void mk_conn_unreached(struct mk_conn *c, int error);
/* How long output may wait (mk_net_limits). */
int64_t mk_write_timeout_ms(void);
/* Reads what has come, also while its worker is hushed. */
void mk_conn_read(struct mk_conn *c);
/* From now on it reads so many bytes per second at most (net/shaper.h). */
void mk_conn_limit(struct mk_conn *c, uint32_t rate, uint32_t burst);
/* Bytes to the peer, copied; written at the end of the turn. Nothing happens
 * on a connection that is broken or closing. */
void mk_conn_send(struct mk_conn *c, const void *p, size_t n);
/* While this is set, what is sent may leave some turns later, if many connections have such output. */
static inline void mk_conn_may_wait(struct mk_conn *c, bool may) { c->may_wait = may; }
/* Whether input has come that data() has not got yet. It may cost a system call. */
bool mk_conn_has_input(const struct mk_conn *c);
/* Whether input waits in the worker's deferred queue. */
bool mk_conn_is_deferred(const struct mk_conn *c);
/* In closed(): what had come in before the connection broke goes to data() first. */
void mk_conn_hear_out(struct mk_conn *c);
/* Writes what is there now (else the turn's end does). Calls nobody back. */
void mk_conn_flush(struct mk_conn *c);
/* Bytes that are still queued after another try; UINT32_MAX if it is broken or
 * closing. */
uint32_t mk_conn_unsent(struct mk_conn *c);
/* Bytes that the peer's machine has not acknowledged (TCP), queued ones included; with TLS a few
 * more than were sent. Also of one that is broken, until it is closed. */
uint64_t mk_conn_untaken(const struct mk_conn *c);
/* STARTTLS or direct TLS: reads are a handshake from now on, and what is sent
 * waits for its end; what was queued before goes out in clear at once. Input
 * that came before it must have been refused by the owner. conf is kept (a
 * reference). domain: whose certificate to show a client that names none
 * (borrowed), NULL = the first.
 * 0, or -MK_EIO if the peer's window had no room for what was queued. */
int  mk_conn_start_tls_for(struct mk_conn *c, const struct mk_tls_config *conf,
                           const char *domain);
static inline int mk_conn_start_tls(struct mk_conn *c, const struct mk_tls_config *conf)
{
	return mk_conn_start_tls_for(c, conf, NULL);
}
/* The same for the side that connected: its handshake starts now, as soon as the peer is
 * reached. The rest as mk_tls_new_client. */
int  mk_conn_join_tls(struct mk_conn *c, const struct mk_link_tls *conf, const char *name,
                      const char *own);
/* Before mk_conn_start: TLS is up already (mk_tls_adopt). t is c's. */
void mk_conn_adopt_tls(struct mk_conn *c, struct mk_tls *t);
/* In closed, with MK_CONN_ERROR: what went wrong, for the log. */
const char *mk_conn_error(const struct mk_conn *c);
/* As if that had happened to it: closed follows. */
void mk_conn_fail(struct mk_conn *c, enum mk_conn_close why);
/* No data callbacks until resumed; a peer's close may be seen late. */
void mk_conn_pause(struct mk_conn *c);
void mk_conn_resume(struct mk_conn *c);
/*
 * Hands the connection over to another worker, whole: no event of c fires here
 * any more, then fn(c) runs there, after which reading goes on (pending TLS
 * records included). The owner, which contains c, moves with it; it leaves at
 * the end of this turn, so that whoever called may finish and even send (but
 * later than that must not touch c). unread: bytes of the current data
 * callback that the owner did not use, delivered there. A close before the end
 * of the turn cancels the move: fn doesn't run.
 */
void mk_conn_move(struct mk_conn *c, struct mk_worker *to, void (*fn)(struct mk_conn *c),
                  const char *unread, size_t unread_n);
/* In fn of mk_conn_move: whether c is intact and has no output, so that mk_conn_hand_over may follow. */
bool mk_conn_can_hand_over(const struct mk_conn *c);
/* Gives c's socket, TLS session and unread bytes to another owner's connection, which has no socket and is
 * not started. c can then only be closed. */
void mk_conn_hand_over(struct mk_conn *c, struct mk_conn *to);
/* Orderly: what is queued is written (close_notify too), then the peer has
 * until linger_ms to close its side, so that nothing on its way is lost to a
 * reset; 0 = close after one attempt to write. Once per connection. The owner
 * may free c when done(c) runs: on this worker, at the end of this turn or
 * later, never from within this call; no other callback runs any more. */
void mk_conn_close(struct mk_conn *c, int64_t linger_ms, void (*done)(struct mk_conn *c));
/*
 * For another process, which gets the descriptor by itself: TLS, and what the peer has not taken
 * yet. c stays as it is. -MK_EAGAIN: it is moving; -MK_EPERM: its TLS can't go along, or it ends.
 */
int  mk_conn_pack(const struct mk_conn *c, struct mk_pack *p);
/* Between mk_conn_init and mk_conn_start. */
void mk_conn_unpack(struct mk_conn *c, struct mk_unpack *u);
/* The same, with the certificates that the peer has shown. */
bool mk_conn_can_pack_with_peer(const struct mk_conn *c);
void mk_conn_pack_with_peer(const struct mk_conn *c, struct mk_pack *p);
void mk_conn_unpack_with_peer(struct mk_conn *c, struct mk_unpack *u);
bool mk_conn_is_closing(const struct mk_conn *c);
bool mk_conn_is_secure(const struct mk_conn *c);

/* "192.0.2.1" or "2001:db8::1", and port. Set by listener (PROXY protocol). */
struct mk_addr { struct in6_addr ip; uint16_t port; };    /* v4 mapped      */
/* out: dotted for an IPv4 address. */
void mk_addr_format(const struct mk_addr *a, char out[INET6_ADDRSTRLEN]);
/* The other way, without port; false: text is no address. */
bool mk_addr_parse(const char *text, struct mk_addr *out);
/* prefix: "192.0.2.0/24", "::1"; false for what is none. */
bool mk_addr_is_in(const struct mk_addr *a, const char *prefix);

#endif
