/*
 * component/delegation.c - requests that somebody else answers for the server (XEP-0355)
 *
 * A request to the server or to an account goes to the component in a request of the server's own.
 * That is sent and answered where the component has its home; nobody else waits meanwhile. If it is
 * connected to another node of the cluster, that one asks it. What a component can do is asked when it
 * connects, and told by service discovery of all nodes.
 */
#include "component.h"

#include <meerkat/svc/disco.h>
#include <pthread.h>
#include <string.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/text/text.h"

#define NS_FORWARD "urn:xmpp:forward:0"
#define NS_INFO "http://jabber.org/protocol/disco#info"
#define NS_ITEMS "http://jabber.org/protocol/disco#items"
/* What service discovery asks of accounts, and the server does not know (7.2.4, 7.2.5). */
#define OTHER_INFO NS_DELEGATION ":bare:disco#info:*"
#define OTHER_ITEMS NS_DELEGATION ":bare:disco#items:*"
#define TIME_TO_ANSWER 60000           /* ms                                    */
#define TIME_FOR_NODE  65000

/* Names of messages to other nodes. */
#define ASK  "delegated"               /* a request, to the one that has the component */
#define ABLE "able"                    /* a component's features                */
#define INTERVIEW "interview"          /* of an entity that a user has chosen, at its home */

/* ---- what is delegated ------------------------------------------------------------- */

bool delegation_ok(const char *text)
{
	struct mk_str xmlns = take_word(&text);

	return xmlns.n != 0 && !mk_str_eqz(xmlns, NS_DELEGATION);
}

static bool is_special(struct mk_str xmlns)
{
	return mk_str_eqz(xmlns, OTHER_INFO) || mk_str_eqz(xmlns, OTHER_ITEMS);
}

/* Whether s is a discovery request to an account that the server can't answer, of the kind that xmlns
 * delegates. */
static bool is_other(struct mk_str xmlns, const struct mk_stanza *s, const struct mk_jid *to)
{
	const struct mk_elem *query = mk_elem_first(mk_stanza_elem(s));
	bool items = mk_str_eqz(xmlns, OTHER_ITEMS);
	const char *node = mk_elem_attr(query, "node");
	struct mk_inst *giver;

	if (mk_jid_local(to).n == 0 || !mk_elem_is(query, "query", items ? NS_ITEMS : NS_INFO))
		return false;
	if (node == NULL)
		return items;
	const struct mk_disco_svc *disco = service_at(mk_jid_domain(to), "disco", &giver);

	return disco == NULL || !disco->knows(giver, to, node, items, mk_stanza_from(s));
}

static bool is_delegated(const char *text, const struct mk_stanza *s, const struct mk_jid *to)
{
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(s));
	struct mk_str xmlns = take_word(&text), name;

	if (is_special(xmlns))
		return is_other(xmlns, s, to);
	if (!mk_str_eqz(xmlns, mk_elem_xmlns(payload)))
		return false;
	while ((name = take_word(&text)).n != 0)
		if (mk_elem_attr(payload, mk_arena_strndup(mk_turn_arena(), name.p, name.n)) == NULL)
			return false;
	return true;
}

/* ---- requests ---------------------------------------------------------------------- */

struct work {
	struct mk_stanza *request;
	struct mk_jid *component, *host;
	struct mk_cluster_question *question;  /* of the node that has the request; NULL: this one */
};

static void work_free(struct work *w)
{
	mk_stanza_unref(&w->request);
	mk_jid_unref(&w->component);
	mk_jid_unref(&w->host);
	mk_free(w);
}

static void refuse(struct mk_stanza *s)
{
	mk_send_error(s, mk_stanza_to(s), MK_ERR_SERVICE_UNAVAILABLE, NULL);
}

static void give_up(void *data)
{
	struct work *w = data;

	if (w->question != NULL)
		mk_cluster_answer(&w->question, -MK_ENOENT, MK_STR_NONE);
	else
		refuse(w->request);
	work_free(w);
}

