/*
 * meerkat/transport.h - listeners of a plugin's own, and XMPP streams over them
 *
 * A plugin whose descriptor has .transport is a kind of listener: the operator
 * writes `listeners: [{ kind: NAME, port: ..., its own settings }]`. The core
 * accepts, limits, reads the PROXY header, does TLS; the plugin gets each
 * connection as a link. An XMPP stream can be run over a link: login, bind,
 * limits, sessions are those of TCP, the plugin only frames.
 *
 * A link belongs to one worker; all of this is called, and calls back, there.
 */
#ifndef MK_TRANSPORT_H
#define MK_TRANSPORT_H

#include <meerkat/pack.h>
#include <meerkat/session.h>
#include <meerkat/conf.h>

MK_BEGIN_DECLS

/* ---- links ------------------------------------------------------------------ */

struct mk_link;                /* one connection                            */
struct mk_names_tlsa;          /* svc/names.h                               */

enum mk_link_end {
	MK_LINK_EOF = 1,               /* orderly end by the peer               */
	MK_LINK_ERROR,                 /* reset, TLS alert, write failed        */
	MK_LINK_SLOW,                  /* takes no output (limits.output, write_timeout) */
	MK_LINK_STOPPED,               /* the server, or the plugin, stops      */
};

/* Lives as long as the plugin's code. */
struct mk_link_ops {
	uint32_t size;
	/* Bytes came in (decrypted); borrowed, may be overwritten. All of them
	 * are the plugin's now. */
	void (*data)(struct mk_link *l, const char *p, size_t n);
	/* Over, not by mk_link_close: l is gone when this returns. */
	void (*closed)(struct mk_link *l, enum mk_link_end why);
	/* May be NULL: mk_link_unsent was above 0, and the connection has taken all of it. */
	void (*drained)(struct mk_link *l);
	/* May be NULL: the TLS handshake is over. It may close l. */
	void (*secured)(struct mk_link *l);
};

/* A kind of listener, in the descriptor of a plugin that is MK_PLUGIN_GLOBAL;
 * the kind is the plugin's name. */
struct mk_transport {
	uint32_t size;
	/* Settings of a listener beyond the core's own (kind, port, address, tls,
	 * backlog, shaper, ...); NULL = none. */
	const struct mk_conf_schema *conf;
	/* As mk_plugin.check; NULL = nothing to check. */
	int (*check)(const struct mk_conf_view *v, struct mk_diag *d);
	/* Protocols that are offered by ALPN, NULL-terminated; NULL = none. A
	 * client that names others only is refused. */
	const char *const *alpn;
	/* A new connection: mk_link_give it to i before this returns, else it is
	 * closed. */
	void (*accepted)(struct mk_inst *i, struct mk_link *l);
	/* Its listeners may have `tls: starttls`: links begin in clear, and the
	 * plugin calls mk_link_start_tls. */
	bool has_starttls;
	/* Its listeners ask for a certificate; who has none, or any, may go on:
	 * mk_link_proves tells what it is worth. */
	bool asks_certificate;
	/* May be NULL: the addresses and networks, among a listener's settings, of proxies
	 * that connect for many clients. The limits for one address do not apply to their connections;
	 * mk_link_set_remote applies them to each client. */
	const struct mk_conf_list *(*proxies)(const void *conf);
	/* Its listeners need no certificate of a domain, and must have `tls: direct`. accepted
	 * calls mk_link_will_judge with a mk_link_tls that has `shown`. */
	bool has_own_certificate;
	/* May be NULL: how many clients would lose work if an upgrade closed the plugin's links
	 * now. `meerkatctl upgrade` reports them, and refuses with --strict. Main thread. */
	uint32_t (*upgrade_losses)(struct mk_inst *i);
	/* A listener without the setting `tls` has none, instead of direct TLS. */
	bool is_plain_by_default;
	/* If not 0: while the node is paused (lease.h), its listeners accept, and the new links
	 * are read. The plugin may answer only health checks then, and must put off all else by a timer. */
	uint64_t accepts_in_pause;
};
/* Whether the plugin has a listener. Any thread. */
MK_API bool mk_transport_is_listening(const struct mk_inst *i);
/* The port of its first listener, or 0. Any thread. */
MK_API uint16_t mk_transport_port(const struct mk_inst *i);

