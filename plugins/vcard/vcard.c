/*
 * vcard - vCards (XEP-0054) with pictures that contacts learn of by presence (XEP-0153)
 *
 * Requests run at the home of the account they are about. An account without a vCard and a
 * nonexistent one give the same error.
 */
#include <meerkat/svc/self-service.h>

#include "vcard.h"

#include <meerkat/move.h>
#include <meerkat/reads.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/workaround.h>

static struct mk_workaround wa_answers = MK_WORKAROUND("vcard.answers", 0,
	"A missing vCard is `item-not-found`, the server always has one, setting another user's is "
	"`not-allowed`, and noncharacters are refused.");
static struct mk_workaround *const workarounds[] = { &wa_answers, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct vcard_conf, hashes, "yes",
		"Adds the hash of a user's picture to presence, and tells contacts when the picture changes "
		"(XEP-0153)."),
	MK_CONF_B(struct vcard_conf, empty_if_missing, "yes",
		"A user who has no vCard yet gets an empty one. Otherwise the answer is item-not-found."),
	MK_CONF_B(struct vcard_conf, name_change, "yes",
		"Lets users change their names. Otherwise their changes to a vCard keep its FN, N and "
		"NICKNAME, and their nickname in PEP is put back."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct vcard_conf, items);

static const struct mk_metric m_read = { sizeof m_read, MK_COUNTER, "read_total", "vCards that were read." };
static const struct mk_metric m_stored = { sizeof m_stored, MK_COUNTER, "stored_total",
	"vCards that were stored or removed." };
static const struct mk_metric m_told = { sizeof m_told, MK_COUNTER, "hashes_total",
	"Presences that got the hash of a picture." };
static const struct mk_metric *const metrics[] = { &m_read, &m_stored, &m_told, NULL };
static const struct mk_table *const tables[] = { &vcard_table, &vcard_person_table, NULL };

/* MongooseIM always has one. */
static struct mk_elem *server_vcard(struct mk_arena *a)
{
	struct mk_elem *vcard = mk_elem_new(a, "vCard", NS_VCARD);

	mk_elem_add_text(vcard, "FN", NULL, MK_STR("Meerkat"));
	mk_elem_add_text(vcard, "DESC", NULL, MK_STR("XMPP server"));
	return vcard;
}

struct view { struct mk_store *st; const struct mk_jid *user, *asker; struct mk_elem **vcard; int err; };

static bool extend_view(struct mk_inst *giver, const void *fns, void *arg)
{
	struct view *v = arg;

	v->err = ((const struct mk_vcard_view_svc *)fns)->extend(giver, v->st, v->user, v->asker, v->vcard);
	return v->err == 0;
}

static int get(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(mk_iq_to(r));
	bool is_own = mk_jid_bare_eq(mk_iq_from(r), user);
	struct mk_elem *vcard = NULL;
	int err = store_get(i, st, user, &vcard);

	if ((err == 0 || err == -MK_ENOENT) && !is_own && mk_jid_local(user).n != 0) {
		struct view v = { st, user, mk_iq_from(r), &vcard, 0 };

		mk_service_each(i, mk_jid_domain(user), "vcard-view", 1, extend_view, &v);
		err = v.err == 0 && vcard == NULL ? -MK_ENOENT : v.err;
	}
	mk_jid_unref(&user);
	if (err == 0) {
		mk_metric_add(i, READ, 1);
		mk_iq_result(r, mk_elem_copy(mk_iq_arena(r), vcard));
	} else if (err != -MK_ENOENT) {
		return err;
	} else if (is_own && ((const struct vcard_conf *)mk_inst_conf(i))->empty_if_missing) {
		mk_iq_result(r, mk_elem_new(mk_iq_arena(r), "vCard", NS_VCARD));
	} else if (!is_own && !mk_workaround(i, &wa_answers)) {
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);      /* 3.3       */
	} else if (mk_jid_local(mk_iq_to(r)).n == 0) {
		mk_iq_result(r, server_vcard(mk_iq_arena(r)));
	} else {
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
	}
	return 0;
}

static int set(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	int err = store_set_own(i, st, user, mk_iq_payload(r));

	mk_jid_unref(&user);
	if (err == 0)
		mk_iq_result(r, NULL);
	return err;
}

/* U+1FFFE, U+1FFFF and their like in the higher planes, which XML allows. */
static bool has_noncharacter(struct mk_str text)
{
	const unsigned char *p = (const unsigned char *)text.p;

	for (size_t k = 0; k + 3 < text.n; k++)
		if (p[k] >= 0xf0 && (p[k + 1] & 0x0f) == 0x0f && p[k + 2] == 0xbf && p[k + 3] >= 0xbe)
			return true;
	return false;
}

