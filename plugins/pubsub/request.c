/*
 * pubsub/request.c - requests to a service, or to an account (XEP-0060, XEP-0163)
 *
 * Each runs in a job. One that changes something holds the account, or the service's node; one that
 * reads holds nobody.
 */
#include "pubsub.h"

#include <meerkat/activity.h>
#include <meerkat/error.h>
#include <meerkat/retention.h>
#include <meerkat/svc/roster.h>

#include "push.h"

/* In one answer. With its envelope it stays below the 512 KB that other servers take. */
enum { MOST_ITEMS = 1000, MOST_BYTES = 504 * 1024 };

/* About what it takes in an answer. */
static size_t item_bytes(const struct item *item)
{
	return item->payload.n + strlen(item->id) + (item->publisher != NULL ? strlen(item->publisher) : 0) +
	       sizeof "<item id='' publisher=''></item>";
}

/* ---- nodes ------------------------------------------------------------------------------- */

const struct mk_elem *request_options(const struct call *c, const struct mk_elem *e)
{
	/* One with a form is never skipped: it may be meant to restrict access. */
	do
		e = mk_elem_next(e);
	while (e != NULL && mk_form_find(e, NULL) == NULL && mk_elem_attr(e, "node") == NULL &&
	       !mk_elem_is(e, "options", NS_PUBSUB) && !mk_workaround(c->inst, &wa_errors));
	return e;
}

/* The form of this type in e. is_needed: there must be one. */
static int form_in(struct call *c, const struct mk_elem *e, const char *type, bool is_needed,
	const struct mk_elem **out)
{
	const struct mk_elem *x = e != NULL ? mk_form_find(e, NULL) : NULL;

	if (x == NULL ? is_needed : !mk_form_is(x, type) &&
	    (mk_form_field(x, "FORM_TYPE") != NULL || mk_workaround(c->inst, &wa_errors)))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	if (x != NULL && mk_workaround(c->inst, &wa_errors) && !mk_streq(mk_elem_attr(x, "type"), "submit"))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	*out = x;
	return 0;
}

static int create(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	const char *name = mk_elem_attr(e, "node");
	const struct mk_elem *configure = request_options(c, e);
	struct wish w = { .is_push = push_is_wanted(c, e) };
	char token[40];
	int err;

	if (configure != NULL && (!mk_elem_is(configure, "configure", NS_PUBSUB) ||
	    mk_elem_attr(configure, "node") != NULL))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	if (name == NULL && c->at.is_account && mk_workaround(c->inst, &wa_errors))
		return refuse(c, MK_ERR_NOT_ACCEPTABLE, "nodeid-required", NULL);
	err = form_in(c, configure, FORM_CONFIG, false, &w.form);
	mk_token(token, sizeof token, 16);
	if (name == NULL || *name == '\0')
		name = token;              /* an instant node                       */
	if (err == 0)
		err = node_create(c, name, &w);
	if (err == 0)
		mk_elem_set(mk_elem_add(answer, "create", NULL), "node", name);
	return err;
}

static void offer_groups_of(const struct mk_roster_item *item, void *field)
{
	for (uint32_t k = 0; k < item->groups_n; k++) {
		const struct mk_elem *e = mk_elem_first(field);

		while (e != NULL && !mk_str_eqz(mk_elem_child_text(e, "value", NULL), item->groups[k]))
			e = mk_elem_next(e);
		if (e == NULL)
			mk_form_add_option(field, NULL, item->groups[k]);
	}
}

/* The roster groups of the user who asks become the options of pubsub#roster_groups_allowed. */
static int offer_groups(struct call *c, struct mk_elem *x)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(c->inst, "roster", 1, &ri);
	struct mk_jid *user;
	int err;

	if (r == NULL || mk_jid_local(c->by).n == 0 ||
	    !mk_streq(mk_domain_type(c->by), mk_inst_type(c->inst)))
		return 0;
	user = mk_jid_to_bare(c->by);
	err = r->items(ri, c->st, user, MK_ROSTER_LISTED, offer_groups_of,
		mk_form_field(x, "pubsub#roster_groups_allowed"));
	mk_jid_unref(&user);
	return err < 0 ? err : 0;
}

