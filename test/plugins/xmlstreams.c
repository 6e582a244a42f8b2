/*
 * test/plugins/xmlstreams.c - streams with other servers, from both sides
 *
 * With `port` it connects there and says hello to `hello` when it may; on listeners of its kind
 * it is the other side. What comes in is routed, whoever it is from.
 */
#include <meerkat/plugin.h>
#include <meerkat/xmlstream.h>

#define TLS "urn:ietf:params:xml:ns:xmpp-tls"

struct conf { int64_t port; const char *name, *trusted, *hello; bool is_direct; };
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct conf, port, int64_t, MK_CONF_INT, 0, "0", "0..65535", "To connect to."),
	MK_CONF_STR(struct conf, name, "", "Whose certificate it has to be."),
	MK_CONF_STR(struct conf, trusted, NULL, "Who may sign it; without, there is no TLS."),
	MK_CONF_STR(struct conf, hello, "", "Who gets a message."),
	MK_CONF_FIELD(struct conf, is_direct, bool, MK_CONF_BOOL, 0, "false", NULL, "TLS at once."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

struct side { struct mk_inst *i; bool has_connected, is_known; };

static bool is_encrypted(const struct mk_xmlstream *x)
{
	return mk_link_is_encrypted(mk_xmlstream_link(x));
}

static void open_stream(struct mk_xmlstream *x, const char *to, const char *id)
{
	const struct mk_xmlstream_header h = { .size = sizeof h, .from = "here.test", .to = to, .id = id,
		.version = "1.0" };

	mk_xmlstream_open(x, &h);
}

static void write_tls(struct mk_xmlstream *x, const char *name)
{
	mk_xmlstream_write(x, mk_elem_new(mk_turn_arena(), name, TLS));
}

static void on_opened(struct mk_xmlstream *x, const struct mk_xmlstream_header *h)
{
	struct side *s = mk_xmlstream_data(x);
	struct mk_elem *f;

	mk_log(s->i, MK_INFO, "stream opened", "from=%s id=%s tls=%d", h->from != NULL ? h->from : "",
		h->id != NULL ? h->id : "", is_encrypted(x));
	s->is_known = true;
	if (s->has_connected)
		return;
	open_stream(x, h->from, "i1");
	f = mk_elem_new(mk_turn_arena(), "features", "http://etherx.jabber.org/streams");
	if (!is_encrypted(x))
		mk_elem_add(f, "starttls", TLS);
	mk_xmlstream_write(x, f);
}

static void say_hello(struct mk_xmlstream *x, const struct conf *c)
{
	struct mk_jid *from = NULL, *to = NULL;
	struct mk_stanza *s;

	if (mk_jid_parsez("bob@there.test", &from) < 0 || mk_jid_parsez(c->hello, &to) < 0)
		return;
	s = mk_stanza_new(MK_MESSAGE, "chat", from, NULL);
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, MK_STR("hello"));
	mk_xmlstream_send(x, s, to);
	mk_stanza_unref(&s);
	mk_jid_unref(&from);
	mk_jid_unref(&to);
}

static void on_element(struct mk_xmlstream *x, const struct mk_elem *e)
{
	struct side *s = mk_xmlstream_data(x);
	const struct conf *c = mk_inst_conf(s->i);
	struct mk_stanza *in;
	int r;

	if (mk_elem_is(e, "features", NULL)) {
		if (mk_elem_child(e, "starttls", TLS) != NULL && c->trusted != NULL)
			write_tls(x, "starttls");
		else
			say_hello(x, c);
	} else if (mk_elem_is(e, "starttls", TLS)) {
		write_tls(x, "proceed");
		mk_xmlstream_start_tls(x, NULL, NULL);
	} else if (mk_elem_is(e, "proceed", TLS)) {
		if (mk_xmlstream_start_tls(x, mk_inst_data(s->i), c->name) == 0)
			open_stream(x, c->name, NULL);
	} else if ((r = mk_xmlstream_stanza(x, &in)) == 0) {
		mk_send(&in);
	} else {
		mk_xmlstream_close(x, r == -MK_EJID ? "improper-addressing" : "unsupported-stanza-type",
			"no stanza");
		mk_free(s);
	}
}

static void connect_now(struct mk_inst *i, void *data);

static void on_closed(struct mk_xmlstream *x, enum mk_link_end why, const char *error)
{
	struct side *s = mk_xmlstream_data(x);

	mk_log(s->i, MK_INFO, "stream closed", "connected=%d why=%d error=%s", s->has_connected, (int)why,
		error);
	/* The listener may not be there yet. */
	if (s->has_connected && !s->is_known && why == MK_LINK_ERROR)
		mk_timer_start(s->i, 100, connect_now, NULL);
	mk_free(s);
}

static const struct mk_xmlstream_ops stream_ops = {
	.size = sizeof stream_ops, .opened = on_opened, .element = on_element, .closed = on_closed
};

static struct mk_xmlstream *carry(struct mk_inst *i, struct mk_link *l, bool has_connected)
{
	struct side *s = mk_alloc(sizeof *s);

	*s = (struct side){ i, has_connected, false };
	return mk_xmlstream_over(i, l, "jabber:server", &stream_ops, s);
}

static void connect_now(struct mk_inst *i, void *)
{
	const struct conf *c = mk_inst_conf(i);
	const struct mk_link_to to = { .size = sizeof to, .address = "127.0.0.1",
		.port = (uint16_t)c->port, .tls = c->is_direct ? mk_inst_data(i) : NULL, .name = c->name };
	struct mk_link *l;

	if (mk_link_connect(i, &to, NULL, NULL, &l) == 0)
		open_stream(carry(i, l, true), c->name, NULL);
}

static int worker_start(struct mk_inst *i)
{
	if (((const struct conf *)mk_inst_conf(i))->port != 0)
		connect_now(i, NULL);
	return 0;
}

static int start(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);
	const struct mk_link_tls_conf conf = { .size = sizeof conf, .trusted = c->trusted,
		.alpn = "xmpp-server" };
	struct mk_link_tls *tls = NULL;
	int r = c->trusted != NULL ? mk_link_tls_new(i, &conf, &tls) : 0;

	mk_inst_set_data(i, tls);
	return r;
}

static void stop(struct mk_inst *i)
{
	struct mk_link_tls *tls = mk_inst_data(i);

	mk_link_tls_free(&tls);
}

static void accepted(struct mk_inst *i, struct mk_link *l) { carry(i, l, false); }
static const char *const alpn[] = { "xmpp-server", NULL };
static const struct mk_transport transport = { .size = sizeof transport, .alpn = alpn,
	.accepted = accepted, .has_starttls = true };

MK_PLUGIN(xmlstreams, "xmlstreams", .flags = MK_PLUGIN_GLOBAL, .version = "1", .conf = &schema,
	.summary = "Made for tests.", .transport = &transport, .start = start, .stop = stop,
	.worker_start = worker_start)
