/*
 * blocking/change.c - a change of the lists, and who is told
 *
 * A job reads the lists, changes them and writes them, if nobody else did so meanwhile. Then, at the
 * account's home, they are in force before the client has its answer, the user's clients hear of the
 * change, and contacts see the user go or come back.
 */
#include <meerkat/quota.h>
#include <meerkat/full.h>
#include <meerkat/update.h>
#include <meerkat/svc/presence.h>
#include <meerkat/svc/roster.h>

#include "blocking.h"
#include "workarounds.h"

/* ---- the request --------------------------------------------------------------------------- */

/* Which lists are in force for the user's other sessions. */
static void note_others(struct change *c, const struct mk_entity *e, const struct mk_session *mine)
{
	const char **active;
	uint32_t n = 0;

	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		n++;
	active = mk_arena_alloc(c->arena, (n + 1) * sizeof *active);
	c->active = active;
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s)) {
		if (s == mine || !mk_session_is_open(s))
			continue;
		if (active_of(s) != NULL)
			active[c->active_n++] = mk_arena_strdup(c->arena, active_of(s));
		else
			c->is_default_used = true;
	}
}

struct change *change_new(struct mk_iq_req *r)
{
	struct mk_arena *a = mk_arena_new();
	struct change *c = mk_arena_alloc(a, sizeof *c);
	struct mk_entity *e = mk_entity_find(mk_iq_to(r));

	c->arena = a;
	c->account = mk_jid_to_bare(mk_iq_to(r));
	c->request = mk_elem_copy(a, mk_iq_payload(r));
	if (e != NULL)
		note_others(c, e, mk_iq_session(r));
	return c;
}

void change_free(struct change **cp)
{
	struct change *c = *cp;
	struct mk_arena *a = c->arena;

	*cp = NULL;
	mk_jid_unref(&c->account);
	lists_free(&c->before);
	lists_free(&c->after);
	mk_arena_free(&a);
}

/* ---- in the job ------------------------------------------------------------------------------ */

struct difference {
	struct addresses known;        /* what is not among these is pushed     */
	const char *name;
	struct mk_elem **push;
};

static void add_difference(const char *jid, void *arg)
{
	struct difference *d = arg;

	if (!addresses_add(&d->known, jid))
		return;
	if (*d->push == NULL)
		*d->push = mk_elem_new(d->known.arena, d->name, NS_BLOCKING);
	mk_elem_set(mk_elem_add(*d->push, "item", NULL), "jid", jid);
}

static void add_known(const char *jid, void *arg) { addresses_add(&((struct difference *)arg)->known, jid); }

void change_add_difference(struct mk_arena *a, const struct lists *blocks, const struct lists *other,
	const char *name, struct mk_elem **push)
{
	struct difference d = { { .arena = a }, name, push };

	lists_each_blocked(other, add_known, &d);
	for (const struct mk_elem *e = *push != NULL ? mk_elem_first(*push) : NULL; e != NULL;
	     e = mk_elem_next(e))
		addresses_add(&d.known, mk_elem_attr(e, "jid"));
	lists_each_blocked(blocks, add_difference, &d);
	addresses_fini(&d.known);
}

/* XEP-0191 5: clients that know only the block list see what became of it. */
static void find_pushes(struct change *c)
{
	/* A blocking command that leaves the default list in place has changed only what it names. */
	if (mk_elem_is(c->request, NULL, NS_BLOCKING) &&
	    mk_streq(lists_default(c->before), lists_default(c->after)))
		return;
	change_add_difference(c->arena, c->after, c->before, "block", &c->block);
	/* An empty <unblock/> already says that nobody is blocked. */
	if (c->unblock == NULL || mk_elem_first(c->unblock) != NULL)
		change_add_difference(c->arena, c->before, c->after, "unblock", &c->unblock);
}

/* *d gets the changed document, in the job's arena. */
static enum mk_store_status try(struct mk_inst *i, struct mk_store *st, struct change *c, struct mk_elem **d)
{
	const struct blocking_conf *conf = mk_inst_conf(i);
	struct mk_str text = MK_STR_NONE;
	uint64_t version;
	enum mk_store_status s;