/* Leaves the fields that MongooseIM has for a leaf of the service. The others can still be submitted. */
static void trim_form(struct call *c, struct mk_elem *x, const struct config *config)
{
	static const char *const names[] = { "title", "deliver_notifications", "deliver_payloads",
		"notify_config", "notify_delete", "notify_retract", "persist_items", "max_items", "subscribe",
		"access_model", "roster_groups_allowed", "publish_model", "purge_offline", "max_payload_size",
		"send_last_published_item", "presence_based_delivery", "notification_type", "type",
		"collection" };
	const struct texts kept = { names, sizeof names / sizeof *names };

	if (!mk_workaround(c->inst, &wa_forms) || c->at.is_account || config->node_type != TYPE_LEAF)
		return;
	for (struct mk_elem *f = mk_elem_first(x), *next; f != NULL; f = next) {
		const char *var = mk_elem_attr(f, "var"), *name = var != NULL ? strchr(var, '#') : NULL;

		next = mk_elem_next(f);
		if (name != NULL && !texts_have(&kept, name + 1))
			mk_elem_remove(x, f);
		else if (mk_streq(mk_elem_attr(f, "type"), "text-single") && mk_elem_first(f) == NULL)
			mk_elem_add(f, "value", NULL);
	}
}

static int configure_get(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct mk_elem *configure, *x;
	struct node n;
	int err = node_own(c, mk_elem_attr(e, "node"), &n);

	if (err < 0)
		return err;
	configure = mk_elem_add(answer, "configure", NULL);
	mk_elem_set(configure, "node", n.name);
	x = mk_form_add(configure, "form", FORM_CONFIG);
	config_fields(x, &n.config, true);
	trim_form(c, x, &n.config);
	err = offer_groups(c, x);
	return err == 0 && n.config.node_type == TYPE_COLLECTION ? children_field(c, n.name, x) : err;
}

static int configure_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	const struct mk_elem *x = mk_elem_child(e, "x", MK_NS_FORM);
	const char *name = mk_elem_attr(e, "node");
	struct wish w = { 0 };
	struct node n;
	int err;

	if (x != NULL && mk_streq(mk_elem_attr(x, "type"), "cancel"))
		return node_own(c, name, &n);
	err = form_in(c, e, FORM_CONFIG, true, &w.form);
	return err == 0 ? node_configure(c, name, &w) : err;
}

static int default_get(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct mk_elem *x = mk_form_add(mk_elem_add(answer, "default", NULL), "form", FORM_CONFIG);
	struct config config;
	int err;

	config_of_new(c, &config);
	if (mk_streq(mk_elem_attr(e, "type"), "collection"))
		config.node_type = TYPE_COLLECTION;
	config_fields(x, &config, true);
	trim_form(c, x, &config);
	err = offer_groups(c, x);
	return err == 0 && config.node_type == TYPE_COLLECTION ? children_field(c, NULL, x) : err;
}

static int delete_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	const struct mk_elem *redirect = mk_elem_child(e, "redirect", NS_OWNER);

	return node_delete(c, mk_elem_attr(e, "node"),
		redirect != NULL ? mk_elem_attr(redirect, "uri") : NULL);
}

static int purge_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	return node_purge(c, mk_elem_attr(e, "node"));
}

/* ---- items ---------------------------------------------------------------------------------- */

static int publish_set(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	const struct mk_elem *item = mk_elem_first(e), *options = request_options(c, e);
	struct publication p = { .node = mk_elem_attr(e, "node"), .has_item = item != NULL,
		.publisher = mk_jid_full(c->by) };
	const char *id = NULL;
	int err = 0;

	if (item != NULL && (!mk_elem_is(item, "item", NS_PUBSUB) || mk_elem_next(item) != NULL))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	if (options != NULL && mk_elem_next(options) != NULL && mk_workaround(c->inst, &wa_errors))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	if (item != NULL) {
		p.id = mk_elem_attr_nonempty(item, "id");
		p.payload = mk_elem_first(item);
	}
	if (options != NULL)
		err = mk_elem_is(options, "publish-options", NS_PUBSUB)
			? form_in(c, options, FORM_PUBLISH, false, &p.preconditions)
			: refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	p.wish.form = p.preconditions;
	if (err == 0)
		err = push_prepare(c, &p);
	if (err == 0 && c->push == NULL)
		err = publish(c, &p, &id);
	if (err < 0)
		return err;
	answer = mk_elem_add(answer, "publish", NULL);
	mk_elem_set(answer, "node", p.node);
	if (id != NULL)
		mk_elem_set(mk_elem_add(answer, "item", NULL), "id", id);
	return 0;
}

