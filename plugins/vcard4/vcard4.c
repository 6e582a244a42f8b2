/*
 * vcard4 - the same vCard for clients that know vCard 4 (XEP-0292), and for those that know XEP-0054
 *
 * vCard 4 is an item of a node in PEP. What the user changes at one place is changed at the other, in the
 * same job. Other plugins' copies, and so our own, are left alone. Everybody can read the vCard of
 * XEP-0054, so it loses what the user withdraws from the vCard 4, or restricts.
 */
#include <meerkat/plugin.h>
#include <meerkat/svc/profiles.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/vcard.h>

#include "../lib/elements/vcard_names.h"
#include "convert.h"

#define NODE "urn:xmpp:vcard4"

enum { TO_4, TO_TEMP, FAILED };
static const struct mk_metric m_to_4 = { sizeof m_to_4, MK_COUNTER, "to_pep_total",
	"vCards that were converted to vCard 4." };
static const struct mk_metric m_to_temp = { sizeof m_to_temp, MK_COUNTER, "from_pep_total",
	"vCards that were converted from vCard 4." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"vCards that could not be stored at the other place." };
static const struct mk_metric *const metrics[] = { &m_to_4, &m_to_temp, &m_failed, NULL };

static void note(struct mk_inst *i, int err, unsigned what, const struct mk_jid *user)
{
	mk_metric_add(i, err < 0 ? FAILED : what, 1);
	if (err < 0)
		mk_log(i, MK_WARN, "a vCard could not be converted", "user=%s", mk_jid_full(user));
}

/* ---- from PEP ------------------------------------------------------------------------------------------ */

static bool wants(struct mk_inst *, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && mk_streq(node, NODE);
}

/* The domain is in nobody's roster: what it may read, everybody may. 0, -MK_EPERM, or another error. */
static int check_open(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user)
{
	struct mk_jid *domain = mk_jid_to_domain(user);
	int r = svc->may_read(pi, st, user, NODE, domain);

	mk_jid_unref(&domain);
	return r;
}

/* The user's vCard 4. Its payload is NULL if there is none. */
static int read_four(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user, struct mk_pubsub_item *out)
{
	int r = svc->get(pi, st, user, NODE, NULL, out);

	if (r < 0 || (out->payload != NULL && !mk_elem_is(out->payload, "vcard", NS_4)))
		out->payload = NULL;
	return r == -MK_ENOENT ? 0 : r;
}

static bool has_fixed_names(const struct mk_jid *user)
{
	const struct mk_profiles_giver g = mk_profiles_find(user);

	return g.svc != NULL && g.svc->has_fixed_names(g.inst);
}

/* Gives the vCard 4 the names of the older one, which may be NULL. */
static int restore_names(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user, const struct mk_elem *temp, struct mk_pubsub_item *four)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_pubsub_item item = { .size = sizeof item, .id = four->id,
		.payload = with_names_of(a, four->payload, temp != NULL ? convert_to_4(a, temp) : NULL) };

	if (item.payload == four->payload)
		return 0;
	four->payload = item.payload;
	return mk_pubsub_publish_copy(svc, pi, st, user, NODE, &item, NULL, 0);
}

static int store_temp(struct mk_inst *vi, const struct mk_vcard_svc *svc, struct mk_store *st,
	const struct mk_jid *user, const struct mk_elem *old, const struct mk_elem *temp)
{
	struct mk_arena *a = mk_store_arena(st);

	if (has_fixed_names(user))
		temp = with_names_of(a, temp, old);
	bool is_same = old != NULL ? mk_str_eq(mk_elem_write(a, old), mk_elem_write(a, temp))
		: mk_elem_first(temp) == NULL;

	return is_same ? 0 : svc->set(vi, st, user, temp);
}

/* Brings the public vCard in line with the vCard 4, whose item or access model has changed. */
static int follow_pep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool is_access)
{
	struct mk_inst *vi, *pi;
	const struct mk_vcard_svc *vcard = mk_service_get(i, "vcard", 1, &vi);
	const struct mk_pubsub_svc *pubsub = mk_service_get(i, "pubsub", 1, &pi);
	struct mk_pubsub_item four = { .size = sizeof four };
	struct mk_arena *a = mk_store_arena(st);
	struct mk_elem *old = NULL;
	int r = vcard != NULL && pubsub != NULL ? vcard->get(vi, st, user, &old) : -MK_ECLOSED;

	if (r < 0 && r != -MK_ENOENT)
		return r;
	r = read_four(pi, pubsub, st, user, &four);
	if (r == 0 && four.payload != NULL && has_fixed_names(user))
		r = restore_names(pi, pubsub, st, user, old, &four);
	if (r < 0 || (is_access && four.payload == NULL))
		return r;
	r = four.payload != NULL ? check_open(pi, pubsub, st, user) : 0;
	if (r == 0)
		return store_temp(vi, vcard, st, user, old, convert_to_temp(a, four.payload, old));
	if (r != -MK_EPERM || old == NULL)
		return r == -MK_EPERM ? 0 : r;
	/* What an older client has stored since the restriction stays public, until it is withdrawn. */
	return store_temp(vi, vcard, st, user, old, is_access ? convert_without_kinds(a, old, four.payload)
		: convert_intersect(a, old, four.payload));
}

