/*
 * mam/history_menu.c - "Delete history" and "Keep history for a shorter time" in clients' menus (XEP-0050)
 *
 * Both first ask which history is meant, and then for a confirmation or the number of days. They run the
 * commands of history_commands.c with the user's rights.
 */
#include "history.h"

#include <meerkat/svc/adhoc.h>

#define STAYS "Other people's archives, the copies in apps, uploaded files and the server's backups stay."

enum stage { CHOOSE, CONFIRM };

struct target {
	struct mk_str address, with;
	const char *description;
};

static bool may(struct mk_inst *i, const struct mk_jid *)
{
	return ((const struct mam_conf *)mk_inst_conf(i))->user_deletion;
}

static int choose(const struct mk_adhoc *h, struct mk_adhoc_call *c)
{
	struct mk_elem *x = h->form(c, "Which history?", NULL);
	struct mk_elem *scope = h->field(x, "scope", "list-single", "History", "conversation");

	mk_form_add_option(scope, "One conversation", "conversation");
	mk_form_add_option(scope, "All my conversations", "all");
	mk_form_add_option(scope, "A room that I own", "room");
	h->field(x, "address", "jid-single", "Address of the contact or room", NULL);
	h->go_on(c, MK_ADHOC_NEXT);
	return 0;
}

/* False after an error. An incomplete form must never stand for the whole archive. */
static bool read_target(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct target *out)
{
	const struct mk_str scope = h->value(c, "scope", 0), text = h->value(c, "address", 0);
	struct mk_arena *a = h->arena(c);
	struct mk_jid *j = NULL;
	const bool is_valid = text.n != 0 && mk_jid_parse(text, &j) == 0 && mk_jid_is_bare(j);

	*out = (struct target){ .address = mk_jid_bare(h->from(c)) };
	if (mk_str_eqz(scope, "all") && text.n == 0) {
		out->description = "all your conversations";
	} else if (mk_str_eqz(scope, "conversation") && is_valid) {
		out->with = mk_str_copy(a, mk_jid_bare(j));
		out->description = mk_arena_printf(a, "your conversation with %s", mk_jid_full(j));
	} else if (mk_str_eqz(scope, "room") && is_valid && mk_claim_domain(j).n != 0) {
		out->address = text;
		out->description = mk_arena_printf(a, "the room %s, for all its members", mk_jid_full(j));
	} else {
		h->fail(c, MK_ERR_BAD_REQUEST,
			"Enter the address of a contact or of a room here, or none for all conversations.");
	}
	mk_jid_unref(&j);
	return out->description != NULL;
}

static bool note_found(void *is_found, const struct entry *)
{
	*(bool *)is_found = true;
	return false;
}

/* For a mistyped address. It is no error, because messages may wait outside the archive, or come later. */
static const char *warning(struct mk_store *st, const struct mk_jid *user, const struct target *t)
{
	const struct box_range newest = { .after = INT64_MIN,
		.before = INT64_MAX,
		.limit = 1,
		.backward = true,
		.with = t->with };
	const struct owner o = owner_of_account(user);
	bool is_found = false;

	if (t->with.n == 0 || see_appended_to(st, o, &archive_box) != MK_STORE_OK ||
		box_each(st, o, &newest, note_found, &is_found) != MK_STORE_OK || is_found)
		return "";
	return "Check the address: your archive has no messages with it. ";
}

static struct mk_json *arguments(const struct target *t)
{
	struct mk_json *args = mk_json_object();

	mk_json_put(args, "address", mk_json_new_text(t->address));
	if (t->with.n != 0)
		mk_json_put(args, "with", mk_json_new_text(t->with));
	return args;
}

static int run_delete(struct mk_inst *, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	bool is_sure = false;
	struct target t;

	if (h->stage(c) == CHOOSE)
		return choose(h, c);
	if (!read_target(h, c, &t))
		return 0;
	if (h->stage(c) == CONFIRM) {
		const char *text = mk_arena_printf(h->arena(c), "%sThis deletes the history of %s. " STAYS,
			warning(st, h->from(c), &t), t.description);

		h->field(h->form(c, "Delete history", text), "confirm", "boolean", "Delete for good", "0");
		h->go_on(c, MK_ADHOC_COMPLETE);
	} else if (mk_form_bool(h->value(c, "confirm", 0), &is_sure) < 0 || !is_sure) {
		h->note(c, MK_ADHOC_WARN, "Nothing was deleted.");
	} else if (h->told(c, 0) == NULL) {
		return mk_adhoc_ask_as_user(h, c, "mam delete", arguments(&t));
	} else {
		const struct mk_json *row = mk_json_at(mk_json_get(h->told(c, 0), "rows"), 0);

		h->note(c, MK_ADHOC_INFO,
			mk_json_bool(mk_json_get(row, "finished"), false)
				? "The history is deleted."
				: "The deletion has begun, and finishes by itself.");
	}
	return 0;
}

static int ask_for_days(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st,
	const struct target *t)
{
	const struct mk_json *rows = mk_json_get(h->told(c, 0), "rows");
	struct mk_arena *a = h->arena(c);
	long long days = 0;

	if (rows == NULL)
		return mk_adhoc_ask_as_user(h, c, "mam retention",
			arguments(&(struct target){ .address = t->address }));
	for (size_t k = 0; k < mk_json_count(rows); k++)
		if (mk_str_eqz(t->with, mk_json_text(mk_json_get(mk_json_at(rows, k), "with"), "")))
			days = mk_json_int(mk_json_get(mk_json_at(rows, k), "days"), 0);
	const char *text = mk_arena_printf(a,
		"%sThis deletes older messages of %s, even unread ones, now and in future. " STAYS,
		warning(st, h->from(c), t), t->description);
	h->field(h->form(c, "Keep history for a shorter time", text), "days", "text-single",
		"Days (0 removes the setting)", mk_arena_printf(a, "%lld", days));
	h->go_on(c, MK_ADHOC_COMPLETE);
	return 0;
}

static int run_retention(struct mk_inst *, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	struct target t;
	int64_t days;

	if (h->stage(c) == CHOOSE)
		return choose(h, c);
	if (!read_target(h, c, &t))
		return 0;
	if (h->stage(c) == CONFIRM)
		return ask_for_days(h, c, st, &t);
	if (mk_parse_int(h->value(c, "days", 0), 0, INT32_MAX, &days) < 0)
		return h->fail(c, MK_ERR_BAD_REQUEST, "Enter a number of days.");
	if (h->told(c, 0) == NULL) {
		struct mk_json *args = arguments(&t);

		mk_json_put(args, "days", mk_json_new_int(days));
		return mk_adhoc_ask_as_user(h, c, "mam retention-set", args);
	}
	h->note(c, MK_ADHOC_INFO, "The setting is stored.");
	return 0;
}

int history_menu_start(struct mk_inst *i)
{
	enum { WHERE = MK_ADHOC_HOST | MK_ADHOC_ACCOUNT | MK_ADHOC_DELETES };
	static const struct mk_adhoc_command v[] = {
		{ WHERE, "urn:meerkat:history#delete", "Delete history", may, run_delete },
		{ WHERE, "urn:meerkat:history#retention", "Keep history for a shorter time", may,
			run_retention },
	};
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(v);

	return mk_service_offer(i, "adhoc-commands", 1, &commands);
}