static int retract_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	const struct mk_elem *item = mk_elem_child(e, "item", NS_PUBSUB);
	const char *notify = mk_elem_attr(e, "notify");
	bool tells = false;

	if (notify != NULL && mk_form_bool(mk_strz(notify), &tells) < 0)
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	if (item != NULL && (mk_elem_first(item) != NULL || mk_elem_next(item) != NULL) &&
	    mk_workaround(c->inst, &wa_errors))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	return retract(c, mk_elem_attr(e, "node"), item != NULL ? mk_elem_attr(item, "id") : NULL, tells);
}

/* Which items a request wants. */
struct wanted {
	const struct mk_elem *first;   /* by id: the first <item/>              */
	struct span span;
	bool is_paged;
	bool is_newest_first;          /* in the answer, as MongooseIM's service has it */
};

int place_of_id(struct call *c, const char *node, struct mk_str id, int64_t *seq_out)
{
	struct item item;
	int err = 0;

	if (id.n == 0)
		return 0;
	err = item_get(c, node, mk_arena_strndup(c->arena, id.p, id.n), &item);
	if (err == 0)
		*seq_out = item.seq;
	return err == -MK_ENOENT ? refuse(c, MK_ERR_ITEM_NOT_FOUND, NULL, NULL) : err;
}

static int read_wanted(struct call *c, const struct node *n, const struct mk_elem *e, struct wanted *w)
{
	struct mk_rsm rsm = { .size = sizeof rsm };
	const char *max = mk_elem_attr(e, "max_items");
	bool is_strict = mk_workaround(c->inst, &wa_errors);
	int64_t most = MOST_ITEMS;
	int err;

	*w = (struct wanted){ .first = mk_elem_child(e, "item", NS_PUBSUB) };
	if (w->first != NULL && mk_elem_attr(w->first, "id") == NULL && mk_elem_next(w->first) == NULL &&
	    !is_strict)
		w->first = NULL;
	if (max != NULL && (mk_parse_int(mk_strz(max), is_strict ? 1 : 0, INT64_MAX, &most) < 0 ||
	    (is_strict && w->first != NULL)))
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	err = mk_rsm_read(c->request, &rsm);
	if (err != 0)
		return refuse(c, (uint16_t)err, NULL, NULL);
	if (rsm.index > 0)
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, NULL, NULL);
	w->is_paged = rsm.is_given || most == 0;
	if (rsm.max >= 0 && rsm.max < most)
		most = rsm.max;
	w->is_newest_first = mk_workaround(c->inst, &wa_items) && !c->at.is_account && !rsm.is_given;
	w->span = (struct span){ .after = oldest_seq(n),
		.backward = max != NULL || rsm.backward || w->is_newest_first,
		.limit = most < MOST_ITEMS ? (uint32_t)most : MOST_ITEMS };
	err = place_of_id(c, n->name, rsm.after, &w->span.after);
	return err == 0 ? place_of_id(c, n->name, rsm.before, &w->span.before) : err;
}

/* In the order asked for; those that aren't there are left out. */
static int add_by_id(struct call *c, const struct node *n, const struct wanted *w, struct mk_elem *items)
{
	struct item item;
	size_t bytes = 0;
	int err = 0, count = 0;

	for (const struct mk_elem *e = w->first; e != NULL && err == 0; e = mk_elem_next(e)) {
		const char *id = mk_elem_attr(e, "id");
		if (id == NULL || ++count > MOST_ITEMS)
			return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
		err = item_get(c, n->name, id, &item);
		if (err == 0 && item.seq >= oldest_seq(n)) {
			/* An item that was left out would look as if it did not exist. */
			if (bytes != 0 && bytes + item_bytes(&item) > MOST_BYTES)
				return refuse(c, MK_ERR_RESOURCE_CONSTRAINT, NULL, NULL);
			bytes += item_bytes(&item);
			item_elem(c->answers, items, n, &item, true);
		}
		if (err == -MK_ENOENT)
			err = 0;
	}
	return err;
}