/* Passes on the answer iq, which is_answer has accepted. */
static void give(struct work *w, const struct mk_elem *iq)
{
	struct mk_stanza *told;

	if (w->question != NULL) {
		mk_cluster_answer(&w->question, 0, mk_elem_write(mk_turn_arena(), iq));
		work_free(w);
		return;
	}
	told = mk_stanza_new(MK_IQ, mk_elem_attr(iq, "type"), mk_stanza_to(w->request),
		mk_stanza_from(w->request));
	mk_stanza_set_id(told, mk_stanza_id(w->request));
	for (const struct mk_elem *e = mk_elem_first(iq); e != NULL; e = mk_elem_next(e))
		mk_elem_adopt(mk_stanza_root(told), mk_elem_copy(mk_stanza_arena(told), e));
	mk_send(&told);
	work_free(w);
}

static bool is_address(const char *text, const struct mk_jid *j)
{
	struct mk_jid *told;
	bool is;

	if (text == NULL || mk_jid_parsez(text, &told) < 0)
		return false;
	is = mk_jid_eq(told, j);
	mk_jid_unref(&told);
	return is;
}

/* 4.3: whether iq is the answer to this request. Some components omit 'from'. */
static bool is_answer(const struct mk_elem *iq, const struct mk_stanza *request)
{
	const char *type = mk_elem_attr(iq, "type"), *from = mk_elem_attr(iq, "from");
	const struct mk_jid *to = mk_stanza_to(request);

	return (mk_streq(type, "result") || mk_streq(type, "error")) &&
	       mk_streq(mk_elem_attr(iq, "id"), mk_stanza_id(request)) &&
	       is_address(mk_elem_attr(iq, "to"), mk_stanza_from(request)) &&
	       (from == NULL || to == NULL || is_address(from, to));
}

static void on_answer(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	const struct mk_elem *iq = answer != NULL && mk_stanza_type(answer) == MK_TYPE_RESULT
		? mk_elem_child(mk_stanza_elem(answer), "delegation", NS_DELEGATION) : NULL;
	struct work *w = data;

	if (iq != NULL && (iq = mk_elem_child(iq, "forwarded", NS_FORWARD)) != NULL)
		iq = mk_elem_child(iq, "iq", "jabber:client");
	if (iq == NULL || !is_answer(iq, w->request)) {
		if (answer != NULL && mk_stanza_type(answer) == MK_TYPE_RESULT)
			mk_log(i, MK_WARN, "a component's answer to a delegated request is invalid",
				"host=%s", mk_jid_full(w->component));
		give_up(w);
		return;
	}
	give(w, iq);
}

/* The copy of the request that is forwarded to the component. */
static struct mk_elem *request_of(struct mk_arena *a, const struct mk_stanza *s)
{
	struct mk_elem *iq = mk_elem_copy(a, mk_stanza_elem(s));

	mk_elem_set(iq, "from", mk_jid_full(mk_stanza_from(s)));
	return iq;
}

static void ask_component(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct work *w = data;
	struct mk_stanza *s = mk_stanza_new(MK_IQ, "set", w->host, w->component);
	struct mk_elem *at = mk_elem_add(mk_elem_add(mk_stanza_root(s), "delegation", NS_DELEGATION),
		"forwarded", NS_FORWARD);

	mk_elem_adopt(at, request_of(mk_stanza_arena(s), w->request));
	mk_iq_ask(i, &s, TIME_TO_ANSWER, on_answer, w);
}

static void node_answered(struct mk_inst *, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct mk_elem *iq;

	if (reply == NULL || n == 0 || reply->err != 0 ||
	    mk_elem_read(mk_turn_arena(), reply->bytes, &iq) < 0)
		give_up(data);
	else
		give(data, iq);
}