/*
 * Whose l is from now on, and what is called for it. Also how it is handed over
 * to another plugin (an upgrade of HTTP), from a callback of the one that had
 * it. If i stops, closed is called with MK_LINK_STOPPED before its worker_stop.
 */
MK_API void mk_link_give(struct mk_link *l, struct mk_inst *i,
	const struct mk_link_ops *ops, void *data);
MK_API void *mk_link_data(const struct mk_link *l);
MK_API struct mk_inst *mk_link_inst(const struct mk_link *l);
/* The struct of its listener's settings, as long as l; NULL if it has no listener. */
MK_API const void *mk_link_conf(const struct mk_link *l);
/* The settings that its listener has now, after reloads; for credentials. Valid until the
 * callback returns. NULL if the listener is gone. */
MK_API const void *mk_link_conf_now(const struct mk_link *l);
/* Copies; written at the end of the turn. */
MK_API void mk_link_send(struct mk_link *l, const void *p, size_t n);
/* As mk_session_unsent. */
MK_API uint32_t mk_link_unsent(struct mk_link *l);
/*
 * Bytes that were sent so far, and how many of them, from the first on, the machine of the
 * other side has for certain: TCP has acknowledged them, though nobody may have read them. Also in
 * closed.
 */
MK_API uint64_t mk_link_sent(const struct mk_link *l);
MK_API uint64_t mk_link_taken(const struct mk_link *l);
/* No data until resumed; the peer's end may be seen late. */
MK_API void mk_link_pause(struct mk_link *l);
MK_API void mk_link_resume(struct mk_link *l);
/* Writes what was sent, then closes; nothing is called for l any more, which
 * must not be touched after this. Not for one that carries a stream. */
MK_API void mk_link_close(struct mk_link *l);
MK_API bool mk_link_is_encrypted(const struct mk_link *l);
/* The peer's address as text (PROXY header respected), in the turn's arena. */
MK_API const char *mk_link_remote(const struct mk_link *l);
/* The peer's port. */
MK_API uint16_t mk_link_remote_port(const struct mk_link *l);
/*
 * For an accepted link that carries no stream: a proxy has said who its client is. From now
 * on l has that address, in limits, logs and streams that begin over it. It counts as a new connection
 * of that address. -MK_EINVAL: that is no IP address; -MK_ELIMIT: the address has too many connections,
 * or makes them too fast. Neither changes l. The address of one of the listener's proxies always works.
 */
MK_API int mk_link_set_remote(struct mk_link *l, const char *address, uint16_t port);
/* As mk_link_is_from, for an address as text. False if that is none. Any thread. */
MK_API bool mk_address_is_in(const char *address, const char *prefix);
/* Whether the peer is in prefix, "192.0.2.0/24", "::1"; false for what is none. */
MK_API bool mk_link_is_from(const struct mk_link *l, const char *prefix);
/* For a plugin that asks for passwords itself: seconds until l's address may try one, 0 =
 * now. It has to wait after limits.wrong_passwords wrong ones in a minute, wherever it
 * tried them; then even a right one isn't looked at. */
MK_API uint32_t mk_link_guess_wait(const struct mk_link *l);
MK_API void mk_link_guessed_wrong(const struct mk_link *l);
/* The port that it came to, or connected to. */
MK_API uint16_t mk_link_port(const struct mk_link *l);
/*
 * Who is behind l has proved who it is. Until then an accepted link counts as one that
 * has not logged in: limits.preauth_per_address holds for it, and it may be closed when there are
 * more than limits.preauth_total. For an XML stream's link, too (mk_xmlstream_link). A second call
 * does nothing.
 */
