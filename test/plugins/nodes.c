/*
 * For test_cluster_plugins.py: what one asks of the host, this asks itself on other nodes.
 *
 *	<ask xmlns='urn:test:nodes' name='say' to='HOME' about='a@example.org' limit='5000'>text</ask>
 *	<ask ...><reply node='b' err='0'>text</reply></ask>
 *
 * `say` repeats the text; `late` answers when the plugin stops; `note` writes the text behind what
 * else this node has noted, and `notes` tells that. `flood` sends more to a node than may wait for it, then
 * more than may wait for a home there, a question, whose answer it gives, and a note for that home. `job`
 * sends a message with the text from a job, and `itself` one from an account to itself. `stall` stops the
 * worker until there is a file of that name. `dropped` raises the reconcile event with that cause.
 */
#include <meerkat/plugin.h>
#include <meerkat/reconcile.h>
#include <pthread.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

static struct { pthread_mutex_t lock; char text[65536]; size_t n; int ticks; } notes = {
	.lock = PTHREAD_MUTEX_INITIALIZER };

static struct { struct mk_cluster_question *q[64]; size_t n; } late;

static void note(const char *what, struct mk_str s)
{
	pthread_mutex_lock(&notes.lock);
	notes.n += (size_t)snprintf(notes.text + notes.n, sizeof notes.text - notes.n, "%s%s%.*s",
		notes.n != 0 ? " " : "", what, (int)s.n, s.p);
	if (notes.n >= sizeof notes.text)
		notes.n = 0;
	pthread_mutex_unlock(&notes.lock);
}

static void on_say(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	char name[MK_CLUSTER_NAME], text[1024];
	int n;

	mk_cluster_name(m->node, name);
	n = snprintf(text, sizeof text, "%.*s from %s about %s, %s", (int)m->bytes.n, m->bytes.p, name,
		m->about != NULL ? mk_jid_full(m->about) : "nobody", e != NULL ? "open" : "not open");
	if (q != NULL)
		mk_cluster_answer(&q, 0, (struct mk_str){ text, (size_t)n });
}

static void on_late(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	note("late:", m->bytes);
	pthread_mutex_lock(&notes.lock);
	if (late.n < sizeof late.q / sizeof late.q[0])
		late.q[late.n++] = q;
	else
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	pthread_mutex_unlock(&notes.lock);
}

static void stop(struct mk_inst *)
{
	while (late.n > 0)
		mk_cluster_answer(&late.q[--late.n], 0, MK_STR_NONE);
}

static void on_note(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	note("told:", m->bytes);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

static void on_stall(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	const struct timespec t = { 0, 2000000 };
	char *gate = mk_strndup(m->bytes.p, m->bytes.n);

	mk_log(i, MK_NOTICE, "the worker stalls", "gate=%s", gate);
	for (int k = 0; k < 60000 && access(gate, F_OK) != 0; k++)
		nanosleep(&t, NULL);
	mk_free(gate);
}

static void on_dropped(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *)
{
	mk_reconcile_raise(MK_RECONCILE_DROPPED, mk_wall_ms());
}

static void on_notes(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	pthread_mutex_lock(&notes.lock);
	mk_cluster_answer(&q, 0, (struct mk_str){ notes.text, notes.n });
	pthread_mutex_unlock(&notes.lock);
}

static void on_ticks(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	char text[16];

	pthread_mutex_lock(&notes.lock);
	int n = snprintf(text, sizeof text, "%d", notes.ticks);
	pthread_mutex_unlock(&notes.lock);
	mk_cluster_answer(&q, 0, (struct mk_str){ text, (size_t)n });
}

static void tick(struct mk_inst *, struct mk_store *)
{
	pthread_mutex_lock(&notes.lock);
	notes.ticks++;
	pthread_mutex_unlock(&notes.lock);
}

static void drop(struct mk_inst *, struct mk_str key)
{
	note("drop:", key);
}

static void on_event(struct mk_inst *, enum mk_cluster_event what, int node)
{
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(node, name);
	if (what != MK_CLUSTER_MOVED && mk_worker_here() == 0)
		note(what == MK_CLUSTER_UP ? "up:" : what == MK_CLUSTER_MISSED ? "missed:" : "lost:",
			mk_strz(name));
}

static enum mk_verdict on_message(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct mk_str body = mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL);

	if (body.n != 0)
		note("came:", body);
	return MK_NEXT;
}

/* ---- asking ----------------------------------------------------------------------- */

static void answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct mk_iq_req *r = data;
	struct mk_elem *all = mk_elem_new(mk_iq_arena(r), "ask", "urn:test:nodes");

	for (size_t k = 0; k < n; k++) {
		struct mk_elem *e = mk_elem_add(all, "reply", NULL);
		char name[MK_CLUSTER_NAME];

		mk_cluster_name(replies[k].node, name);
		mk_elem_set(e, "node", name);
		mk_elem_set_int(e, "err", replies[k].err);
		mk_elem_text_add(e, replies[k].bytes);
	}
	mk_iq_result(r, all);
}

struct search { const char *name; int node; };
static bool is_named(void *arg, int node)
{
	struct search *s = arg;
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(node, name);
	if (strcmp(name, s->name) == 0)
		s->node = node;
	return s->node == MK_CLUSTER_NONE;
}