/* Another node has a request. */
static void on_ask(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_elem *iq;
	struct work *w;

	if (q == NULL)
		return;
	w = mk_alloc(sizeof *w);
	if (m->about == NULL || mk_elem_read(mk_turn_arena(), m->bytes, &iq) < 0 ||
	    mk_stanza_from_elem(iq, &w->request) < 0 || mk_stanza_from(w->request) == NULL) {
		mk_cluster_answer(&q, -MK_ENOENT, MK_STR_NONE);
		work_free(w);
		return;
	}
	w->host = mk_jid_to_domain(mk_stanza_to(w->request) != NULL ? mk_stanza_to(w->request)
		: mk_stanza_from(w->request));
	w->component = mk_jid_ref(m->about);
	w->question = q;
	ask_component(i, e, m->about, w);
}

/* by_user: it need not be a component of this server. */
static void forward(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	const struct mk_jid *component, bool by_user)
{
	struct work *w = mk_alloc(sizeof *w);
	int node = by_user || mk_claim_is_here(component) ? mk_cluster_home(component) : MK_CLUSTER_NONE;

	w->request = mk_stanza_ref(s);
	w->component = mk_jid_ref(component);
	w->host = mk_jid_to_domain(to);
	if (mk_claim_is_of(i, component) || (by_user && node == MK_CLUSTER_HERE))
		mk_entity_post(i, component, ask_component, w, give_up);
	else if (node >= 0)
		mk_cluster_ask(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = ASK, .node = node, .about = component,
			.bytes = mk_elem_write(mk_turn_arena(), request_of(mk_turn_arena(), s)) },
			TIME_FOR_NODE, node_answered, w);
	else                           /* it is not connected                   */
		give_up(w);
}

/* 4.3.1: what the component itself asks is the server's to answer, also for a user (XEP-0356). A
 * client's address has a resource. */
static bool is_its_own(const struct mk_jid *from, const struct mk_jid *component)
{
	return mk_str_eq(mk_jid_domain(from), mk_jid_domain(component)) ||
	       (mk_jid_is_bare(from) && mk_jid_local(from).n != 0 && mk_domain_type(from) != NULL);
}

static bool users_may(const struct settings *c, const char *xmlns)
{
	uint32_t k = 0;

	while (k < c->users_delegate.n && strcmp(c->users_delegate.v[k], xmlns) != 0)
		k++;
	return k < c->users_delegate.n;
}

/* Diverts a user's requests to the server, and anybody's to that account, if the user has delegated
 * them (5.2). */
static bool divert_for_user(struct mk_inst *i, struct mk_stanza *s, const struct mk_jid *to)
{
	const struct mk_jid *from = mk_stanza_from(s), *user = mk_jid_local(to).n != 0 ? to : from;
	const char *xmlns = mk_elem_xmlns(mk_elem_first(mk_stanza_elem(s)));
	struct mk_jid *entity;
	bool takes;

	if (!users_may(mk_inst_conf(i), xmlns) || !mk_str_eq(mk_jid_domain(user), mk_jid_domain(to)) ||
	    (entity = grants_find(user, xmlns)) == NULL)
		return false;
	takes = !mk_jid_eq(from, entity);
	if (takes)
		forward(i, s, to, entity, true);
	mk_jid_unref(&entity);
	return takes;
}

static bool divert(struct mk_inst *i, struct mk_stanza *s, const struct mk_jid *to)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->components.n; k++) {
		const struct host_settings *h = c->components.v[k].values;
		struct mk_jid *component;
		bool takes;
		uint32_t x = 0;
		while (x < h->delegate.n && !is_delegated(h->delegate.v[x], s, to))
			x++;
		if (x == h->delegate.n ||
		    (component = settings_address(c->components.v[k].name, h, to)) == NULL)
			continue;
		takes = !is_its_own(mk_stanza_from(s), component);
		if (takes)
			forward(i, s, to, component, false);
		mk_jid_unref(&component);
		return takes;
	}
	return c->users_delegate.n != 0 && divert_for_user(i, s, to);
}

/* ---- service discovery (7.2) ------------------------------------------------------- */