MK_API void mk_link_authenticated(struct mk_link *l);
/* TCP keepalive begins after this silence, of 1 to 32767 seconds, instead of nine minutes. */
MK_API void mk_link_set_keepalive(struct mk_link *l, uint16_t idle_s);
/* For a link to a trusted peer: output_bytes replaces limits.output, and limits.byte_rate no
 * longer applies. A shaper of its listener still does. */
MK_API void mk_link_set_limits(struct mk_link *l, uint32_t output_bytes);
/*
 * For a link that carries no stream of any kind: l goes to another worker at the end of this
 * turn, with what was sent. arrived runs there before anything more is read. Until then nobody may touch l,
 * and no timer of this worker may refer to it. False: its plugin stops, and it stays.
 */
MK_API bool mk_link_go(struct mk_link *l, unsigned worker, void (*arrived)(struct mk_link *l));

/* ---- links to other servers ------------------------------------------------------- */

/* A certificate and its private key, both as PEM. */
struct mk_certificate { const char *certificate, *key; };
/*
 * For a plugin that has a CA of its own. Makes a key and a certificate for the host `name`, which
 * ca signs; ca NULL: it is a new CA. They never expire, so the plugin needs another way to withdraw one. *out
 * is in a. 0 or -MK_EIO. Jobs only.
 */
MK_API int mk_certificate_issue(struct mk_arena *a, const char *name, const struct mk_certificate *ca,
	struct mk_certificate *out);

/* Whom links trust, for as many as you like; make one in start(). Counted by the links. */
struct mk_link_tls;
struct mk_link_tls_conf {
	uint32_t size;
	/* A file with the certificates (PEM) of those who may sign a server's; NULL = the system's. */
	const char *trusted;
	/* The protocol to ask for by ALPN ("xmpp-server"), NULL = none. */
	const char *alpn;
	/* The server may show any certificate: the plugin asks mk_link_proves. */
	bool judges_later;
	/* May be NULL: certificates (PEM) in place of the file `trusted`, and of the system's. */
	const char *trusted_pem;
	/* May be NULL: what links show in place of a domain's certificate. That includes accepted
	 * ones, after mk_link_will_judge. */
	const struct mk_certificate *shown;
};
/* -MK_EINVAL, logged. It reads files: not on a worker. */
MK_API int mk_link_tls_new(struct mk_inst *i, const struct mk_link_tls_conf *conf,
	struct mk_link_tls **out);
MK_API void mk_link_tls_free(struct mk_link_tls **t);

struct mk_link_at { const char *address; uint16_t port; };

struct mk_link_to {
	uint32_t size;
	const char *address;           /* "192.0.2.1", "2001:db8::1"; no name   */
	uint16_t port;
	/* TLS from the first byte on, and whom the server's certificate has to name. NULL = in
	 * clear, at least until mk_link_start_tls. */
	const struct mk_link_tls *tls;
	const char *name;
	/* A domain of this server, whose certificate is shown if the other side asks for
	 * one; NULL = none is. */
	const char *own;
	/* More addresses of the server, by preference. The next one is tried when those before
	 * it have failed or not answered for a quarter of a second. The first that answers is used (RFC
	 * 8305). */
	const struct mk_link_at *more;
	uint32_t more_n;
};
/*
 * Connects this worker to a server. The link is i's at once, as after mk_link_give: what is sent
 * waits until the server is reached, and closed is called if it is not, or if it can't prove who
 * it is. ops NULL: an XML stream is put over it at once (xmlstream.h). All in to is borrowed for the
 * call. -MK_EINVAL: no address; -MK_EIO; -MK_ECLOSED: i stops.
 */
MK_API int mk_link_connect(struct mk_inst *i, const struct mk_link_to *to,
	const struct mk_link_ops *ops, void *data, struct mk_link **out);
