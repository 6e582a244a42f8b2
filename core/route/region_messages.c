/*
 * route/region_messages.c - messages of plugins to a home in another region (meerkat/region.h)
 *
 * They travel as stanzas from the address of the sending region, in which nobody else can write: a
 * notification as a headline, a request as an IQ. Its id leads the answer back to the node and the worker.
 */
#include "route/node_inner.h"

#include <meerkat/compact.h>

#include "domain/region.h"
#include "xml/stanza.h"
#include "base/ban.h"

#define NS "urn:meerkat:region-message:0"

static void add_bytes(struct mk_stanza *s, struct mk_elem *parent, struct mk_str bytes)
{
	char *text = mk_arena_alloc(mk_stanza_arena(s), 4 * ((bytes.n + 2) / 3) + 1);

	mk_base64_encode(text, bytes.p, bytes.n);
	mk_elem_add_text(parent, "bytes", NULL, mk_strz(text));
}

/* In the turn's arena. */
static bool read_bytes(const struct mk_elem *parent, struct mk_str *out)
{
	struct mk_str text = mk_elem_child_text(parent, "bytes", NS);
	char *p = mk_arena_alloc(mk_turn_arena(), 3 * (text.n / 4) + 1);
	int n = mk_base64_decode(p, text.p, text.n);

	*out = (struct mk_str){ p, n > 0 ? (size_t)n : 0 };
	return n >= 0;
}

/* ---- sending --------------------------------------------------------------------------- */

static void send_message(const struct mk_node_message *m, const struct mk_jid *self,
	const struct mk_jid *about)
{
	const bool is_request = m->kind == MK_NODE_REQUEST;
	struct mk_jid *to = mk_jid_to_bare(about);
	struct mk_stanza *s = mk_stanza_new(is_request ? MK_IQ : MK_MESSAGE, is_request ? "set" : "headline",
		self, to);
	struct mk_elem *e = mk_elem_add(mk_stanza_root(s), "call", NS);
	char node[MK_CLUSTER_NAME];

	if (is_request) {
		mk_cluster_name(MK_CLUSTER_HERE, node);
		mk_stanza_set_id(s, mk_arena_printf(mk_stanza_arena(s), "%u %u %s", m->worker, m->id, node));
	}
	mk_elem_set_str(e, "plugin", m->plugin);
	mk_elem_set_str(e, "type", m->type);
	mk_elem_set_str(e, "name", m->name);
	mk_elem_set_int(e, "version", m->version);
	add_bytes(s, e, m->bytes);
	mk_send(&s);
	mk_jid_unref(&to);
}

/* This region's address if m is for another one, else NULL. */
static const struct mk_jid *sender_of(const struct mk_cluster_msg *m)
{
	mk_assert(m->node == MK_CLUSTER_HOME && m->about != NULL);
	return mk_region_is_remote(m->about) ? mk_region_self() : NULL;
}

void mk_region_tell(struct mk_inst *i, const struct mk_cluster_msg *m)
{
	const struct mk_jid *self = sender_of(m);
	struct mk_node_message s;

	if (self == NULL) {
		mk_cluster_tell(i, m);
	} else if (m->bytes.n > MK_REGION_BYTES) {
		mk_log(i, MK_ERROR, "a message is too large for another region", "name=%s bytes=%zu", m->name,
			m->bytes.n);
	} else {
		s = mk_node_message_of(i, m);
		send_message(&s, self, m->about);
	}
}

static void reply_to(int node, uint16_t worker, uint32_t id, int err, struct mk_str bytes)
{
	mk_node_message_send(&(struct mk_node_message){ .kind = MK_NODE_REPLY, .err = (uint8_t)-err,
		.worker = worker, .id = id, .from = MK_CLUSTER_NONE, .bytes = bytes }, NULL, node);
}

void mk_region_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data)
{
	const struct mk_jid *self = sender_of(m);
	struct mk_node_message s;

	if (self == NULL) {
		mk_cluster_ask(i, m, limit_ms, done, data);
		return;
	}
	s = mk_node_message_of(i, m);
	mk_node_request_begin(i, &s, (const int[]){ MK_CLUSTER_NONE }, 1, limit_ms, done, data);
	if (m->bytes.n > MK_REGION_BYTES)
		reply_to(MK_CLUSTER_HERE, s.worker, s.id, -MK_ELIMIT, MK_STR_NONE);
	else
		send_message(&s, self, m->about);
}

