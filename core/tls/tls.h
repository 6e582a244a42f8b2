/*
 * tls/tls.h - TLS sessions and credentials by GnuTLS
 *
 * Credentials are loaded per certificate, published as a snapshot, chosen by
 * SNI, counted by the sessions that use them: a reload changes new handshakes
 * only, and a bad new certificate leaves the old one in place. TLS 1.2 and 1.3
 * only, no renegotiation, no compression; session tickets with rotating keys.
 */
#ifndef MK_TLS_TLS_H
#define MK_TLS_TLS_H

#include <sys/uio.h>
#include <meerkat/types.h>
#include "base/buf.h"
#include "base/list.h"

struct mk_tls;
struct mk_tls_config;                  /* one listener's or purpose's view  */
struct mk_tls_store;                   /* all certificates                  */
struct mk_link_tls;                    /* meerkat/transport.h               */
struct mk_pack;                        /* meerkat/pack.h                    */
struct mk_unpack;

struct mk_tls_cert_conf {
	const char *domain;            /* SNI name it serves                    */
	const char *certificate;       /* a file, or a folder                   */
	const char *const *more;       /* further ones (RSA beside ECDSA), or NULL */
	const char *key;               /* NULL = in the same places or beside   */
	const char *file;              /* where it was configured, or NULL      */
	int line;
	bool may_fail;                 /* then it is logged, and the old one kept */
	bool is_awaited;               /* with may_fail: another node may send it */
	bool is_unchanged;             /* a change reads nothing, and keeps what the domain has */
	uint64_t files_hash;           /* for mk_tls_store_has_read; 0 = unknown */
};
struct mk_client_ca;
struct mk_tls_conf {
	const char *priorities;        /* GnuTLS string; NULL = ours            */
	const char *const *alpn;       /* offered: "xmpp-client"; NULL = none   */
	bool alpn_required;            /* a wrong one fails the handshake       */
	struct mk_client_ca *client_ca;        /* taken; NULL: clients need no certificate */
	bool tickets;
	bool compact;                  /* TLS 1.3 goes on without GnuTLS's session */
	bool asks;                     /* for the peer's certificate, but takes any, or none */
	bool early_data;               /* with tickets: see tls/early.h         */
};

/*
 * Main thread. Reads every certificate and checks it; messages for all that are
 * bad. One is chosen by its configured domain, then by the names it holds itself
 * (subjectAltName), then by a wildcard one level up. n may be 0: then every
 * handshake fails. 0, or -MK_EINVAL.
 */
int  mk_tls_store_new(const struct mk_tls_cert_conf *certs, size_t n,
                      struct mk_diag *d, struct mk_tls_store **out);
/*
 * A change of a running one, in two steps: all is read and checked, then new
 * handshakes see the whole change. A certificate that was replaced takes its
 * session tickets with it, since clients that resume would bind to the old one.
 */
struct mk_tls_change;
int  mk_tls_change_new(struct mk_tls_store *s, const struct mk_tls_cert_conf *certs,
                       size_t n, struct mk_diag *d, struct mk_tls_change **out);
/* The change of one domain's alone; conf->certificate NULL: it has none any more. */
int  mk_tls_change_one(struct mk_tls_store *s, const struct mk_tls_cert_conf *conf,
                       struct mk_diag *d, struct mk_tls_change **out);
/* Calls fn for each domain whose certificate changes; not_after in seconds, 0: none. */
void mk_tls_change_each(const struct mk_tls_change *c, void (*fn)(void *arg,
	const char *domain, int64_t from_not_after_s, int64_t to_not_after_s), void *arg);
void mk_tls_change_make(struct mk_tls_change **c);
void mk_tls_change_free(struct mk_tls_change **c);     /* without making it */
/* Whether the domain's certificate was read with this files_hash. Main thread. */
bool mk_tls_store_has_read(const struct mk_tls_store *s, const struct mk_tls_cert_conf *conf);
/* Logs the certificates that expire within 21 days, as a reload does; main/ calls it
 * once a day. Main thread. */