static int node_of(const char *name)
{
	struct search s = { name, MK_CLUSTER_NONE };

	if (name == NULL || strcmp(name, "ALL") == 0)
		return MK_CLUSTER_ALL;
	if (strcmp(name, "HOME") == 0)
		return MK_CLUSTER_HOME;
	if (strcmp(name, "HERE") == 0)
		return MK_CLUSTER_HERE;
	mk_cluster_each(is_named, &s);
	return s.node;
}

struct errand { struct mk_iq_req *request; struct mk_stanza *message; };

static void send_it(struct mk_inst *, struct mk_store *, void *data)
{
	struct errand *x = data;

	mk_send(&x->message);
}

static void has_sent(struct mk_inst *, void *data)
{
	struct errand *x = data;

	mk_iq_result(x->request, NULL);
	mk_free(x);
}

static void send_from_job(struct mk_inst *i, struct mk_iq_req *r, const struct mk_jid *to, struct mk_str text)
{
	struct errand *x = mk_alloc(sizeof *x);

	x->request = r;
	x->message = mk_stanza_new(MK_MESSAGE, NULL, mk_iq_from(r), to);
	mk_elem_text_add(mk_elem_add(mk_stanza_root(x->message), "body", NULL), text);
	mk_job(i, send_it, has_sent, x);
}

static void send_to_itself(const struct mk_jid *account, struct mk_str text)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, account, account);

	mk_elem_text_add(mk_elem_add(mk_stanza_root(s), "body", NULL), text);
	mk_send(&s);
}

/* m: for one node, about an account that is at home there. */
static void flood(struct mk_inst *i, struct mk_iq_req *r, const struct mk_cluster_msg *m)
{
	static char much[MK_CLUSTER_BYTES];
	struct mk_cluster_msg x = *m;

	x.name = "nothing";
	x.about = NULL;
	x.bytes = (struct mk_str){ much, sizeof much };
	for (int k = 0; k < 9; k++)
		mk_cluster_tell(i, &x);
	x.about = m->about;
	x.node = MK_CLUSTER_HOME;
	for (int k = 0; k < 9; k++)
		mk_cluster_tell(i, &x);
	x = *m;
	x.name = "note";
	x.node = MK_CLUSTER_HOME;
	mk_cluster_tell(i, &x);
	x = *m;
	x.name = "nothing";
	x.bytes = (struct mk_str){ much, sizeof much };
	mk_cluster_ask(i, &x, 60000, answered, r);
}

static void on_nothing(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

static enum mk_verdict ask(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_elem *p = mk_iq_payload(r);
	const char *about = mk_elem_attr(p, "about"), *version = mk_elem_attr(p, "version");
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = mk_elem_attr(p, "name"),
		.node = node_of(mk_elem_attr(p, "to")), .bytes = mk_elem_text(p) };
	struct mk_jid *j = NULL;
	int64_t limit = 60000;

	if (about != NULL && mk_jid_parsez(about, &j) < 0)
		return MK_FAIL;
	m.about = j;
	if (version != NULL)
		m.version = 2;
	if (mk_elem_attr(p, "limit") != NULL)
		mk_parse_int(mk_strz(mk_elem_attr(p, "limit")), 1, 60000, &limit);
	if (strcmp(m.name, "forget") == 0) {
		mk_cluster_forget(i, "words", m.bytes);
		mk_iq_result(r, NULL);
	} else if (strcmp(m.name, "job") == 0 && j != NULL) {
		send_from_job(i, r, j, m.bytes);
	} else if (strcmp(m.name, "itself") == 0 && j != NULL) {
		send_to_itself(j, m.bytes);
		mk_iq_result(r, NULL);
	} else if (strcmp(m.name, "flood") == 0 && j != NULL) {
		flood(i, r, &m);
	} else if (mk_iq_is_set(r)) {
		mk_cluster_tell(i, &m);
		mk_iq_result(r, NULL);
	} else {
		mk_cluster_ask(i, &m, limit, answered, r);
	}
	mk_jid_unref(&j);
	return MK_DONE;
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq, .flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_HOST,
		.xmlns = "urn:test:nodes", .name = "ask", .fn = ask };
	int r = mk_iq_handle(i, &iq);

	mk_on_stanza_deliver(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_message);
	if (r == 0)
		r = mk_cluster_handle(i, "say", 1, on_say);
	if (r == 0 && mk_cluster_handle(i, "say", 1, on_say) != -MK_EEXIST)
		r = -MK_EINVAL;
	if (r == 0)
		r = mk_cluster_handle(i, "late", 1, on_late);
	if (r == 0)
		r = mk_cluster_handle(i, "note", 1, on_note);
	if (r == 0)
		r = mk_cluster_handle(i, "nothing", 1, on_nothing);
	if (r == 0)
		r = mk_cluster_handle(i, "stall", 1, on_stall);
	if (r == 0)
		r = mk_cluster_handle(i, "dropped", 1, on_dropped);
	if (r == 0)
		r = mk_cluster_handle(i, "notes", 1, on_notes);
	if (r == 0)
		r = mk_cluster_handle(i, "ticks", 1, on_ticks);
	if (r == 0)
		r = mk_cluster_cache(i, "words", drop);
	if (r == 0)
		r = mk_cluster_watch(i, on_event);
	return r == 0 ? mk_cluster_every(i, 100, tick) : r;
}

MK_PLUGIN(nodes, "nodes", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Talks with itself on other nodes, for tests.", .start = start, .stop = stop)