/* A component's features for one namespace. They are kept while it is disconnected, so that the
 * server's features don't change. */
struct ability {
	struct ability *next;
	char *address, *node;          /* host_settings.address; "...:2::NAMESPACE", "...:bare:..." */
	char *xml;                     /* the <query/>                          */
};
static struct ability *abilities;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Under the lock. */
static struct ability *find_ability(const char *address, const char *node)
{
	struct ability *a = abilities;

	while (a != NULL && (strcmp(a->address, address) != 0 || strcmp(a->node, node) != 0))
		a = a->next;
	return a;
}

struct interview { struct mk_jid *component, *host; char *address, *node; };

static void interview_free(void *data)
{
	struct interview *v = data;

	mk_jid_unref(&v->component);
	mk_jid_unref(&v->host);
	mk_free(v->address);
	mk_free(v->node);
	mk_free(v);
}

static void tell_ability(struct mk_inst *i, int node, const char *address, const char *about, const char *xml)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = ABLE, .node = node,
		.bytes = mk_strz(mk_arena_printf(mk_turn_arena(), "%s\n%s\n%s", address, about, xml)) });
}

static void keep_ability(const char *address, const char *node, const char *xml)
{
	struct ability *a;

	pthread_mutex_lock(&lock);
	a = find_ability(address, node);
	if (a == NULL) {
		a = mk_alloc(sizeof *a);
		*a = (struct ability){ abilities, mk_strdup(address), mk_strdup(node), NULL };
		abilities = a;
	}
	mk_free(a->xml);
	a->xml = mk_strdup(xml);
	pthread_mutex_unlock(&lock);
}

static void on_able(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	char *rest = mk_arena_strndup(mk_turn_arena(), m->bytes.p, m->bytes.n);
	const char *address = cut_line(&rest), *node = address != NULL ? cut_line(&rest) : NULL;

	if (node != NULL && m->node != MK_CLUSTER_HERE)
		keep_ability(address, node, rest);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (mk_worker_here() != 0 || (what != MK_CLUSTER_UP && what != MK_CLUSTER_MISSED))
		return;
	pthread_mutex_lock(&lock);
	for (const struct ability *a = abilities; a != NULL; a = a->next)
		tell_ability(i, node, a->address, a->node, a->xml);
	pthread_mutex_unlock(&lock);
}

static void on_abilities(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	const struct mk_elem *query = answer != NULL && mk_stanza_type(answer) == MK_TYPE_RESULT
		? mk_elem_child(mk_stanza_elem(answer), "query", NS_INFO) : NULL;
	struct interview *v = data;

	if (query != NULL) {
		struct mk_str s = mk_elem_write(mk_turn_arena(), query);
		const char *xml = mk_arena_strndup(mk_turn_arena(), s.p, s.n);

		keep_ability(v->address, v->node, xml);
		tell_ability(i, MK_CLUSTER_ALL, v->address, v->node, xml);
	}
	interview_free(v);
}

static void ask_abilities(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct interview *v = data;
	struct mk_stanza *s = mk_stanza_new(MK_IQ, "get", v->host, v->component);

	mk_elem_set(mk_elem_add(mk_stanza_root(s), "query", NS_INFO), "node", v->node);
	mk_iq_ask(i, &s, TIME_TO_ANSWER, on_abilities, v);
}

static char *node_of(struct mk_str xmlns, bool is_bare)
{
	return mk_arena_printf(mk_turn_arena(), NS_DELEGATION "%s%.*s", is_bare ? ":bare:" : "::",
		(int)xmlns.n, xmlns.p);
}

void delegation_interview(struct mk_inst *i, const struct mk_jid *user, const char *entity,
	const char *namespaces)
{
	struct mk_str domain = mk_jid_domain(user);
	size_t n = domain.n + 1 + strlen(namespaces);
	char *text = mk_alloc(n + 1);
	struct mk_jid *about;

	memcpy(text, domain.p, domain.n);
	text[domain.n] = '\n';
	memcpy(text + domain.n + 1, namespaces, n - domain.n);
	if (mk_jid_parsez(entity, &about) == 0) {
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = INTERVIEW, .node = MK_CLUSTER_HOME, .about = about,
			.bytes = { text, n } });
		mk_jid_unref(&about);
	}
	mk_free(text);
}