void mk_tls_store_warn(struct mk_tls_store *s);
/* Logs all, then those: at the start. Main thread. */
void mk_tls_store_log(struct mk_tls_store *s);
/* A reference: sessions and configs may live on. */
void mk_tls_store_free(struct mk_tls_store **s);
/* From now on s also has the certificates of tls/installed.h. Before other threads use s. */
void mk_tls_store_use_installed(struct mk_tls_store *s);
/* Whether a plugin is going to install certificates. Main thread. */
void mk_tls_store_expect_more(struct mk_tls_store *s, bool expects);
bool mk_tls_store_expects_more(const struct mk_tls_store *s);
/* Calls fn for each certificate in use, under a lock that handshakes wait
 * for: fn only copies. Any thread; for metrics and meerkatctl. */
void mk_tls_store_each(struct mk_tls_store *s, void (*fn)(void *arg, const char *domain,
	const char *serial, int64_t not_after_s), void *arg);
/* The same in detail. source: "file", or the plugin that has installed it. */
struct mk_tls_listed {
	const char *domain, *serial, *source;
	int64_t not_after_s;
	char *const *names;
	size_t name_n;
};
void mk_tls_store_list(struct mk_tls_store *s, void (*fn)(void *arg, const struct mk_tls_listed *c),
	void *arg);
bool mk_tls_store_is_empty(struct mk_tls_store *s);    /* it has none from files */
/* Is there a certificate that names the domain? Any thread. */
bool mk_tls_store_names(struct mk_tls_store *s, const char *domain);

/* s is kept (a reference), c copied. -MK_EINVAL, logged: the priorities. */
int  mk_tls_config_new(struct mk_tls_store *s, const struct mk_tls_conf *c,
                       struct mk_tls_config **out);
void mk_tls_config_free(struct mk_tls_config **c);

/*
 * One server session. Costs little until the first handshake call, which makes
 * the GnuTLS object. Keeps a reference to c. default_domain: whose certificate
 * if the client sends no SNI, or one we don't know (the stream's 'to', or NULL
 * = the first); copied. fd: written to, never read and never closed by us.
 * One thread at a time; not bound to a thread.
 */
struct mk_tls *mk_tls_new(const struct mk_tls_config *c, const char *default_domain, int fd);
/* A client session, which begins with the first handshake call. Its handshake fails unless the
 * server's certificate is trusted and names the host name, or c judges later. own: whose certificate
 * it shows if it is asked for one, or NULL; copied, as name is. */
struct mk_tls *mk_tls_new_client(const struct mk_link_tls *c, const char *name, const char *own,
	int fd);
/* Where client sessions find their own certificates. Main thread, before the first of them. */
void mk_tls_store_show(struct mk_tls_store *s);
/* The certificates of the peer, of a session that asks for them or judges later; NULL = none
 * (tls/peer.h). */
struct mk_tls_chain *mk_tls_peer(const struct mk_tls *t);
/* Whether this side has connected. Until the handshake is over. */
bool mk_tls_has_joined(const struct mk_tls *t);
/* Lets such a client go on without GnuTLS's session, so that it can be packed. -MK_EAGAIN: a record is under
 * way; -MK_EPERM: the connection or the settings c (may be NULL) don't allow it. */
int  mk_tls_make_compact(struct mk_tls *t, const struct mk_tls_config *c);
/* Of a server session that has not been fed yet, else nothing happens: a plugin will judge the peer's
 * certificates by c (a reference is taken), so the handshake checks their signatures. */
void mk_tls_judge_by(struct mk_tls *t, const struct mk_link_tls *c);
/* Whether a plugin judges the peer's certificates: the peer is one of any number of other servers. */
bool mk_tls_judges_later(const struct mk_tls *t);
/* Goes on with a session whose handshake somebody else made: a gnutls_session_t, which is t's now.
 * Nothing that was received for it is left anywhere but in it. */
struct mk_tls *mk_tls_adopt(void *session, int fd);
void mk_tls_free(struct mk_tls **t);
/*
 * For another process of this machine, which goes on with the same socket: keys, counters, and bytes
 * that were received or made and not used yet. t stays as it is, but only one of both may go on.
 * -MK_EPERM: GnuTLS's session is still there, and can't be packed; or t has ended.
 */
int  mk_tls_pack(const struct mk_tls *t, struct mk_pack *p);
/* unwritten: bytes that the connection still has to write. NULL: it can't be read, or there is no
 * such cipher here. */
struct mk_tls *mk_tls_unpack(struct mk_unpack *u, int fd, uint32_t unwritten);
/* The same for a session that still has the peer's certificates. Read it with mk_tls_unpack, and then
 * mk_tls_unpack_peer. Channel binding and the server name are not packed. */