/* A page: as much as fits into an answer, in the order of publication. */
static int add_page(struct call *c, const struct node *n, const struct wanted *w, struct mk_elem *items,
	struct mk_elem *answer)
{
	struct item *v = NULL;
	uint32_t count = 0, fits = 0;
	size_t bytes = 0;
	bool more = false;
	struct span span = w->span;

	span.bytes = MOST_BYTES;
	int err = span.limit > 0 ? items_read(c, n->name, &span, &v, &count, &more) : 0;

	if (err < 0)
		return err;
	while (fits < count && (fits == 0 || bytes + item_bytes(&v[fits]) <= MOST_BYTES))
		bytes += item_bytes(&v[fits++]);
	for (uint32_t k = 0; k < fits; k++)
		item_elem(c->answers, items, n,
			&v[w->span.backward && !w->is_newest_first ? fits - 1 - k : k], true);
	if (w->is_paged || fits < count || more) {
		struct mk_str first = fits > 0 ? mk_strz(v[0].id) : MK_STR_NONE;
		struct mk_str last = fits > 0 ? mk_strz(v[fits - 1].id) : MK_STR_NONE;
		mk_rsm_write(answer, w->span.backward ? last : first, w->span.backward ? first : last,
			!w->span.backward && w->span.after == oldest_seq(n) && fits > 0 ? 0 : -1, n->items);
	}
	return 0;
}

/* 6.5.9.1: an address with several subscriptions has to name one. */
static int check_no_subid(struct call *c, const struct node *n)
{
	struct sub *subs = NULL;
	uint32_t count = 0;
	int err = c->at.is_account ? 0 : subs_of(c, n->name, mk_jid_bare(c->by), &subs, &count);

	for (uint32_t k = 1; err == 0 && k < count; k++)
		if (strcmp(subs[k].jid, subs[k - 1].jid) == 0 && sub_is_for(subs[k].jid, c->by))
			return refuse(c, MK_ERR_BAD_REQUEST, "subid-required", NULL);
	return err;
}

static int check_subid(struct call *c, const struct node *n, const char *subid)
{
	struct sub *subs;
	uint32_t count = 0;
	int err;

	if (subid == NULL)
		return check_no_subid(c, n);
	err = subs_of(c, n->name, mk_jid_bare(c->by), &subs, &count);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (strcmp(subs[k].subid, subid) == 0)
			return 0;
	return err == 0 && count > 0 ? refuse(c, MK_ERR_NOT_ACCEPTABLE, "invalid-subid", NULL) : err;
}

/*
 * Dino saves bookmarks only after it has read a list, and closes each group that the list lacks. An older or
 * imported account may have open groups that Dino could not save, so it must not get an empty list. A domain
 * keeps all for the week after an import.
 */
static bool needs_empty_bookmarks(struct call *c, const char *node)
{
	const int64_t week_ms = 7 * INT64_C(86400000);
	struct mk_account_activity a = { .size = sizeof a };
	struct mk_inst *giver;

	return mk_streq(node, "urn:xmpp:bookmarks:1") && c->at.is_account &&
	       mk_jid_bare_eq(c->by, c->at.jid) && mk_workaround(c->inst, &wa_first_bookmark) &&
	       mk_service_get(c->inst, "bookmarks", 1, &giver) != NULL &&
	       !mk_domain_keeps_all(mk_jid_domain(c->by)) &&
	       mk_account_activity(c->st, c->at.jid, &a) == 0 && a.created_ms > mk_wall_ms() - week_ms;
}