static void on_interview(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	char *text = mk_arena_strndup(mk_turn_arena(), m->bytes.p, m->bytes.n);
	const char *host = cut_line(&text), *rest = text;
	struct mk_str xmlns;

	while (host != NULL && (xmlns = take_word(&rest)).n != 0) {
		struct interview *v = mk_alloc(sizeof *v);
		*v = (struct interview){ mk_jid_ref(m->about), NULL, mk_strdup(mk_jid_full(m->about)),
			mk_strdup(node_of(xmlns, true)) };
		if (mk_jid_parsez(host, &v->host) == 0)
			ask_abilities(i, e, m->about, v);
		else
			interview_free(v);
	}
}

const char *delegation_text(const struct host_settings *s)
{
	const char *text = "";

	for (uint32_t k = 0; k < s->delegate.n; k++)
		text = mk_arena_printf(mk_turn_arena(), "%s%s\n", text, s->delegate.v[k]);
	return text;
}

void delegation_begin(struct conn *c, const struct mk_jid *host, const struct host_settings *s)
{
	struct mk_elem *delegation, *delegated;
	struct mk_jid *above = NULL;
	struct mk_stanza *m;
	struct mk_str name;

	if (mk_jid_parse(mk_claim_domain(host), &above) < 0)
		return;
	m = mk_stanza_new(MK_MESSAGE, NULL, above, host);
	delegation = mk_elem_add(mk_stanza_root(m), "delegation", NS_DELEGATION);
	for (uint32_t k = 0; k < s->delegate.n; k++) {
		const char *rest = s->delegate.v[k];
		struct mk_str xmlns = take_word(&rest);
		delegated = mk_elem_add(delegation, "delegated", NULL);
		mk_elem_set_str(delegated, "namespace", xmlns);
		while ((name = take_word(&rest)).n != 0)
			mk_elem_set_str(mk_elem_add(delegated, "attribute", NULL), "name", name);
	}
	conn_tell(c, &m);
	for (uint32_t k = 0; k < s->delegate.n; k++) {
		const char *rest = s->delegate.v[k];
		struct mk_str xmlns = take_word(&rest);
		for (int is_bare = 0; is_bare < 2 && !is_special(xmlns); is_bare++) {
			struct interview *v = mk_alloc(sizeof *v);
			*v = (struct interview){ mk_jid_ref(host), mk_jid_ref(above),
				mk_strdup(s->address), mk_strdup(node_of(xmlns, is_bare)) };
			mk_entity_post(c->inst, host, ask_abilities, v, interview_free);
		}
	}
	mk_jid_unref(&above);
}

/* "urn:x" has "urn:x" and "urn:x#more". */
static bool is_of(struct mk_str xmlns, const char *text)
{
	return text != NULL && strncmp(text, xmlns.p, xmlns.n) == 0 &&
	       (text[xmlns.n] == '\0' || text[xmlns.n] == '#');
}

/* Removes the server's own features and forms in a delegated namespace. */
static void remove_own(struct mk_elem *query, struct mk_str xmlns)
{
	for (struct mk_elem *e = mk_elem_first(query), *next; e != NULL; e = next) {
		const char *form = mk_elem_is(e, "x", MK_NS_FORM)
			? mk_arena_strndup(mk_turn_arena(), mk_form_value(e, "FORM_TYPE", 0).p,
				mk_form_value(e, "FORM_TYPE", 0).n) : NULL;
		next = mk_elem_next(e);
		if (is_of(xmlns, form) ||
		    (mk_elem_is(e, "feature", NULL) && is_of(xmlns, mk_elem_attr(e, "var"))))
			mk_elem_remove(query, e);
	}
}

