/*
 * component/consent.c - entities that ask users whether they may answer for them (XEP-0355, client mode)
 *
 * An entity asks the server, and the server asks the user by a form. Questions are in memory, on the node
 * that is the user's home. What the user allows goes to grants.c. The user's clients have a command that
 * shows it, and takes it back.
 */
#include "component.h"

#include <meerkat/region.h>
#include <meerkat/send.h>
#include <meerkat/svc/adhoc.h>
#include <pthread.h>
#include <string.h>

#include "../lib/text/text.h"

#define CONFIGURE NS_DELEGATION "#configure"
#define QUESTION "question"            /* the name of the message to the user's home */
#define QUESTIONS_MAX 1000             /* the oldest go                         */
#define OF_USER_MAX 5                  /* in PAUSE_MS                           */
#define PAUSE_MS 3600000               /* until an entity may ask the same user again */

struct question {
	struct question *next;
	char *user, *entity, *namespaces, *challenge;
	int64_t asked_ms;
	bool is_answered;
};
static struct question *questions;     /* the latest first                      */
static _Atomic uint32_t questions_n;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void question_free(struct question *q)
{
	mk_free(q->user);
	mk_free(q->entity);
	mk_free(q->namespaces);
	mk_free(q->challenge);
	mk_free(q);
}

/* ---- the user is asked -------------------------------------------------------------- */

static const char *name_of(struct mk_str xmlns)
{
	static const struct { const char *xmlns, *name; } known[] = {
		{ "http://jabber.org/protocol/pubsub", "Profile, bookmarks and what you publish" },
		{ "jabber:iq:roster", "Your contact list" }, { "urn:xmpp:mam:2", "Your message archive" },
		{ "vcard-temp", "Your vCard" }, { "jabber:iq:private", "Data of your clients" },
		{ "urn:xmpp:blocking", "Your block list" }, { "jabber:iq:last", "When you were here last" } };

	for (size_t k = 0; k < sizeof known / sizeof *known; k++)
		if (mk_str_eqz(xmlns, known[k].xmlns))
			return known[k].name;
	return NULL;
}

static const char *label_of(struct mk_arena *a, struct mk_str xmlns)
{
	const char *name = name_of(xmlns);

	return name == NULL ? mk_arena_strndup(a, xmlns.p, xmlns.n)
		: mk_arena_printf(a, "%s (%.*s)", name, (int)xmlns.n, xmlns.p);
}

static void ask_user(const struct mk_jid *user, const struct question *q)
{
	struct mk_jid *host = mk_jid_to_domain(user);
	struct mk_stanza *m = mk_stanza_new(MK_MESSAGE, NULL, host, user);
	struct mk_arena *a = mk_stanza_arena(m);
	const char *rest = q->namespaces;
	const char *text = mk_arena_printf(a, "%s wants to answer requests of your clients instead of this "
		"server. It can then see and change what they are about. Allow it only if you trust it.",
		q->entity);
	struct mk_elem *x, *field;
	struct mk_str xmlns;

	mk_elem_add_text(mk_stanza_root(m), "body", NULL, mk_strz(text));
	x = mk_form_add(mk_stanza_root(m), "form", NULL);
	mk_elem_add_text(x, "title", NULL, MK_STR("Delegation request"));
	mk_elem_add_text(x, "instructions", NULL, mk_strz(text));
	mk_form_add_field(x, "challenge", "hidden", NULL, q->challenge);
	mk_form_add_field(x, "FORM_TYPE", "hidden", NULL, NS_DELEGATION);
	while ((xmlns = take_word(&rest)).n != 0) {
		field = mk_form_add_field(x, mk_arena_strndup(a, xmlns.p, xmlns.n), "list-single",
			label_of(a, xmlns), "0");
		mk_form_add_option(field, "No", "0");
		mk_form_add_option(field, "Yes", "1");
	}
	mk_jid_unref(&host);
	mk_send(&m);
}

/* Whether q may be asked now. Under the lock. */
static bool may_ask(const struct question *q)
{
	const struct question *o = questions;
	unsigned n = 0;

	for (; o != NULL && o->asked_ms > q->asked_ms - PAUSE_MS; o = o->next)
		if (strcmp(o->user, q->user) == 0 &&
		    (++n == OF_USER_MAX || strcmp(o->entity, q->entity) == 0))
			return false;
	return true;
}

