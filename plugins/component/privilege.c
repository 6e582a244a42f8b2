/*
 * component/privilege.c - components that speak for the users of a domain (XEP-0356)
 *
 * These are the users of the domain above the component's address. What is sent for a user runs at
 * the user's home. A message has the effects of one from her own client, such as carbons and an entry in her
 * archive. The answer to a request arrives there, and her clients do not see it.
 */
#include "component.h"

#include <meerkat/region.h>
#include <meerkat/send.h>

#include <string.h>

#define NS_PRIVILEGE "urn:xmpp:privilege:2"
#define NS_PRIVILEGE_1 "urn:xmpp:privilege:1"  /* Spectrum 2 sends messages with it */
#define NS_FORWARD "urn:xmpp:forward:0"
#define TIME_TO_ANSWER 60000           /* ms                                    */
#define LOOKUP_QUEUES 32               /* of a worker                           */
#define ASK "ask"                      /* the names of the messages to the user's home */
#define SEND "send"
/* On the way there, this attribute of the stanza names the component. */
#define ACTOR "meerkat-actor"

enum { GET = 1, SET = 2 };
static const char *const access_words[] = { "none", "get", "set", "both" };

/* ---- what is granted --------------------------------------------------------------- */

/* Parses a grant such as "NAMESPACE get". Returns 0 if it is malformed. */
static int read_grant(const char *text, struct mk_str *xmlns_out)
{
	const char *space = strrchr(text, ' ');

	if (space == NULL || space == text)
		return 0;
	*xmlns_out = (struct mk_str){ text, (size_t)(space - text) };
	for (int k = GET; k <= (GET | SET); k++)
		if (strcmp(space + 1, access_words[k]) == 0)
			return k;
	return 0;
}

bool privilege_grant_ok(const char *text)
{
	struct mk_str xmlns;

	return read_grant(text, &xmlns) != 0;
}

static bool may_ask(const struct host_settings *s, const char *xmlns, int access)
{
	for (uint32_t k = 0; k < s->iq.n; k++) {
		struct mk_str granted;
		if ((read_grant(s->iq.v[k], &granted) & access) && mk_str_eqz(granted, xmlns))
			return true;
	}
	return false;
}

static struct mk_elem *add_perm(struct mk_elem *privilege, const char *access, const char *type)
{
	struct mk_elem *perm = mk_elem_add(privilege, "perm", NULL);

	mk_elem_set(perm, "access", access);
	mk_elem_set(perm, "type", type);
	return perm;
}

void privilege_tell(struct conn *c, const struct mk_jid *host, const struct host_settings *s)
{
	static const char *const presence_words[] = { NULL, "managed_entity", "roster" };
	struct mk_elem *privilege, *perm;
	struct mk_jid *above = NULL;
	struct mk_stanza *m;

	if ((s->roster == 0 && !s->message && s->iq.n == 0 && s->presence == PRESENCE_NONE) ||
	    mk_jid_parse(mk_claim_domain(host), &above) < 0)
		return;
	m = mk_stanza_new(MK_MESSAGE, NULL, above, host);
	privilege = mk_elem_add(mk_stanza_root(m), "privilege", NS_PRIVILEGE);
	if (s->roster != 0)
		mk_elem_set(add_perm(privilege, "roster", access_words[s->roster]), "push",
			(s->roster & GET) && s->roster_push ? "true" : "false");
	if (s->message)
		add_perm(privilege, "message", "outgoing");
	perm = s->iq.n > 0 ? add_perm(privilege, "iq", NULL) : NULL;
	for (uint32_t k = 0; k < s->iq.n; k++) {
		struct mk_elem *of = mk_elem_add(perm, "namespace", NULL);
		struct mk_str xmlns = MK_STR_NONE;
		mk_elem_set(of, "type", access_words[read_grant(s->iq.v[k], &xmlns)]);
		mk_elem_set_str(of, "ns", xmlns);
	}
	if (s->presence != PRESENCE_NONE)
		add_perm(privilege, "presence", presence_words[s->presence]);
	mk_jid_unref(&above);
	conn_tell(c, &m);
}

/* ---- the way to the user's home ---------------------------------------------------- */

static void set_actor(struct mk_elem *stanza, const struct mk_stanza *request)
{
	mk_elem_set_str(stanza, ACTOR, mk_jid_domain(mk_stanza_from(request)));
}