static bool has(const struct mk_elem *query, const struct mk_elem *wanted)
{
	const struct mk_elem *e = mk_elem_first(query);

	while (e != NULL && !(strcmp(mk_elem_name(e), mk_elem_name(wanted)) == 0 &&
	                      mk_streq(mk_elem_attr(e, "var"), mk_elem_attr(wanted, "var")) &&
	                      mk_streq(mk_elem_attr(e, "category"), mk_elem_attr(wanted, "category")) &&
	                      mk_streq(mk_elem_attr(e, "type"), mk_elem_attr(wanted, "type"))))
		e = mk_elem_next(e);
	return e != NULL;
}

/* Returns false if the component has not reported its features yet. */
static bool add_abilities(struct mk_elem *query, const char *address, const char *node)
{
	const struct ability *a;
	struct mk_elem *theirs = NULL;

	pthread_mutex_lock(&lock);
	a = find_ability(address, node);
	if (a != NULL && mk_elem_read(mk_turn_arena(), mk_strz(a->xml), &theirs) < 0)
		theirs = NULL;
	pthread_mutex_unlock(&lock);
	for (const struct mk_elem *e = theirs != NULL ? mk_elem_first(theirs) : NULL; e != NULL;
	     e = mk_elem_next(e))
		if (mk_elem_is(e, "x", MK_NS_FORM) || !has(query, e))
			mk_elem_add_copy(query, e);
	return a != NULL;
}

struct nesting { struct mk_inst *inst; const struct mk_jid *user; struct mk_elem *query; };

static void nest_entity(void *arg, const char *entity, const char *namespaces)
{
	struct nesting *x = arg;
	struct mk_str xmlns;

	while ((xmlns = take_word(&namespaces)).n != 0) {
		const char *one = mk_arena_strndup(mk_turn_arena(), xmlns.p, xmlns.n);
		if (!users_may(mk_inst_conf(x->inst), one))
			continue;
		remove_own(x->query, xmlns);
		if (!add_abilities(x->query, entity, node_of(xmlns, true)))
			delegation_interview(x->inst, x->user, entity, one);
	}
}

static void nest(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->components.n && node == NULL; k++) {
		const struct host_settings *h = c->components.v[k].values;
		const char *name = c->components.v[k].name;
		struct mk_jid *component = h->delegate.n > 0 ? settings_address(name, h, about) : NULL;
		if (component == NULL)
			continue;
		for (uint32_t x = 0; x < h->delegate.n; x++) {
			const char *rest = h->delegate.v[x];
			struct mk_str xmlns = take_word(&rest);
			remove_own(query, xmlns);
			add_abilities(query, settings_label(name) != 0 ? name : mk_jid_full(component),
				node_of(xmlns, mk_jid_local(about).n != 0));
		}
		mk_jid_unref(&component);
	}
	if (node == NULL && mk_jid_local(about).n != 0)
		grants_each(about, nest_entity, &(struct nesting){ i, about, query });
}

/* ---- the plugin -------------------------------------------------------------------- */

int delegation_start(struct mk_inst *i)
{
	int r = mk_iq_divert(i, divert);

	if (r == 0)
		r = mk_cluster_handle(i, ASK, 1, on_ask);
	if (r == 0)
		r = mk_cluster_handle(i, ABLE, 1, on_able);
	if (r == 0)
		r = mk_cluster_handle(i, INTERVIEW, 1, on_interview);
	if (r == 0)
		r = mk_cluster_watch(i, on_node);
	if (r == 0)
		r = mk_disco_feature(i, MK_DISCO_HOST, NS_DELEGATION);
	return r < 0 ? r : mk_disco_extend(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, false, nest);
}

void delegation_stop(struct mk_inst *)
{
	struct ability *a;

	while ((a = abilities) != NULL) {
		abilities = a->next;
		mk_free(a->address);
		mk_free(a->node);
		mk_free(a->xml);
		mk_free(a);
	}
}