static int find_for_reading(struct call *c, const char *name, struct node *out)
{
	int err = node_find(c, name, out);

	if (err != REFUSED || !needs_empty_bookmarks(c, name))
		return err;
	/* This is refused if another request has just created it. */
	err = node_create(c, name, &(struct wish){ .is_placeholder = true });
	return err == 0 || err == REFUSED ? node_find(c, name, out) : err;
}

static int items_get(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct mk_elem *items;
	struct wanted wanted = { 0 };
	struct node n;
	int err = find_for_reading(c, mk_elem_attr(e, "node"), &n);

	if (err == 0)
		err = may_read(c, &n, c->by, BY_REQUEST);
	if (err == 0)
		err = check_subid(c, &n, mk_elem_attr(e, "subid"));
	if (err == 0 && n.config.node_type == TYPE_COLLECTION)
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "retrieve-items");
	if (err == 0 && !n.config.persists && !mk_workaround(c->inst, &wa_items))
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "persistent-items");
	if (err == 0)
		err = read_wanted(c, &n, e, &wanted);
	if (err < 0)
		return err;
	items = mk_elem_add(answer, "items", NULL);
	mk_elem_set(items, "node", n.name);
	return wanted.first != NULL ? add_by_id(c, &n, &wanted, items)
		: add_page(c, &n, &wanted, items, answer);
}

/* ---- all of them ----------------------------------------------------------------------------- */

static const struct { const char *xmlns, *name; bool is_set; request_fn *fn; } requests[] = {
	{ NS_PUBSUB, "publish", true, publish_set }, { NS_PUBSUB, "items", false, items_get },
	{ NS_PUBSUB, "retract", true, retract_set }, { NS_PUBSUB, "create", true, create },
	{ NS_PUBSUB, "subscribe", true, subscribe }, { NS_PUBSUB, "unsubscribe", true, unsubscribe },
	{ NS_PUBSUB, "options", false, options_get }, { NS_PUBSUB, "options", true, options_set },
	{ NS_PUBSUB, "default", false, options_default },
	{ NS_PUBSUB, "subscriptions", false, subscriptions_mine },
	{ NS_PUBSUB, "affiliations", false, affiliations_mine },
	{ NS_OWNER, "configure", false, configure_get }, { NS_OWNER, "configure", true, configure_set },
	{ NS_OWNER, "default", false, default_get }, { NS_OWNER, "delete", true, delete_set },
	{ NS_OWNER, "purge", true, purge_set }, { NS_OWNER, "collection", true, collection_set },
	{ NS_OWNER, "subscriptions", false, subscribers_get },
	{ NS_OWNER, "subscriptions", true, subscribers_set },
	{ NS_OWNER, "affiliations", false, affiliates_get },
	{ NS_OWNER, "affiliations", true, affiliates_set },
};

/* The type of an error where XEP-0060 differs from the default of its condition, or NULL. */
static const char *error_type(const struct call *c)
{
	if (c->refusal.error == MK_ERR_UNEXPECTED_REQUEST)     /* 6.2.3.2, 6.3.4.2 */
		return mk_elem_is(mk_elem_first(c->request), "options", NULL) ? "modify" : "cancel";
	return mk_streq(c->refusal.condition, "too-many-subscriptions") ? "wait" : NULL;       /* 6.1.3.9 */
}

static void answer_refused(struct mk_iq_req *r, const struct call *c)
{
	const struct refusal *why = &c->refusal;
	struct mk_elem *detail = NULL;

	if (c->error_payload != NULL) {
		mk_iq_error_with_payload(r, why->error, c->error_payload);
		return;
	}
	if (why->condition != NULL)
		detail = mk_elem_new(mk_iq_arena(r), why->condition, NS_ERRORS);
	if (why->feature != NULL)
		mk_elem_set(detail, "feature", why->feature);
	mk_iq_error_typed(r, why->error, error_type(c), detail, c->exceeded == NULL ? NULL
		: mk_quota_text(c->inst, c->exceeded, mk_arena_alloc(mk_iq_arena(r), MK_QUOTA_TEXT)));
}