/* *actor_out: a reference, or NULL if the stanza names none. */
static bool read_stanza(struct mk_str xml, struct mk_stanza **stanza_out, struct mk_jid **actor_out)
{
	struct mk_elem *e;
	const char *actor;

	if (mk_elem_read(mk_turn_arena(), xml, &e) < 0)
		return false;
	actor = mk_elem_attr(e, ACTOR);
	mk_elem_set(e, ACTOR, NULL);
	if (mk_stanza_from_elem(e, stanza_out) < 0)
		return false;
	if (actor == NULL || mk_jid_parsez(actor, actor_out) < 0)
		*actor_out = NULL;
	return true;
}

/* ---- IQs --------------------------------------------------------------------------- */

#define NO_USER "There is no such user."

/* A request that a component makes on a user's behalf. */
struct errand {
	struct errand *next;           /* in its queue of lookups               */
	bool is_looked_up;
	struct mk_stanza *request;     /* the component's                       */
	struct mk_stanza *question;    /* from the user                         */
	bool wraps;                    /* the answer goes into <forwarded/>     */
	enum mk_auth_answer has_user;
};

static void errand_free(struct errand *e)
{
	mk_stanza_unref(&e->request);
	mk_stanza_unref(&e->question);
	mk_free(e);
}

static void refuse(struct mk_stanza *s, uint16_t error, const char *text)
{
	mk_send_error(s, mk_stanza_to(s), error, text);
}

/* What the component has wrapped into its request. */
static const struct mk_elem *wrapped(const struct mk_stanza *request)
{
	return mk_elem_child(mk_elem_first(mk_stanza_elem(request)), "iq", "jabber:client");
}

static void on_answer(struct mk_inst *, const struct mk_stanza *answer, void *data)
{
	struct errand *e = data;
	const struct mk_jid *user = mk_stanza_to(e->request);
	struct mk_elem *at, *iq;
	struct mk_stanza *told;

	if (answer == NULL) {
		refuse(e->request, MK_ERR_REMOTE_SERVER_TIMEOUT, NULL);
		errand_free(e);
		return;
	}
	told = mk_stanza_new(MK_IQ, e->wraps || mk_stanza_type(answer) != MK_TYPE_ERROR ? "result" : "error",
		user, mk_stanza_from(e->request));
	mk_stanza_set_id(told, mk_stanza_id(e->request));
	at = mk_stanza_root(told);
	if (e->wraps) {
		at = mk_elem_add(mk_elem_add(at, "privilege", NS_PRIVILEGE), "forwarded", NS_FORWARD);
		iq = mk_elem_copy(mk_stanza_arena(told), mk_stanza_elem(answer));
		mk_elem_set(iq, "id", mk_elem_attr(wrapped(e->request), "id"));
		mk_elem_adopt(at, iq);
	} else {
		for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(answer)); c != NULL;
		     c = mk_elem_next(c))
			mk_elem_adopt(at, mk_elem_copy(mk_stanza_arena(told), c));
	}
	mk_send(&told);
	errand_free(e);
}

static void home_was_told(struct mk_inst *, const struct mk_stanza *answer, void *data)
{
	struct mk_cluster_question *q = data;

	if (answer != NULL)
		mk_cluster_answer(&q, 0, mk_stanza_write(mk_turn_arena(), answer));
	else
		mk_cluster_answer(&q, -MK_ETIMEOUT, MK_STR_NONE);
}

/* The component's region can't know whether the user exists. */
struct visit {
	struct mk_cluster_question *q;
	struct mk_stanza *question;
	struct mk_jid *actor;          /* ref, or NULL                          */
	enum mk_auth_answer has_user;
};

static void visit_find_user(struct mk_inst *, struct mk_store *st, void *data)
{
	struct visit *v = data;

	v->has_user = mk_account_exists(st, mk_stanza_from(v->question));
}