void mk_region_message_answer(const struct mk_stanza *request, int err, struct mk_str bytes)
{
	const struct mk_jid *self = mk_region_self();
	const bool fits = bytes.n <= MK_REGION_BYTES;
	struct mk_stanza *s;
	struct mk_elem *e;

	if (self == NULL)              /* the plugin has stopped; the request times out */
		return;
	s = mk_stanza_new(MK_IQ, "result", self, request->from);
	mk_stanza_set_id(s, mk_stanza_id(request));
	e = mk_elem_add(mk_stanza_root(s), "reply", NS);
	mk_elem_set_int(e, "error", fits ? -err : MK_ELIMIT);
	add_bytes(s, e, fits ? bytes : MK_STR(""));
	mk_send(&s);
}

/* ---- receiving ------------------------------------------------------------------------- */

static bool is_region(const struct mk_jid *j)
{
	return j != NULL && mk_str_eqz(mk_jid_domain(j), MK_REGION_HOST);
}

struct search { const char *name; int node; };

static bool compare_name(void *arg, int node)
{
	struct search *x = arg;
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(node, name);
	if (strcmp(name, x->name) == 0)
		x->node = node;
	return x->node == MK_CLUSTER_NONE;
}

/* Takes the number that *text begins with, and the space behind it. */
static bool take_number(const char **text, int64_t max, int64_t *out)
{
	const char *space = *text != NULL ? strchr(*text, ' ') : NULL;

	if (space == NULL || mk_parse_int((struct mk_str){ *text, (size_t)(space - *text) }, 0, max, out) < 0)
		return false;
	*text = space + 1;
	return true;
}

/* An error has the recipient of the request as its sender, and tells no more than that there is no reply. */
static void take_answer(const struct mk_stanza *s)
{
	const struct mk_elem *e = is_region(s->from) ? mk_stanza_child(s, "reply", NS) : NULL;
	struct search x = { mk_stanza_id(s), MK_CLUSTER_NONE };
	struct mk_str bytes = MK_STR_NONE;
	int64_t worker, id, err;

	if (!take_number(&x.name, UINT16_MAX, &worker) || !take_number(&x.name, UINT32_MAX, &id))
		return;
	if (e == NULL || mk_parse_int(mk_strz(mk_elem_attr(e, "error")), 0, UINT8_MAX, &err) < 0 ||
	    !read_bytes(e, &bytes))
		err = MK_ECLOSED;
	if (compare_name(&x, MK_CLUSTER_HERE))
		mk_cluster_each(compare_name, &x);
	if (x.node != MK_CLUSTER_NONE)
		reply_to(x.node, (uint16_t)worker, (uint32_t)id, (int)-err, bytes);
}

static void take_call(const struct mk_stanza *s, const struct mk_elem *call, const struct mk_jid *about,
	struct mk_entity *e)
{
	struct mk_node_message m = { .kind = s->kind == MK_IQ ? MK_NODE_REQUEST : MK_NODE_NOTIFY,
		.from = MK_CLUSTER_NONE, .plugin = mk_strz(mk_elem_attr(call, "plugin")),
		.type = mk_strz(mk_elem_attr(call, "type")), .name = mk_strz(mk_elem_attr(call, "name")) };
	int64_t version;

	/* Without a plugin it would be for one of the core's own handlers. */
	if (m.plugin.n == 0 || m.type.p == NULL || m.name.n == 0 || !read_bytes(call, &m.bytes) ||
	    mk_parse_int(mk_strz(mk_elem_attr(call, "version")), 0, UINT32_MAX, &version) < 0) {
		mk_log(NULL, MK_WARN, "another region has sent a malformed message", "from=%s",
			mk_jid_full(s->from));
		return;
	}
	m.version = (uint32_t)version;
	mk_node_message_handle(&m, about, e, mk_node_question_new(&m, s));
}

bool mk_region_message_take(struct mk_stanza *s, const struct mk_jid *to, struct mk_entity *e)
{
	const struct mk_elem *call;

	if (s->match & (MK_M_ANSWER | MK_M_ERROR)) {
		if (!is_region(to))
			return false;
		if (s->kind == MK_IQ)
			take_answer(s);
		return true;
	}
	if (!is_region(s->from) || (call = mk_stanza_child(s, "call", NS)) == NULL)
		return false;
	take_call(s, call, to, e);
	return true;
}