/* Which address of a server that we connect to has answered: 0 is address, k is more[k - 1], -1:
 * none so far. */
MK_API int mk_link_reached(const struct mk_link *l);
/*
 * TLS from now on (STARTTLS); what is sent meanwhile follows the handshake. On a link that
 * connected, tls and name are as above. On one that was accepted tls is NULL, and name the domain
 * whose certificate is shown to a client that names none. In data, when nothing is left of what
 * came in clear. -MK_EIO: the link is broken; -MK_EINVAL: its listener has no TLS.
 */
MK_API int mk_link_start_tls(struct mk_link *l, const struct mk_link_tls *tls, const char *name);
/* Whether l was accepted by a listener that has TLS. */
MK_API bool mk_link_listener_has_tls(const struct mk_link *l);

/*
 * For a link that was accepted, in accepted and behind mk_link_start_tls: mk_link_proves will be
 * asked with tls. Then the handshake and the check of the peer's signatures run on other threads than the
 * worker. Nothing happens unless a handshake is about to begin.
 */
MK_API void mk_link_will_judge(struct mk_link *l, const struct mk_link_tls *tls);

/* Who somebody should be, and what may prove it. */
struct mk_link_proof {
	uint32_t size;
	const struct mk_link_tls *tls; /* who may sign                          */
	const char *domain;
	/* "_xmpp-server": names for this service count, too (RFC 6120 13.7.1.2: SRV-ID, XmppAddr).
	 * NULL = names of hosts only. */
	const char *service;
	/* NULL, or the host that serves the domain, if DNSSEC proved that: its name is as good. */
	const char *host;
	/* Records of the domain (svc/names.h): if there are any, one of them has to name the
	 * certificate, or its issuer, who need not be known then (DANE, RFC 7671). */
	const struct mk_names_tlsa *tlsa;
	uint32_t tlsa_n;
	/* A certificate proves nothing before it begins to be valid, and after it has
	 * expired, even if tlsa names it. */
	bool in_time;
};
/*
 * With TLS: whether the certificate that the other side has shown proves who it is. If
 * not, *why_out (may be NULL) is a text, static: -MK_ENOENT: it has shown none; -MK_EAUTH.
 */
MK_API MK_MUST_USE int mk_link_proves(const struct mk_link *l, const struct mk_link_proof *p,
	const char **why_out);
/* As mk_link_proves, but it tells the first host that the certificate names. */
#define MK_LINK_NAME 255
MK_API int mk_link_peer_name(const struct mk_link *l, const struct mk_link_tls *tls,
	char name_out[MK_LINK_NAME], const char **why_out);
/* In closed, with MK_LINK_ERROR: what went wrong, for the log ("Connection refused"). */
MK_API const char *mk_link_error(const struct mk_link *l);

/* ---- an XMPP stream over a link ------------------------------------------------ */

/*
 * One complete XML element is one message, in both directions (RFC 7395): the
 * plugin hands messages to the stream and carries its messages to the peer.
 * <open/> and <close/> are messages, too. A stream moves to its user's home
 * worker when login succeeds, and its link with it: so the plugin keeps nothing
 * of it on a worker, no timers above all; link data moves along.
 */
