/*
 * admin/edit_admins.c - "edit-admin" of XEP-0133: the administrators that `admin grant` has stored
 *
 * Runs in jobs. Grants go before revocations, so that a mistyped address takes nobody's rights.
 */
#include "../lib/text/text.h"
#include "admin.h"

#define FIELD "adminjids"

enum { MAX_ADMINS = 1000 };

struct names { const char **v; uint32_t n; };

static bool has(const struct names *l, const char *name)
{
	return text_is_among(name, l->v, l->n);
}

static struct names stored_names(struct mk_arena *a, const struct mk_json *rows)
{
	struct names l = { mk_arena_alloc(a, (mk_json_count(rows) + 1) * sizeof *l.v), 0 };

	for (; l.n < mk_json_count(rows); l.n++)
		l.v[l.n] = mk_json_text(mk_json_get(mk_json_at(rows, l.n), "jid"), "");
	return l;
}

static bool read_names(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct names *l)
{
	struct mk_str value;
	struct mk_jid *j;

	l->v = mk_arena_alloc(h->arena(c), MAX_ADMINS * sizeof *l->v);
	for (uint32_t k = 0; (value = h->value(c, FIELD, k)).p != NULL; k++) {
		if (value.n == 0)
			continue;
		if (l->n == MAX_ADMINS || mk_jid_parse(value, &j) < 0)
			return false;
		if (!has(l, mk_jid_full(j)))
			l->v[l->n++] = mk_arena_strdup(h->arena(c), mk_jid_full(j));
		mk_jid_unref(&j);
	}
	return true;
}

static int ask_for_form(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct names *stored)
{
	struct mk_elem *field, *x = h->form(c, "Edit the administrators",
		"These accounts administer the whole server, beside those that the configuration names.");

	h->field(x, "FORM_TYPE", "hidden", NULL, NS_ADMIN);
	field = h->field(x, FIELD, "jid-multi", "Administrators", NULL);
	for (uint32_t k = 0; k < stored->n; k++)
		mk_form_add_value(field, mk_strz(stored->v[k]));
	h->go_on(c, MK_ADHOC_COMPLETE);
	return 0;
}

static int change(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *command, const char *name)
{
	struct mk_json *args = mk_json_object();

	mk_json_put(args, "jid", mk_json_new_text(mk_strz(name)));
	return h->ask(c, NULL, command, args);
}

/* Asks for the first change that has no answer yet. Answer 0 is the list. */
static int next_change(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct names *stored,
	const struct names *wanted)
{
	uint32_t n = 0;

	for (uint32_t k = 0; k < wanted->n; k++)
		if (!has(stored, wanted->v[k]) && h->told(c, ++n) == NULL)
			return change(h, c, "admin grant", wanted->v[k]);
	for (uint32_t k = 0; k < stored->n; k++)
		if (!has(wanted, stored->v[k]) && h->told(c, ++n) == NULL)
			return change(h, c, "admin revoke", stored->v[k]);
	return 0;
}

int run_edit_admin(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	struct names stored, wanted = { 0 };

	if (admin_lacks_code(i, h, c, st))
		return 0;
	if (h->told(c, 0) == NULL)
		return h->ask(c, NULL, "admin grants", mk_json_object());
	for (uint32_t n = 0; h->told(c, n) != NULL; n++)
		if (!mk_json_bool(mk_json_get(h->told(c, n), "ok"), false))
			return admin_failed(h, c, h->told(c, n));
	stored = stored_names(h->arena(c), mk_json_get(h->told(c, 0), "rows"));
	if (h->stage(c) == 0)
		return ask_for_form(h, c, &stored);
	if (!read_names(h, c, &wanted))
		return h->fail(c, MK_ERR_BAD_REQUEST,
			mk_arena_printf(h->arena(c), "Expected up to %d addresses.", MAX_ADMINS));
	return next_change(h, c, &stored, &wanted);
}