	c->mark = memory_mark(i, c->account);
	s = document_read(st, c->account, d, &version);
	if (s != MK_STORE_OK)
		return s;
	const uint32_t had = document_count(*d);

	lists_free(&c->before);
	c->before = lists_new(*d, NULL);
	c->error = c->edit(c, *d);
	if (c->error != 0)
		return MK_STORE_OK;
	if (mk_elem_first(*d) != NULL)
		text = mk_elem_write(mk_store_arena(st), *d);
	const uint32_t has = document_count(*d);

	/* A user who is over a lowered limit can still remove items. */
	if (text.n > LISTS_MAX || (has > conf->max_items && has > had)) {
		c->error = MK_ERR_RESOURCE_CONSTRAINT;
		c->error_text = text.n > LISTS_MAX ? "Block and privacy lists may take 256 KB together"
			: mk_quota_text(i, &blocking_quota, mk_arena_alloc(c->arena, MK_QUOTA_TEXT));
		return MK_STORE_OK;
	}
	/* After a crash, the new lists judge what the journal hands back. So the archive and inbox rows of
	 * messages that the old lists let through must be written first, unless they have no room. */
	s = mk_append_wait(st, &blocking_table, mk_append_mark(&blocking_table));
	return s == MK_STORE_OK || mk_storage_is_full() ? document_write(st, c->account, text, version) : s;
}

static int work(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct change *c = *mk_iq_data(r);
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_elem *d = NULL;
	int err;

	MK_UPDATE(&blocking_table, mk_jid_domain(c->account), mk_jid_local(c->account),
		s == MK_STORE_CONFLICT)
		s = try(i, st, c, &d);
	if (s != MK_STORE_OK)
		return s == MK_STORE_RETRY || s == MK_STORE_CONFLICT ? -MK_EAGAIN : -MK_EIO;
	if (c->error != 0)
		return 0;
	c->after = lists_new(d, c->before);
	err = lists_read_contacts(i, st, c->account, c->before);
	if (err >= 0)
		err = lists_read_contacts(i, st, c->account, c->after);
	if (!mk_workaround(i, &wa_pushes) || mk_elem_is(c->request, NULL, NS_BLOCKING))
		find_pushes(c);
	if (mk_elem_is(c->request, "block", NS_BLOCKING))
		c->refused_reports = reports_keep(i, st, c->account, c->request);
	return err;
}

/* ---- presence ---------------------------------------------------------------------------------- */

struct tell {
	struct mk_session *session;
	struct mk_stanza *last, *gone; /* the session's presence                */
	const struct lists *before, *after;
	const struct list *list_before, *list_after;
};

static int change_of(const struct tell *t, const struct mk_jid *contact, uint32_t what)
{
	return (int)list_allows(t->after, t->list_after, contact, what) -
	       (int)list_allows(t->before, t->list_before, contact, what);
}

static void tell_one(const struct mk_jid *contact, uint32_t flags, void *arg)
{
	const struct tell *t = arg;
	int out = flags & MK_ROSTER_FROM ? change_of(t, contact, MK_BLOCKING_PRESENCE_OUT) : 0;
	int in = flags & MK_ROSTER_TO ? change_of(t, contact, MK_BLOCKING_PRESENCE_IN) : 0;
	struct mk_stanza *s;

	if (out != 0)
		mk_send_to(out > 0 ? t->last : t->gone, contact);
	if (in < 0) {
		/* XEP-0016 2.10: the client would show the contact as it was. */
		s = mk_stanza_new(MK_PRESENCE, "unavailable", contact, mk_session_jid(t->session));
		mk_session_send(t->session, s);
		mk_stanza_unref(&s);
	} else if (in > 0) {
		s = mk_stanza_new(MK_PRESENCE, "probe", mk_session_jid(t->session), contact);
		mk_send(&s);
	}
}

static bool is_hidden_now(const struct mk_jid *to, void *arg)
{
	const struct tell *t = arg;

	/* MongooseIM does not take back presence that was directed to a user. Rooms are still left. */
	if (mk_domain_type(to) != NULL && mk_domain_workaround(mk_session_jid(t->session), &wa_lenient))
		return false;
	return change_of(arg, to, MK_BLOCKING_PRESENCE_OUT) < 0;
}