static void visit_go_on(struct mk_inst *i, void *data)
{
	struct visit *v = data;

	if (v->has_user == MK_AUTH_YES && v->actor != NULL) {
		mk_iq_ask_for(i, &v->question, v->actor, TIME_TO_ANSWER, home_was_told, v->q);
	} else if (v->has_user == MK_AUTH_YES) {
		mk_iq_ask(i, &v->question, TIME_TO_ANSWER, home_was_told, v->q);
	} else {
		mk_cluster_answer(&v->q, v->has_user == MK_AUTH_LATER ? -MK_EAGAIN : -MK_EAUTH, MK_STR_NONE);
		mk_stanza_unref(&v->question);
	}
	mk_jid_unref(&v->actor);
	mk_free(v);
}

/* The user's home, wherever that is: the answer arrives there. */
static void at_home(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s;
	struct mk_jid *actor;
	struct visit *v;

	if (q == NULL)
		return;
	if (!read_stanza(m->bytes, &s, &actor)) {
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	v = mk_alloc(sizeof *v);
	*v = (struct visit){ q, s, actor, MK_AUTH_YES };
	if (m->node == MK_CLUSTER_NONE && mk_stanza_from(s) != NULL) {
		v->has_user = MK_AUTH_LATER;
		mk_job(i, visit_find_user, visit_go_on, v);
	} else {
		visit_go_on(i, v);
	}
}

static void home_answered(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct mk_stanza *answer = NULL;
	struct mk_elem *e;

	if (reply != NULL && n != 0 && reply->err == -MK_EAUTH) {
		refuse(((struct errand *)data)->request, MK_ERR_ITEM_NOT_FOUND, NO_USER);
		errand_free(data);
		return;
	}
	if (reply != NULL && n != 0 && reply->err == 0 &&
	    mk_elem_read(mk_turn_arena(), reply->bytes, &e) == 0 && mk_stanza_from_elem(e, &answer) < 0)
		answer = NULL;
	on_answer(i, answer, data);
	mk_stanza_unref(&answer);
}

static void find_user(struct mk_inst *, struct mk_store *st, void *data)
{
	struct errand *e = data;
	const struct mk_jid *user = mk_stanza_to(e->request);

	e->has_user = mk_region_is_remote(user) ? MK_AUTH_YES : mk_account_exists(st, user);
}

static void ask_home(struct mk_inst *i, struct errand *e)
{
	if (e->has_user == MK_AUTH_YES) {
		mk_region_ask(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = ASK, .node = MK_CLUSTER_HOME, .about = mk_stanza_to(e->request),
			.bytes = mk_stanza_write(mk_turn_arena(), e->question) }, TIME_FOR_HOME,
			home_answered, e);
		return;
	}
	if (e->has_user == MK_AUTH_NO || e->has_user == MK_AUTH_UNKNOWN)
		refuse(e->request, MK_ERR_ITEM_NOT_FOUND, NO_USER);
	else
		refuse(e->request, MK_ERR_RESOURCE_CONSTRAINT, NULL);
	errand_free(e);
}

/* Jobs end in any order, but the requests for one user must keep theirs (RFC 6120 10.1). */
struct lookups { struct errand *first, *last; };

static struct lookups *lookups_of(const struct errand *e)
{
	static _Thread_local struct lookups queues[LOOKUP_QUEUES];

	return &queues[mk_jid_hash(mk_stanza_to(e->request)) % LOOKUP_QUEUES];
}

static void user_found(struct mk_inst *i, void *data)
{
	struct errand *e = data;
	struct lookups *queue = lookups_of(e);

	e->is_looked_up = true;
	while ((e = queue->first) != NULL && e->is_looked_up) {
		queue->first = e->next;
		ask_home(i, e);
	}
}

static void look_up_user(struct mk_inst *i, struct errand *e)
{
	struct lookups *queue = lookups_of(e);

	if (queue->first == NULL)
		queue->first = e;
	else
		queue->last->next = e;
	queue->last = e;
	mk_job(i, find_user, user_found, e);
}