static void drop_oldest(void)
{
	struct question **at = &questions;

	while ((*at)->next != NULL)
		at = &(*at)->next;
	question_free(*at);
	*at = NULL;
	atomic_fetch_sub(&questions_n, 1);
}

/* At the home of the user: "ENTITY\nNAMESPACES". */
static void on_question(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	const char *end = memchr(m->bytes.p, '\n', m->bytes.n);
	struct question *q;
	char challenge[32];
	bool may;

	if (end == NULL || m->about == NULL)
		return;
	mk_token(challenge, sizeof challenge, 16);
	q = mk_alloc(sizeof *q);
	*q = (struct question){ NULL, mk_strdup(mk_jid_full(m->about)),
		mk_strndup(m->bytes.p, (size_t)(end - m->bytes.p)),
		mk_strndup(end + 1, m->bytes.n - (size_t)(end + 1 - m->bytes.p)), mk_strdup(challenge),
		mk_wall_ms(), false };
	pthread_mutex_lock(&lock);
	may = may_ask(q);
	if (may) {
		ask_user(m->about, q);
		q->next = questions;
		questions = q;
		if (atomic_fetch_add(&questions_n, 1) == QUESTIONS_MAX)
			drop_oldest();
	}
	pthread_mutex_unlock(&lock);
	if (!may)
		question_free(q);
}

/* ---- the entity asks ---------------------------------------------------------------- */

/* Which of the namespaces users may delegate, with spaces between. 0, or what is wrong. */
static uint16_t read_wishes(struct mk_inst *i, const struct mk_elem *query, const char **out)
{
	const struct settings *c = mk_inst_conf(i);
	const char *text = "";

	for (const struct mk_elem *e = mk_elem_first(query); e != NULL; e = mk_elem_next(e)) {
		const char *xmlns = mk_elem_attr(e, "namespace");
		if (!mk_elem_is(e, "delegate", NULL) || xmlns == NULL || *xmlns == '\0')
			return MK_ERR_BAD_REQUEST;
		if (strcmp(xmlns, NS_DELEGATION) == 0)
			return MK_ERR_FORBIDDEN;
		for (uint32_t k = 0; k < c->users_delegate.n; k++)
			if (strcmp(c->users_delegate.v[k], xmlns) == 0 && !grants_has(text, mk_strz(xmlns)))
				text = mk_arena_printf(mk_turn_arena(), "%s%s%s", text,
					*text != '\0' ? " " : "", xmlns);
	}
	*out = text;
	return *text == '\0' ? MK_ERR_FORBIDDEN : 0;
}

static enum mk_verdict on_request(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_elem *query = mk_iq_payload(r);
	const char *to = mk_elem_attr(query, "to"), *namespaces;
	struct mk_jid *user = NULL;
	uint16_t error;

	if (to == NULL || mk_jid_parsez(to, &user) < 0) {
		mk_iq_error(r, to == NULL ? MK_ERR_BAD_REQUEST : MK_ERR_JID_MALFORMED, NULL);
		return MK_DONE;
	}
	/* Only a bare address can be reached at any time. */
	error = mk_jid_is_bare(mk_iq_from(r)) ? read_wishes(i, query, &namespaces) : MK_ERR_FORBIDDEN;
	if (error == 0 && (mk_jid_local(user).n == 0 || !mk_jid_is_bare(user) ||
	                   !mk_str_eq(mk_jid_domain(user), mk_jid_domain(mk_iq_to(r)))))
		error = MK_ERR_ITEM_NOT_FOUND;
	if (error != 0) {
		mk_iq_error(r, error, NULL);
	} else {
		/* The reply reveals neither whether the user exists nor what the user decides. */
		const char *text = mk_arena_printf(mk_turn_arena(), "%s\n%s", mk_jid_full(mk_iq_from(r)),
			namespaces);
		mk_region_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = QUESTION, .node = MK_CLUSTER_HOME, .about = user,
			.bytes = mk_strz(text) });
		mk_iq_result(r, NULL);
	}
	mk_jid_unref(&user);
	return MK_DONE;
}

/* ---- the user answers --------------------------------------------------------------- */