static int run(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_elem *pubsub = mk_iq_payload(r), *e = mk_elem_first(pubsub);
	struct mk_elem *answer = mk_elem_new(mk_iq_arena(r), "pubsub", mk_elem_xmlns(pubsub));
	struct mk_jid *at = mk_jid_to_bare(mk_iq_to(r));
	int err = REFUSED;
	struct call c;

	/* Movim names the page first. */
	if (e != NULL && mk_elem_is(e, "set", MK_NS_RSM))
		e = mk_elem_next(e);
	if (!call_begin(&c, i, st, at, mk_iq_from(r)))
		refuse(&c, MK_ERR_SERVICE_UNAVAILABLE, NULL, NULL);
	else {
		c.request = pubsub;
		c.answers = mk_iq_arena(r);
		refuse(&c, e != NULL && !mk_workaround(c.inst, &wa_errors) ? MK_ERR_FEATURE_NOT_IMPLEMENTED
			: MK_ERR_BAD_REQUEST, NULL, NULL);
		for (size_t k = 0; e != NULL && k < sizeof requests / sizeof *requests; k++)
			if (requests[k].is_set == mk_iq_is_set(r) &&
			    mk_elem_is(e, requests[k].name, mk_elem_xmlns(pubsub)) &&
			    mk_streq(requests[k].xmlns, mk_elem_xmlns(pubsub))) {
				err = requests[k].fn(&c, e, answer);
				break;
			}
	}
	if (err == REFUSED) {
		mk_metric_add(i, REFUSALS, 1);
		answer_refused(r, &c);
	} else if (c.push != NULL) {
		*mk_iq_data(r) = c.push;
	} else if (err == 0) {
		mk_iq_result(r, mk_elem_first(answer) != NULL ? answer : NULL);
	}
	mk_jid_unref(&at);
	return err == REFUSED ? 0 : err;
}

static void has_run(struct mk_inst *, struct mk_iq_req *r, int err)
{
	if (err == 0 && *mk_iq_data(r) != NULL)
		push_send(r, *mk_iq_data(r));
}

static enum mk_verdict on_request(struct mk_inst *i, struct mk_iq_req *r)
{
	if (mk_elem_is(mk_iq_payload(r), "pubsub", NULL))
		return mk_iq_job_then(r, run, has_run);
	return mk_workaround(i, &wa_errors) ? MK_FAIL : MK_NEXT;
}

/* ---- answers of owners (8.6) ----------------------------------------------------------------- */

static enum mk_verdict approve(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const struct mk_elem *x = mk_form_find(mk_stanza_elem(ev->stanza), FORM_APPROVAL);
	struct mk_jid *at = mk_jid_to_bare(ev->to);
	struct call c;
	int err = call_begin(&c, i, st, at, ev->from) ? approval(&c, x) : 0;

	mk_jid_unref(&at);
	if (err == 0)
		return MK_DONE;
	ev->error = err == REFUSED ? c.refusal.error : MK_ERR_INTERNAL_SERVER_ERROR;
	return MK_FAIL;
}

enum mk_verdict approval_message(struct mk_inst *, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = mk_form_find(mk_stanza_elem(ev->stanza), FORM_APPROVAL);

	if (x == NULL || mk_stanza_type(ev->stanza) == MK_TYPE_ERROR)
		return MK_NEXT;
	/* Cancelled: the request goes on waiting. */
	return mk_streq(mk_elem_attr(x, "type"), "submit") ? mk_ev_job(ev, approve) : MK_DONE;
}

int requests_start(struct mk_inst *i)
{
	static const char *const xmlns[] = { NS_PUBSUB, NS_OWNER };
	static const uint32_t to[] = { MK_IQ_SERVICE, MK_IQ_ACCOUNT | MK_IQ_OTHERS };
	int err = 0;

	for (int k = 0; err == 0 && k < 8; k++) {
		const struct mk_iq iq = { .size = sizeof iq, .xmlns = xmlns[k & 1],
			.flags = to[k >> 1 & 1] | (k & 4 ? MK_IQ_SET : MK_IQ_GET | MK_IQ_UNORDERED),
			.fn = on_request };
		if ((iq.flags & MK_IQ_SERVICE) != 0 || pep_mode(i) != PEP_NO)
			err = mk_iq_handle(i, &iq);
	}
	return err;
}