static enum mk_verdict on_set(struct mk_inst *i, struct mk_iq_req *r)
{
	bool emulates = mk_workaround(i, &wa_answers);

	if (!mk_jid_bare_eq(mk_iq_from(r), mk_iq_to(r)))
		mk_iq_error(r, emulates ? MK_ERR_NOT_ALLOWED : MK_ERR_FORBIDDEN, NULL);        /* 3.2 */
	else if (emulates && has_noncharacter(fields_join(mk_iq_arena(r), mk_iq_from(r), mk_iq_payload(r))))
		mk_iq_error(r, MK_ERR_BAD_REQUEST, "A field contains a code point that is no character.");
	else
		return mk_iq_job(r, set);
	return MK_DONE;
}

static const struct mk_iq of_host = { .size = sizeof of_host, .xmlns = NS_VCARD, .name = "vCard",
	.stored_fn = get, .flags = MK_IQ_GET | MK_IQ_HOST | MK_IQ_UNORDERED };
static const struct mk_iq iqs[] = {
	{ .size = sizeof(struct mk_iq), .xmlns = NS_VCARD, .name = "vCard", .stored_fn = get,
		.flags = MK_IQ_GET | MK_IQ_ACCOUNT | MK_IQ_OTHERS | MK_IQ_UNORDERED },
	{ .size = sizeof(struct mk_iq), .xmlns = NS_VCARD, .name = "vCard", .fn = on_set,
		.flags = MK_IQ_SET | MK_IQ_ACCOUNT | MK_IQ_OTHERS },
};

static int svc_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard)
{
	return store_set(i, st, user, vcard, true);
}
/* ---- to and from another server (XEP-0227 4.7) ------------------------------------------------ */

static int portable_write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	struct mk_elem *vcard;
	int r = store_get(i, st, user, &vcard);

	if (r == 0)
		mk_portable_put(p, vcard);
	return r == -MK_ENOENT ? 0 : r;
}

static int portable_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	int r = mk_elem_first(e) == NULL || mk_portable_is_trial(p) ? 0 : store_set(i, st, user, e, true);

	if (r == 0 && mk_elem_first(e) != NULL)
		mk_portable_took(p, 1);
	return r;
}

static int portable_remove(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *, struct mk_portable *p)
{
	mk_portable_took(p, 1);
	return mk_portable_is_trial(p) ? 0 : store_set(i, st, user, NULL, true);
}

static const struct mk_portable_takes takes[] = { { "vCard", NS_VCARD, 0 }, { 0 } };
static const struct mk_portable_svc portable = { .size = sizeof portable, .what = "vCards", .takes = takes,
	.write = portable_write, .read = portable_read, .remove = portable_remove,
	.tables = "vcard" };

static const struct mk_vcard_svc service = { sizeof service, store_get, svc_set, store_search,
	store_set_from };

static int start(struct mk_inst *i)
{
	static const struct mk_move_table own[] = { { sizeof *own, &vcard_table, "name", true, NULL },
		{ sizeof *own, &vcard_person_table, "name", true, NULL } };
	int r;

	if ((r = mk_move_table_add(&own[0])) < 0 || (r = mk_move_table_add(&own[1])) < 0 ||
	    (r = mk_iq_handle(i, &of_host)) < 0 ||
	    (r = mk_iq_handle(i, &iqs[0])) < 0 || (r = mk_iq_handle(i, &iqs[1])) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_REWRITE, MK_M_PRESENCE, photo_on_presence)) < 0 ||
	    (r = mk_read_at_login(&vcard_person_table)) < 0 || (r = photo_start(i)) < 0 ||
	    (r = mk_service_offer(i, "vcard", 1, &service)) < 0 ||
	    (r = mk_service_offer(i, MK_PROFILES, 1, &profiles_service)) < 0 ||
	    (r = mk_service_offer(i, "pubsub-watch", 1, &nickname_watch)) < 0 ||
	    (r = mk_service_offer(i, "portable", 1, &portable)) < 0)
		return r;
	return mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, NS_VCARD);
}

static const char *const needs[] = { "?svc:presence/1", NULL };
static const char *const gives[] = { "svc:vcard/1", MK_GIVES_ACCOUNT_FEATURE("profile"), NULL };

MK_PLUGIN(vcard, "vcard", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Keeps people's vCards, and tells contacts of new pictures (XEP-0054, XEP-0153).",
	.needs = needs, .gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.workarounds = workarounds,
	.commands = vcard_commands, .load = photo_load, .start = start)