/* The entity is told what it may answer for the user now; perhaps nothing. */
static void tell_entity(const struct mk_jid *user, const char *entity, const char *namespaces)
{
	struct mk_elem *delegation;
	struct mk_jid *to, *host;
	struct mk_stanza *m;
	struct mk_str xmlns;

	if (mk_jid_parsez(entity, &to) < 0)
		return;
	host = mk_jid_to_domain(user);
	m = mk_stanza_new(MK_MESSAGE, NULL, host, to);
	delegation = mk_elem_add(mk_stanza_root(m), "delegation", NS_DELEGATION);
	mk_elem_set_str(delegation, "to", mk_jid_bare(user));
	while ((xmlns = take_word(&namespaces)).n != 0)
		mk_elem_set_str(mk_elem_add(delegation, "delegated", NULL), "namespace", xmlns);
	mk_send(&m);
	mk_jid_unref(&host);
	mk_jid_unref(&to);
}

struct consent { char *entity; const char *namespaces; struct mk_arena *arena; };

static void add_known(void *arg, const char *entity, const char *namespaces)
{
	struct consent *c = arg;
	struct mk_str xmlns;

	while (strcmp(entity, c->entity) == 0 && (xmlns = take_word(&namespaces)).n != 0)
		if (!grants_has(c->namespaces, xmlns))
			c->namespaces = mk_arena_printf(c->arena, "%s %.*s", c->namespaces, (int)xmlns.n,
				xmlns.p);
}

static enum mk_verdict keep(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const struct mk_elem *x = mk_form_find(mk_stanza_elem(ev->stanza), NULL);
	struct mk_str challenge = mk_form_value(x, "challenge", 0);
	struct mk_jid *user = mk_jid_to_bare(ev->from);
	struct consent c = { NULL, "", mk_store_arena(st) };
	const char *rest = "";
	struct mk_str xmlns;
	bool is_yes, fails;

	pthread_mutex_lock(&lock);
	for (struct question *q = questions; q != NULL && c.entity == NULL; q = q->next) {
		if (q->is_answered || !mk_str_eqz(challenge, q->challenge) ||
		    strcmp(q->user, mk_jid_full(user)) != 0)
			continue;
		c.entity = mk_arena_strdup(c.arena, q->entity);
		rest = mk_arena_strdup(c.arena, q->namespaces);
		q->is_answered = true;
	}
	pthread_mutex_unlock(&lock);
	while ((xmlns = take_word(&rest)).n != 0)
		if (mk_streq(mk_elem_attr(x, "type"), "submit") &&
		    mk_form_bool(mk_form_value(x, mk_arena_strndup(c.arena, xmlns.p, xmlns.n), 0),
		                 &is_yes) == 0 && is_yes)
			c.namespaces = mk_arena_printf(c.arena, "%s%s%.*s", c.namespaces,
				*c.namespaces != '\0' ? " " : "", (int)xmlns.n, xmlns.p);
	fails = c.entity == NULL;
	if (*c.namespaces != '\0') {
		grants_each(user, add_known, &c);
		fails = grants_put(st, user, c.entity, c.namespaces) < 0;
		if (!fails) {
			tell_entity(user, c.entity, c.namespaces);
			delegation_interview(i, user, c.entity, c.namespaces);
		}
	}
	mk_jid_unref(&user);
	if (!fails)
		return MK_DONE;
	return mk_ev_refuse(ev, c.entity == NULL ? MK_ERR_ITEM_NOT_FOUND : MK_ERR_INTERNAL_SERVER_ERROR,
		c.entity == NULL ? "this request is no longer pending" : NULL);
}

static enum mk_verdict on_message(struct mk_inst *, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x;

	if (atomic_load_explicit(&questions_n, memory_order_relaxed) == 0 || mk_jid_local(ev->to).n != 0 ||
	    !mk_str_eq(mk_jid_domain(ev->to), mk_jid_domain(ev->from)))
		return MK_NEXT;
	if (mk_ev_actor(ev) != NULL)   /* only the user herself can grant rights */
		return MK_NEXT;
	x = mk_form_find(mk_stanza_elem(ev->stanza), NULL);
	return x == NULL || mk_form_value(x, "challenge", 0).n == 0 ? MK_NEXT : mk_ev_job(ev, keep);
}

/* ---- the user looks again ------------------------------------------------------------ */