struct mk_framing {
	uint32_t size;
	/* A message to the peer; borrowed. */
	void (*write)(struct mk_link *l, const char *xml, size_t n);
	/* Nothing was written for keepalive_ms. May be NULL. */
	void (*ping)(struct mk_link *l);
	/* The stream takes input again (mk_stream_takes): hand over what was kept. */
	void (*resume)(struct mk_link *l);
	/* The stream is over; what it had to say is written. The last words of the
	 * transport may be sent; l is the core's then, which closes it. lost: they
	 * reach nobody. Can be called from within mk_stream_message. */
	void (*end)(struct mk_link *l, bool lost);
	/* ---- for mk_stream_apart, which needs all of them; else not called ---------------- */
	/* Bytes that write got and that nobody has come for. More than limits.output, unless they are
	 * one message, end the stream as if its connection were lost. */
	uint32_t (*unsent)(struct mk_link *l);
	/* At the end of a turn in which write, resume, arrived or mk_stream_messages was called. */
	void (*flush)(struct mk_link *l);
	/* The stream moves: on its old worker, before it goes (what follows in this turn may still
	 * write), and on the new one. Between them what is in link data is nobody's. */
	void (*leaves)(struct mk_link *l);
	void (*arrived)(struct mk_link *l);
};
struct mk_framing_conf {
	uint32_t size;
	/* Silence after which ping is called, -1 = what limits.keepalive says, 0 =
	 * never. Once a session is bound. */
	int64_t keepalive_ms;
	/* Where clients are sent instead (RFC 7395 3.6.1), when they open a stream;
	 * borrowed for the call; NULL = nowhere. */
	const char *see_other_uri;
};
/*
 * From now on l, which was accepted, carries a stream: data goes on to be called for l, closed is
 * not (end is). f lives as long as the plugin's code. Time to log in begins
 * now. Until login has succeeded messages may hold passwords: the plugin wipes
 * what it keeps of them (mk_stream_jid is NULL so long).
 */
MK_API struct mk_stream *mk_stream_over(struct mk_link *l, const struct mk_framing *f,
	const struct mk_framing_conf *conf);
/*
 * Streams over links go to another process of this machine, and their clients notice
 * nothing (meerkat/pack.h). A plugin offers this in start(), as service MK_STREAM_LINKS, version 1.
 * Without it, its clients have to connect again.
 */
#define MK_STREAM_LINKS "stream-links"
struct mk_stream_links {
	uint32_t size;
	const struct mk_framing *framing;      /* of all its streams                */
	const struct mk_link_ops *ops;         /* of their links; NULL: they are apart */
	/* What link data holds. -MK_EPERM: this one can't go. */
	int (*pack)(struct mk_link *l, struct mk_pack *p);
	/* Link data for l, which carries st; never NULL, also if u has failed: framing->end follows
	 * then. Nothing may be sent yet; resume is called when st is served. */
	void *(*unpack)(struct mk_inst *i, struct mk_link *l, struct mk_stream *st, struct mk_unpack *u);
};
/*
 * A stream that outlives connections, for messages that come and go by HTTP requests,
 * for example. It gets a link of its own, with data as link data, which has the address, the
 * listener and the encryption of like, but no connection: it is not sent to, paused or closed, and
 * has no mk_link_ops. For limits it counts as a connection of that address.
 * -MK_ELIMIT: the address has too many; -MK_ECLOSED: i stops, or the server.
 */
MK_API int mk_stream_apart(const struct mk_link *like, struct mk_inst *i, void *data,
	const struct mk_framing *f, const struct mk_framing_conf *conf, struct mk_stream **out);
/* Whether a message may be handed over now. False while it waits for something
 * (then no more data comes in, and resume is called), moves, or is over. */
MK_API bool mk_stream_takes(const struct mk_stream *st);
/* Bytes that a message may have now: more are refused, so not worth keeping. */
MK_API uint32_t mk_stream_message_max(const struct mk_stream *st);
/* A whole message, borrowed, and overwritten if it held a secret, so not constant;
 * st takes it (see above). It need not be XML. */
MK_API void mk_stream_message(struct mk_stream *st, const char *p, size_t n);
/*
 * Any number of messages, one behind the other, with white space between them; n may be
 * 0: the client has given a sign of life. How many bytes st took: fewer than n if it is over, or
 * takes no more for now. Then hand over the rest in resume.
 */
MK_API size_t mk_stream_messages(struct mk_stream *st, const char *p, size_t n);
/* The transport's own protocol was broken, or ended without <close/>: the
 * stream ends as if the connection were lost, end is called. */
MK_API void mk_stream_lost(struct mk_stream *st);

MK_END_DECLS
#endif