static void pep_changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event what,
	const struct mk_jid *service, const char *, const struct mk_pubsub_item *item,
	const struct mk_jid *by)
{
	if (what != MK_PUBSUB_PUBLISHED ||
	    (!mk_jid_is_bare(by) && item->payload != NULL && mk_elem_is(item->payload, "vcard", NS_4)))
		note(i, follow_pep(i, st, service, false), TO_TEMP, service);
}
static const struct mk_pubsub_watch_svc pubsub_watch = { sizeof pubsub_watch, wants, pep_changed };

static void access_changed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node)
{
	if (wants(i, service, node))
		note(i, follow_pep(i, st, service, true), TO_TEMP, service);
}
static const struct mk_pubsub_access_watch_svc access_watch = { sizeof access_watch, access_changed };

/* Whoever may read a restricted vCard 4 gets its properties by XEP-0054, too. */
static int extend(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *asker, struct mk_elem **vcard)
{
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	struct mk_pubsub_item four = { .size = sizeof four };
	const struct mk_elem *both;
	int r = svc != NULL ? check_open(pi, svc, st, user) : 0;

	if (r == -MK_EPERM && (r = svc->may_read(pi, st, user, NODE, asker)) == 0)
		r = read_four(pi, svc, st, user, &four);
	if (four.payload == NULL)
		return r == -MK_EPERM || r == -MK_ENOENT ? 0 : r;
	both = *vcard != NULL ? convert_changes(mk_store_arena(st), four.payload, NULL, *vcard) : NULL;
	*vcard = convert_to_temp(mk_store_arena(st), both != NULL ? both : four.payload, *vcard);
	return 0;
}
static const struct mk_vcard_view_svc vcard_view = { sizeof vcard_view, extend };

/* ---- to PEP ---------------------------------------------------------------------- */

static int follow_vcard(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_vcard_change *c)
{
	static const struct mk_pubsub_option open[] = { { "access_model", "open" },
		{ "persist_items", "true" }, { "max_items", "1" } };
	struct mk_pubsub_item now = { .size = sizeof now }, item = { .size = sizeof item };
	const struct mk_elem *before = c->before;
	int r = read_four(pi, svc, st, c->user, &now);

	if (r < 0)
		return r;
	item.id = now.payload != NULL ? now.id : "current";
	item.payload = now.payload != NULL
		? convert_changes(mk_store_arena(st), now.payload, before, c->vcard)
		: convert_to_4(mk_store_arena(st), c->vcard);
	return item.payload != NULL ? mk_pubsub_publish_copy(svc, pi, st, c->user, NODE, &item, open, 3) : 0;
}

static void vcard_changed(struct mk_inst *i, struct mk_store *st, const struct mk_vcard_change *c)
{
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	int r;

	if (mk_vcard_change_is_copy(c) || svc == NULL)
		return;
	r = c->vcard != NULL ? follow_vcard(pi, svc, st, c) : svc->remove(pi, st, c->user, NODE);
	note(i, r == -MK_ENOENT ? 0 : r, TO_4, c->user);
}
static const struct mk_vcard_watch_svc vcard_watch = { sizeof vcard_watch, vcard_changed };

/* ---- life ------------------------------------------------------------------------ */

static int start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "pubsub-watch", 1, &pubsub_watch);

	if (r == 0)
		r = mk_service_offer(i, "pubsub-access-watch", 1, &access_watch);
	if (r == 0)
		r = mk_service_offer(i, "vcard-view", 1, &vcard_view);
	return r < 0 ? r : mk_service_offer(i, "vcard-watch", 1, &vcard_watch);
}

static const char *const needs[] = { "svc:vcard/1", "svc:pubsub/1", NULL };
static const char *const gives[] = { "svc:pubsub-watch/1", "svc:pubsub-access-watch/1",
	"svc:vcard-watch/1", "svc:vcard-view/1", NULL };

MK_PLUGIN(vcard4, "vcard4", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Converts vCards between XEP-0054 and vCard 4 (XEP-0292).", .needs = needs,
	.gives = gives, .metrics = metrics, .start = start)