struct list { const struct mk_adhoc *h; struct mk_adhoc_call *c; struct mk_elem *x; const char *entities; };

static void show(void *arg, const char *entity, const char *namespaces)
{
	struct list *l = arg;
	struct mk_arena *a = l->h->arena(l->c);
	struct mk_elem *field = l->h->field(l->x, mk_arena_strdup(a, entity), "list-multi",
		mk_arena_printf(a, "%s may answer", entity), NULL);
	struct mk_str xmlns;

	while ((xmlns = take_word(&namespaces)).n != 0) {
		mk_form_add_value(field, xmlns);
		mk_form_add_option(field, label_of(a, xmlns), mk_arena_strndup(a, xmlns.p, xmlns.n));
	}
}

static void note(void *arg, const char *entity, const char *namespaces)
{
	struct list *l = arg;

	l->entities = mk_arena_printf(l->h->arena(l->c), "%s%s\n%s\n", l->entities, entity, namespaces);
}

/* Returns those of an entity's namespaces that the user has left selected in the form. */
static const char *left_of(struct list *l, const char *entity, const char *namespaces)
{
	const char *left = "";
	struct mk_str v, xmlns;

	while ((xmlns = take_word(&namespaces)).n != 0)
		for (uint32_t k = 0; (v = l->h->value(l->c, entity, k)).p != NULL; k++)
			if (mk_str_eq(v, xmlns))
				left = mk_arena_printf(l->h->arena(l->c), "%s%s%.*s", left,
					*left != '\0' ? " " : "", (int)v.n, v.p);
	return left;
}

static int configure(struct mk_inst *, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(h->from(c));
	struct list l = { h, c, NULL, "" };
	char *rest, *entity, *namespaces;
	int r = 0;

	grants_each(user, note, &l);
	if (*l.entities == '\0') {
		h->note(c, MK_ADHOC_INFO, "Nobody answers requests for you but this server.");
	} else if (h->stage(c) == 0) {
		l.x = h->form(c, "Delegation", "These answer requests of your clients instead of this "
			"server. What you take away, the server answers again.");
		h->field(l.x, "FORM_TYPE", "hidden", NULL, CONFIGURE);
		grants_each(user, show, &l);
		h->go_on(c, MK_ADHOC_COMPLETE);
	} else {
		rest = mk_arena_strdup(h->arena(c), l.entities);
		while (r == 0 && (entity = cut_line(&rest)) != NULL &&
		       (namespaces = cut_line(&rest)) != NULL) {
			const char *left = left_of(&l, entity, namespaces);
			if (strcmp(left, namespaces) == 0)
				continue;
			r = grants_put(st, user, entity, left);
			if (r == 0)
				tell_entity(user, entity, left);
		}
		if (r == 0)
			h->note(c, MK_ADHOC_INFO, "Your settings are stored.");
	}
	mk_jid_unref(&user);
	return r;
}

static bool may_configure(struct mk_inst *i, const struct mk_jid *asker)
{
	const struct settings *s = mk_inst_conf(i);

	return s->users_delegate.n != 0 && mk_domain_type(asker) != NULL;
}

/* ---- the plugin -------------------------------------------------------------------- */

int consent_start(struct mk_inst *i)
{
	static const struct mk_iq request = { sizeof request, MK_IQ_GET | MK_IQ_HOST, NS_DELEGATION, "query",
		on_request, NULL };
	static const struct mk_adhoc_command command[] = { { .where = MK_ADHOC_HOST | MK_ADHOC_ANY_LOGIN,
		.node = CONFIGURE, .name = "Who answers for you", .may = may_configure, .run = configure } };
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(command);
	int r = mk_iq_handle(i, &request);

	if (r == 0)
		r = mk_cluster_handle(i, QUESTION, 1, on_question);
	if (r == 0)
		r = mk_on_stanza_in(i, MK_PRIO_GUARD + 1, MK_M_MESSAGE, on_message);
	if (r == 0)
		r = mk_service_offer(i, "adhoc-commands", 1, &commands);
	return r < 0 ? r : grants_start(i);
}

void consent_stop(void)
{
	while (questions != NULL) {
		struct question *q = questions;
		questions = q->next;
		question_free(q);
	}
	atomic_store(&questions_n, 0);
}