void change_tell_presence(struct mk_inst *i, struct mk_session *s, const struct lists *before,
	const char *active_before, const struct lists *after, const char *active_after)
{
	struct tell t = { .session = s, .before = before, .after = after,
		.list_before = lists_in_force(before, active_before),
		.list_after = lists_in_force(after, active_after) };
	struct mk_inst *ri, *pi;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	const struct mk_presence_svc *p = mk_service_get(i, "presence", 1, &pi);

	if (r == NULL || p == NULL || !mk_session_is_open(s))
		return;
	p->leave(pi, s, is_hidden_now, &t);
	t.last = p->last(pi, s);
	if (t.last == NULL)
		return;
	t.gone = mk_stanza_new(MK_PRESENCE, "unavailable", mk_session_jid(s), NULL);
	r->each(ri, mk_session_entity(s), MK_ROSTER_FROM | MK_ROSTER_TO, tell_one, &t);
	mk_stanza_unref(&t.last);
	mk_stanza_unref(&t.gone);
}

/* ---- at the account's home ------------------------------------------------------------------------ */

static struct mk_stanza *push_new(const struct mk_jid *account, const struct mk_elem *payload)
{
	struct mk_stanza *s = mk_stanza_new(MK_IQ, "set", account, NULL);

	mk_stanza_set_id(s, "push");
	mk_elem_adopt(mk_stanza_root(s), mk_elem_copy(mk_stanza_arena(s), payload));
	return s;
}

void change_push(const struct mk_entity *e, const struct mk_elem *payload, bool is_for_all)
{
	struct mk_stanza *s;

	if (payload == NULL)
		return;
	s = push_new(mk_entity_jid(e), payload);
	for (struct mk_session *ses = mk_entity_sessions(e); ses != NULL; ses = mk_session_next(ses)) {
		if (!mk_session_is_open(ses) || !(is_for_all || active_is_used(ses)))
			continue;
		/* MongooseIM's clients expect the result first. That is routed, so the push must be, too. */
		if (mk_domain_workaround(mk_entity_jid(e), &wa_pushes) &&
		    mk_elem_is(payload, NULL, NS_BLOCKING))
			mk_send_to(s, mk_session_jid(ses));
		else
			mk_session_send(ses, s);
	}
	mk_stanza_unref(&s);
}

static void tell(struct mk_inst *i, const struct mk_entity *e, const struct change *c,
	const struct lists *after)
{
	struct mk_elem *query = document_new(c->arena);

	change_push(e, c->block, true);
	change_push(e, c->unblock, true);
	if (c->list != NULL) {
		mk_elem_set(mk_elem_add(query, "list", NULL), "name", c->list);
		change_push(e, query, mk_elem_is(c->request, NULL, NS_PRIVACY));
	}
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		change_tell_presence(i, s, c->before, active_of(s), after, active_of(s));
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct change *c = *mk_iq_data(r);
	struct mk_entity *e = mk_entity_find(c->account);
	const struct lists *after = c->after;

	if (err < 0) {
		/* The stored state is unknown now. */
		if (c->had_none)
			memory_change_failed(e);
	} else if (c->error != 0) {
		mk_iq_error(r, c->error, c->error_text);
	} else {
		mk_metric_add(i, CHANGES, 1);
		reconcile_tell(i, e, c->before);
		memory_put(i, e, c->account, &c->after, c->mark);
		if (c->refused_reports < 0)
			mk_iq_error(r, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
		else if (c->refused_reports != 0)
			reports_refuse(i, r);
		mk_iq_result(r, NULL);
		if (e != NULL)
			tell(i, e, c, after);
	}
	change_free(&c);
}

enum mk_verdict change_run(struct mk_inst *i, struct mk_iq_req *r, struct change *c)
{
	const struct lists *l;

	c->had_none = memory_find(i, mk_entity_find(c->account), c->account, &l) && l == NULL;
	*mk_iq_data(r) = c;
	return mk_iq_job_then(r, work, done);
}