/* Sends the payload of iq on behalf of the user to whom request is addressed. */
static void ask(struct mk_inst *i, struct mk_stanza *request, const struct mk_elem *iq, bool wraps)
{
	const struct mk_jid *user = mk_stanza_to(request);
	struct errand *e;
	struct mk_jid *to = NULL;

	if (wraps && mk_elem_attr(iq, "to") != NULL && mk_jid_parsez(mk_elem_attr(iq, "to"), &to) < 0) {
		refuse(request, MK_ERR_JID_MALFORMED, NULL);
		return;
	}
	e = mk_alloc(sizeof *e);
	e->request = mk_stanza_ref(request);
	e->wraps = wraps;
	e->question = mk_stanza_new(MK_IQ, mk_elem_attr(iq, "type"), user, to != NULL ? to : user);
	mk_elem_adopt(mk_stanza_root(e->question),
		mk_elem_copy(mk_stanza_arena(e->question), mk_elem_first(iq)));
	/* A home node of an older version leaves the attribute in, so no other address may get it. */
	if (mk_jid_eq(mk_stanza_to(e->question), user))
		set_actor(mk_stanza_root(e->question), request);
	mk_jid_unref(&to);
	if (mk_stanza_type(request) == MK_TYPE_GET && mk_elem_is(mk_elem_first(iq), "query", NS_ROSTER))
		order_expect_roster(i, request);
	look_up_user(i, e);
}

static void on_iq(struct mk_inst *i, struct mk_stanza *s, const struct host_settings *h, int access)
{
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(s)), *iq;
	const char *from, *xmlns;

	if (mk_elem_is(payload, "query", NS_ROSTER)) {
		if (h->roster & access)
			ask(i, s, mk_stanza_elem(s), false);
		else
			refuse(s, MK_ERR_FORBIDDEN, NULL);
		return;
	}
	iq = wrapped(s);
	if (iq == NULL || mk_elem_first(iq) == NULL) {
		refuse(s, MK_ERR_BAD_REQUEST, NULL);
		return;
	}
	from = mk_elem_attr(iq, "from");
	xmlns = mk_elem_xmlns(mk_elem_first(iq));
	if (!mk_streq(mk_elem_attr(iq, "type"), access == SET ? "set" : "get") ||
	    !may_ask(h, xmlns, access) ||
	    (from != NULL && strcmp(from, mk_jid_full(mk_stanza_to(s))) != 0))
		refuse(s, MK_ERR_FORBIDDEN, NULL);
	else
		ask(i, s, iq, true);
}

/* ---- messages ---------------------------------------------------------------------- */

/* The reply is empty, or has the stanza error as one byte, followed by its text. */
static void on_sent(struct mk_inst *, uint16_t error, const char *text, void *data)
{
	struct mk_cluster_question *q = data;

	mk_cluster_answer(&q, 0, error == 0 ? MK_STR_NONE
		: mk_strz(mk_arena_printf(mk_turn_arena(), "%c%s", 'A' + error, text != NULL ? text : "")));
}

static void send_at_home(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s = NULL;
	struct mk_jid *actor = NULL;

	if (q == NULL)
		return;
	if (read_stanza(m->bytes, &s, &actor) && actor != NULL && m->about != NULL &&
	    mk_stanza_from(s) != NULL && mk_jid_eq(mk_stanza_from(s), m->about)) {
		mk_send_for(i, &s, actor, on_sent, q);
	} else {
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		mk_stanza_unref(&s);
	}
	mk_jid_unref(&actor);
}

struct sending { struct conn *conn; struct mk_stanza *request, *message; int64_t bytes; };
enum { SENDING_MAX = 256 << 10 };

/* The core can't count messages on their way to a user's home, so the component waits for them here. */
static void count_sending(const struct sending *x, int sign)
{
	struct conn *c = x->conn;
	const bool was_paused = c->sending_bytes > SENDING_MAX;

	c->sending_bytes += sign * x->bytes;
	if (c->stream != NULL && was_paused != (c->sending_bytes > SENDING_MAX))
		(was_paused ? mk_link_resume : mk_link_pause)(mk_xmlstream_link(c->stream));
}

static void home_has_sent(struct mk_inst *, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct sending *x = data;
	int err = reply != NULL && n != 0 ? reply->err : -MK_ECLOSED;

	if (err == -MK_EVERSION || err == -MK_ENOENT || err == -MK_ELIMIT) {
		/* The home has not got it: it runs an older version, or this plugin is off there, or the
		 * message is too large for another region. The recipient gets it all the same. */
		mk_send(&x->message);
	} else if (err < 0) {
		refuse(x->request, MK_ERR_REMOTE_SERVER_TIMEOUT, "The message may not have been sent.");
	} else if (reply->bytes.n != 0) {
		int error = reply->bytes.p[0] - 'A';

		refuse(x->request, error > 0 && error < MK_ERR_LAST_ ? (uint16_t)error : MK_ERR_NOT_ALLOWED,
			reply->bytes.n == 1 ? NULL
			: mk_arena_strndup(mk_turn_arena(), reply->bytes.p + 1, reply->bytes.n - 1));
	}
	count_sending(x, -1);
	conn_unref(&x->conn);
	mk_stanza_unref(&x->message);
	mk_stanza_unref(&x->request);
	mk_free(x);
}

