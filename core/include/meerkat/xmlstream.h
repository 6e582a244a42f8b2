/*
 * meerkat/xmlstream.h - XML streams with other servers and components
 *
 * An XML stream (RFC 6120 4) over a link, whichever side connected. The plugin says which
 * namespace its content has ("jabber:server", "jabber:component:accept"), and what its elements
 * mean: features, logging in, stanzas. The core reads and writes headers, elements and errors.
 * Clients, who log in and get a session, have another kind of stream (transport.h).
 *
 * Inside the server, content is always in jabber:client: incoming elements are converted to it, and
 * outgoing ones must use it.
 *
 * All of this is called, and calls back, on the link's worker.
 */
#ifndef MK_XMLSTREAM_H
#define MK_XMLSTREAM_H

#include <meerkat/pack.h>
#include <meerkat/transport.h>

MK_BEGIN_DECLS

struct mk_xmlstream;

/* The attributes of a stream header; NULL if absent. */
struct mk_xmlstream_header {
	uint32_t size;
	const char *from, *to;
	const char *id;                /* made by the side that was connected to */
	const char *version;           /* "1.0"                                 */
	bool has_dialback;             /* its namespace is declared (XEP-0220 2.4.1) */
	const char *is_subdomain;      /* of MongooseIM's components; only read */
};

/* Lives as long as the plugin's code. opened and element may close the stream. */
struct mk_xmlstream_ops {
	uint32_t size;
	/* The other side's header; borrowed. */
	void (*opened)(struct mk_xmlstream *x, const struct mk_xmlstream_header *h);
	/* An element; borrowed. For a stanza see mk_xmlstream_stanza. */
	void (*element)(struct mk_xmlstream *x, const struct mk_elem *e);
	/* The stream has ended, other than by mk_xmlstream_close. Nothing can be sent any more, and x
	 * and its link are gone when this returns. why is MK_LINK_EOF if the other side closed the
	 * stream. error: the condition of a stream error, by either side, or what happened to the link;
	 * "" = none. */
	void (*closed)(struct mk_xmlstream *x, enum mk_link_end why, const char *error);
	/* May be NULL: as mk_link_ops.drained. */
	void (*drained)(struct mk_xmlstream *x);
	/* May be NULL: the other side has closed the stream. Output written here precedes
	 * our closing tag. Return true to have closed called next, or false if the plugin has more to
	 * write and will call mk_xmlstream_close soon. */
	bool (*ending)(struct mk_xmlstream *x);
	/* May be NULL: a new process has taken over (meerkatctl upgrade), and this one is
	 * exiting. Output written here precedes our closing tag. Return false to drop the connection
	 * silently, so that the new process can resume the stream. The plugin's state is obsolete, so
	 * do nothing else here. */
	bool (*parting)(struct mk_xmlstream *x);
	/* May be NULL: called instead of element for one that exceeds a limit, or that the parser
	 * rejects although its end is known. The stream goes on behind it. tag is its start tag, without
	 * content, or NULL if that can't be read; why is a clause for people. Both are borrowed. Without this
	 * callback, or before mk_link_authenticated, such an element ends the stream. */
	void (*skipped)(struct mk_xmlstream *x, const struct mk_elem *tag, const char *why);
	/* Only for mk_xmlstream_pack. pack writes what the plugin keeps of x, and changes
	 * nothing. unpack reads it in the new process, and sends nothing. It returns the stream's data, or
	 * NULL to drop the connection. continued is called when that process serves, before any input. */
	void (*pack)(struct mk_xmlstream *x, struct mk_pack *p);
	void *(*unpack)(struct mk_inst *i, struct mk_xmlstream *x, struct mk_unpack *u, uint32_t version);
	void (*continued)(struct mk_xmlstream *x);
};

/*
 * Starts a stream on l, which i got from accepted() or mk_link_connect. The plugin may still pause
 * and resume the link (elements already read are still delivered). It must not close the link
 * directly, or write anything to it but white space (RFC 6120 4.6.1). content: the namespace. It
 * reads at the byte_rate and the peer_stanza_rate of its listener; if i has connected, at those of
 * i's first listener.
 */
MK_API struct mk_xmlstream *mk_xmlstream_over(struct mk_inst *i, struct mk_link *l,
	const char *content, const struct mk_xmlstream_ops *f, void *data);
MK_API void *mk_xmlstream_data(const struct mk_xmlstream *x);
MK_API struct mk_link *mk_xmlstream_link(const struct mk_xmlstream *x);

/*
 * Once its link is authenticated, x takes elements of this size, or of limits.stanza if that is
 * more; the result is that size. The limits on elements and depth grow, too, because servers wrap what
 * clients have sent.
 */