bool mk_tls_can_pack_with_peer(const struct mk_tls *t);
void mk_tls_pack_with_peer(const struct mk_tls *t, struct mk_pack *p);
void mk_tls_unpack_peer(struct mk_tls *t, struct mk_unpack *u);
/* Before another thread goes on with it. */
void mk_tls_leave(struct mk_tls *t);
/* For whoever decides which handshake goes on (net/conn.c): zeroed at first, never
 * looked at here. NULL after mk_tls_login_done. */
struct mk_tls_place { struct mk_list node; void *owner; };
struct mk_tls_place *mk_tls_place(struct mk_tls *t);
/*
 * Bytes that came from the socket, for the handshake and reads that follow;
 * borrowed until mk_tls_keep, which copies what they left. Not while
 * mk_tls_pending. The caller reads the socket, so that a turn costs one recv
 * and not three per record. The MK_TLS_ROOM bytes before p are ours, too: the
 * beginning of a record is put there.
 */
#define MK_TLS_ROOM 16640              /* for any record, and a little more */
void mk_tls_feed(struct mk_tls *t, char *p, size_t n);
void mk_tls_keep(struct mk_tls *t);
enum mk_tls_result { MK_TLS_OK = 0, MK_TLS_WANT_READ, MK_TLS_WANT_WRITE,
	MK_TLS_CLOSED, MK_TLS_FAILED };
/* As far as what was fed goes. On failure the alert is sent already. A ticket may wait for the
 * first data that is written. */
enum mk_tls_result mk_tls_handshake(struct mk_tls *t);
/* One record. p: MK_TLS_ROOM bytes, not among those that were fed. *got > 0 with MK_TLS_OK.
 * MK_TLS_CLOSED: close_notify. A client that asks for renegotiation is refused: MK_TLS_FAILED
 * (S-10). */
enum mk_tls_result mk_tls_read(struct mk_tls *t, char *p, size_t *got);
/* The first *put bytes of n pieces, in as few records and writes as possible.
 * MK_TLS_WANT_WRITE: call again, with the same bytes in front, when fd is writable. */
enum mk_tls_result mk_tls_write(struct mk_tls *t, const struct iovec *v, unsigned n, size_t *put);
/* The same in two steps, for a caller that writes to the socket itself. The first makes records of all n
 * bytes and returns their size; 0: that is not possible now, so use mk_tls_write. The second must follow
 * before any other call. sent: bytes that the socket took; negative if it is broken. */
size_t mk_tls_encrypt(struct mk_tls *t, const char *p, size_t n, char *out, size_t room);
enum mk_tls_result mk_tls_sent(struct mk_tls *t, const char *records, size_t n, size_t data_n, ssize_t sent);
/* Something to read needs no socket: fed or kept bytes, or decrypted ones. */
bool mk_tls_pending(const struct mk_tls *t);
/* The caller ends fd (SHUT_WR) as soon as all is written: it may leave with that. */
void mk_tls_last(struct mk_tls *t);
/* close_notify, without waiting for the peer's. */
enum mk_tls_result mk_tls_bye(struct mk_tls *t);
/* After a failure: text for the log, static. */
const char *mk_tls_error(const struct mk_tls *t);
/* Of a session whose handshake is not over, and will not be: why, as one of these kinds and
 * as text. NULL: the client has sent nothing. */
#define MK_TLS_REFUSED        "certificate-refused"    /* ours, by the client */
#define MK_TLS_NOTHING_COMMON "nothing-in-common"      /* version, cipher ... */
#define MK_TLS_NOT_TLS        "not-tls"
#define MK_TLS_ENDED          "ended"                  /* the connection did  */
const char *mk_tls_failure(const struct mk_tls *t, char *text, size_t n);
/* Nobody will ask for a binding or the SNI any more: what only a login needs is given back. */
void mk_tls_login_done(struct mk_tls *t);
/* Channel bindings as raw bytes, added to b: "tls-exporter" (RFC 9266; TLS 1.3,
 * or 1.2 with the extended master secret) and "tls-server-end-point" (RFC
 * 5929). -MK_ENOENT: not of this session (tls-unique: never). */
int mk_tls_binding(const struct mk_tls *t, const char *type, struct mk_buf *b);
const char *mk_tls_sni(const struct mk_tls *t);        /* NULL = none       */
/* "TLS1.3 X25519 AES-128-GCM", for log and stream info. */
void mk_tls_describe(const struct mk_tls *t, char *out, size_t n);

#endif