/* Takes message, which is from a user's bare address. */
static void send_for_user(struct conn *c, struct mk_stanza *request, struct mk_stanza *message)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e = mk_elem_copy(a, mk_stanza_elem(message));
	struct sending *x = mk_alloc(sizeof *x);

	set_actor(e, request);
	const struct mk_str bytes = mk_elem_write(a, e);

	*x = (struct sending){ conn_ref(c), mk_stanza_ref(request), message, (int64_t)bytes.n };
	count_sending(x, 1);
	mk_region_ask(c->inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = SEND, .node = MK_CLUSTER_HOME, .about = mk_stanza_from(message), .bytes = bytes },
		TIME_FOR_HOME, home_has_sent, x);
	mk_arena_free(&a);
}

static void on_message(struct conn *c, struct mk_stanza *s, const struct host_settings *h,
	const struct mk_elem *privilege)
{
	const struct mk_elem *forwarded = mk_elem_child(privilege, "forwarded", NS_FORWARD);
	const struct mk_elem *e = forwarded != NULL
		? mk_elem_child(forwarded, "message", "jabber:client") : NULL;
	struct mk_stanza *m;

	if (e == NULL || mk_stanza_from_elem(e, &m) < 0) {
		refuse(s, MK_ERR_BAD_REQUEST, NULL);
		return;
	}
	if (h->message && mk_stanza_to(m) != NULL && mk_stanza_from(m) != NULL &&
	    mk_jid_is_bare(mk_stanza_from(m)) &&
	    mk_str_eq(mk_jid_domain(mk_stanza_from(m)), mk_jid_domain(mk_stanza_to(s)))) {
		if (mk_jid_local(mk_stanza_from(m)).n != 0)
			send_for_user(c, s, m);
		else
			mk_send(&m);
		return;
	}
	refuse(s, MK_ERR_FORBIDDEN, NULL);
	mk_stanza_unref(&m);
}

/* ---- both -------------------------------------------------------------------------- */

int privilege_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, ASK, 1, at_home);

	return r < 0 ? r : mk_cluster_handle(i, SEND, 1, send_at_home);
}

bool privilege_takes(struct conn *c, struct mk_stanza *s)
{
	struct mk_inst *i = c->inst;
	const struct mk_jid *to = mk_stanza_to(s);
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(s));
	bool is_set = mk_stanza_type(s) == MK_TYPE_SET, is_get = mk_stanza_type(s) == MK_TYPE_GET;
	bool is_asked = false;
	struct host_settings h;
	struct mk_jid *host;

	if (mk_stanza_kind(s) == MK_MESSAGE && mk_jid_local(to).n == 0) {
		payload = mk_elem_child(mk_stanza_elem(s), "privilege", NS_PRIVILEGE);
		if (payload == NULL)
			payload = mk_elem_child(mk_stanza_elem(s), "privilege", NS_PRIVILEGE_1);
		is_asked = payload != NULL;
	} else if (mk_stanza_kind(s) == MK_IQ && (is_get || is_set) && mk_jid_local(to).n > 0) {
		is_asked = payload != NULL && (mk_elem_is(payload, "privileged_iq", NS_PRIVILEGE) ||
			mk_elem_is(payload, "query", NS_ROSTER));
	}
	if (!is_asked || !mk_jid_is_bare(to) ||
	    !mk_str_eq(mk_jid_domain(to), mk_claim_domain(mk_stanza_from(s))))
		return false;
	host = mk_jid_to_domain(mk_stanza_from(s));
	if (!settings_of(i, NULL, host, &h))
		h = (struct host_settings){ 0 };
	mk_jid_unref(&host);
	if (mk_stanza_kind(s) == MK_MESSAGE)
		on_message(c, s, &h, payload);
	else
		on_iq(i, s, &h, is_set ? SET : GET);
	return true;
}