MK_API uint32_t mk_xmlstream_allow(struct mk_xmlstream *x, uint32_t bytes);
/* In closed: the text of the stream error that the other side has sent, "" if it has no
 * text. NULL: the other side has sent no stream error. The text is untrusted input. */
MK_API const char *mk_xmlstream_error_text(const struct mk_xmlstream *x);

/* Sends our header: first thing if we connected, else in opened. */
MK_API void mk_xmlstream_open(struct mk_xmlstream *x, const struct mk_xmlstream_header *h);
/*
 * Right behind mk_xmlstream_over: both sides have agreed to send no headers, and the stream is
 * open from its first byte on (XEP-0361). If we connected, opened is called with an empty header when the
 * other side is reached and TLS is up. Else it is not called.
 */
MK_API void mk_xmlstream_imply_headers(struct mk_xmlstream *x);
/* Restarts the stream, as after authentication (RFC 6120 4.3.3). Both sides must send a new header next. */
MK_API void mk_xmlstream_restart(struct mk_xmlstream *x);
/* In element: like mk_link_start_tls, and restarts the stream. If plaintext follows the element, the
 * link is closed, since an attacker may have injected it (RFC 6120 5.4.3.3). */
MK_API int mk_xmlstream_start_tls(struct mk_xmlstream *x, const struct mk_link_tls *tls,
	const char *name);

/* An element, with a name of its own or in jabber:client; borrowed. */
MK_API void mk_xmlstream_write(struct mk_xmlstream *x, const struct mk_elem *e);
/* Sends a stanza, which is borrowed. If to is not NULL, it replaces the stanza's 'to'. */
MK_API void mk_xmlstream_send(struct mk_xmlstream *x, struct mk_stanza *s, const struct mk_jid *to);
/* The same if the stanza takes at most max bytes; else nothing is sent. Returns its size. */
MK_API size_t mk_xmlstream_send_within(struct mk_xmlstream *x, struct mk_stanza *s, const struct mk_jid *to,
	size_t max);
/*
 * In element, once: converts the element to a stanza for mk_send, which the caller owns. Its
 * addresses are those that the other side wrote: whether it may speak for from is for the plugin to
 * check. -MK_EINVAL: it is not a stanza; -MK_EJID: an address is malformed.
 */
MK_API int mk_xmlstream_stanza(struct mk_xmlstream *x, struct mk_stanza **out);

/*
 * In element: moves x and its link to the home worker of bare, which may be this one.
 * arrived runs there before any further input is read; x must not be used until then. If the plugin
 * is stopping, x does not move, and arrived runs here.
 */
MK_API void mk_xmlstream_go_home(struct mk_xmlstream *x, const struct mk_jid *bare,
	void (*arrived)(struct mk_xmlstream *x));

/*
 * At an upgrade, a stream can go on in the new process, and the other side notices nothing. Its
 * socket goes along, with TLS, the peer's certificates, unhandled input and unsent output. That needs a link
 * that was accepted and is authenticated, with TLS 1.3 or without TLS, and a stream that is not ending.
 */
MK_API bool mk_xmlstream_can_pack(const struct mk_xmlstream *x);
/*
 * A stream that the plugin has opened counts as accepted by its listener from now on, so it can
 * be packed. It gets other callbacks and data; don't call this from one of them. -MK_EAGAIN: try again in a
 * moment. -MK_EPERM: there is no listener, or the TLS can't be packed, as without judges_later (transport.h).
 */
MK_API int mk_xmlstream_make_accepted(struct mk_xmlstream *x, const struct mk_xmlstream_ops *f, void *data);
/* In the pack of a worker's slot (meerkat/slot.h), if mk_xmlstream_can_pack. home: the address that x went to
 * by mk_xmlstream_go_home, or NULL. x stays usable, as the upgrade may fail; parting has to return false. */
MK_API void mk_xmlstream_pack(struct mk_xmlstream *x, const struct mk_jid *home, struct mk_pack *p);
/* In the unpack of that slot, once for each packed stream; version is passed on to f->unpack. Streams of
 * other workers are skipped. -MK_EINVAL: this stream can't be read and is dropped; u goes on behind it. */
MK_API int mk_xmlstream_unpack(struct mk_inst *i, struct mk_unpack *u, const char *content,
	const struct mk_xmlstream_ops *f, uint32_t version);

/* Closes our half of the stream (RFC 6120 4.4); nothing may be sent afterwards. Elements
 * still arrive until the peer closes its half, and then closed is called. To stop waiting, call
 * mk_xmlstream_close. */
MK_API void mk_xmlstream_finish(struct mk_xmlstream *x);
/* Ends the stream and its link, with a stream error unless condition is NULL ("host-unknown");
 * text may be NULL. x must not be touched after this, and nothing is called for it. */
MK_API void mk_xmlstream_close(struct mk_xmlstream *x, const char *condition, const char *text);

MK_END_DECLS
#endif
