/*
 * muc/export.c - writes stored rooms in the form that portable.c reads
 *
 * It reads storage, so that an export opens no room.
 */
#include "export.h"

#include <meerkat/cursor.h>

#include "requests.h"

enum { PEOPLE = 1000 }; /* in one element */

static bool is_for_people(const struct mk_elem *e, void *)
{
	return !mk_elem_is(e, "value", NULL);
}

/* The affiliations and the password tell the same as these fields. */
static bool is_redundant(const struct mk_elem *e, void *)
{
	const char *var = mk_elem_attr(e, "var");

	return var == NULL || mk_streq(mk_elem_attr(e, "type"), "jid-multi") ||
		mk_streq(var, "muc#roomconfig_passwordprotectedroom") ||
		mk_streq(var, "allow_private_messages");
}

struct mk_elem *export_settings(struct mk_inst *i, struct mk_arena *a, const struct config *c)
{
	const struct config_limits limits = muc_limits(i);
	const struct form_jids none = { 0 };
	struct mk_elem *x = form_build(mk_elem_new(a, "query", NS_MUC_OWNER), "", c, &limits, &none, &none);

	mk_elem_remove_if(x, is_redundant, NULL);
	for (struct mk_elem *field = mk_elem_first(x); field != NULL; field = mk_elem_next(field)) {
		mk_elem_set(field, "label", NULL);
		mk_elem_remove_if(field, is_for_people, NULL);
	}
	return x;
}

static void put_settings(struct mk_inst *i, struct mk_arena *a, const struct loaded *l, struct mk_portable *p)
{
	struct mk_elem *x = export_settings(i, a, &l->conf);
	char key[2 * sizeof l->secret];

	mk_base64_encode(key, l->secret, sizeof l->secret);
	mk_elem_set(x, ATTR_OCCUPANT_KEY, key);
	mk_elem_set(x, ATTR_WAS_ANONYMOUS, l->conf.was_anonymous ? "true" : NULL);
	mk_portable_put(p, x);
}

static void put_people(struct mk_store *st, const struct loaded *l, uint32_t first, struct mk_portable *p)
{
	MK_SCRATCH(st);
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_ADMIN);

	for (uint32_t k = first; k < l->n && k < first + PEOPLE; k++) {
		const struct loaded_affil *f = &l->affils[k];
		struct mk_elem *item = mk_elem_add(query, "item", NULL);

		mk_elem_set(item, "jid", mk_jid_full(f->jid));
		mk_elem_set(item, "affiliation", affil_name((enum affil)f->affil));
		mk_elem_set(item, "nick", f->nick);
		if (l->conf.password != NULL && f->password_id < l->conf.password_id)
			mk_elem_set(item, ATTR_LACKS_PASSWORD, "true");
		if (f->reason != NULL)
			mk_elem_add_text(item, "reason", NULL, mk_strz(f->reason));
	}
	mk_portable_put(p, query);
}

static void put_subject(struct mk_arena *a, const struct loaded *l, struct mk_portable *p)
{
	struct mk_elem *message = mk_elem_new(a, "message", "jabber:client");

	if (l->subject_nick != NULL)
		mk_elem_setf(message, "from", "%s/%s", mk_jid_full(l->jid), l->subject_nick);
	if (l->subject != NULL)
		mk_elem_add_text(message, "subject", NULL, mk_strz(l->subject));
	if (l->subject_id != NULL)
		mk_elem_set(mk_elem_add(message, "occupant-id", NS_OCCUPANT), "id", l->subject_id);
	if (l->subject_ms != 0)
		mk_delay_add(message, MK_STR_NONE, l->subject_ms);
	if (l->subject != NULL || mk_portable_is_compared(p))
		mk_portable_put(p, message);
}

static void put_xml(struct mk_arena *a, struct mk_str xml, struct mk_portable *p)
{
	struct mk_elem *e;

	if (xml.n != 0 && mk_elem_read(a, xml, &e) == 0)
		mk_portable_put(p, e);
}

int export_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	void *state;
	const int r = room_load(i, st, room, NULL, &state);
	const struct loaded *l = state;

	if (l == NULL)
		return r;
	put_settings(i, a, l, p);
	for (uint32_t first = 0; first < l->n; first += PEOPLE)
		put_people(st, l, first, p);
	put_subject(a, l, p);
	put_xml(a, mk_strz(l->vcard), p);
	put_xml(a, hats_write(a, l->hats), p);
	room_unload(state);
	return 0;
}

int export_addresses(struct mk_inst *i, struct mk_store *st, struct mk_str domain, mk_portable_address_fn *fn,
	void *arg)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	const int r = mk_claim_address(conf->host, domain, &service) == 0 ? fn(arg, mk_jid_bare(service)) : 0;

	mk_jid_unref(&service);
	return r < 0 ? r : store_each_room(st, domain, fn, arg);
}
