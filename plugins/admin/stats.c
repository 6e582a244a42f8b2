/*
 * admin/stats.c - "user-stats" of XEP-0133, from the answers of two commands. Runs in jobs.
 */
#include "../lib/json-members/json_members.h"
#include "admin.h"

enum { USAGE, SESSIONS, COMMANDS };
static const char *const commands[COMMANDS] = { [USAGE] = "account usage", [SESSIONS] = "session info" };

static int ask_for_form(const struct mk_adhoc *h, struct mk_adhoc_call *c)
{
	struct mk_elem *x = h->form(c, "Show statistics of a user", NULL);

	h->field(x, "FORM_TYPE", "hidden", NULL, NS_ADMIN);
	mk_elem_add(h->field(x, "accountjid", "jid-single", "The address of the account", NULL), "required",
		NULL);
	h->go_on(c, MK_ADHOC_COMPLETE);
	return 0;
}

static void show_sessions(struct mk_elem *x, const struct mk_json *rows)
{
	struct mk_elem *addresses = mk_form_add_field(x, "ipaddresses", "text-multi", "IP addresses", NULL);
	struct mk_elem *resources = mk_form_add_field(x, "onlineresources", "text-multi", "Resources", NULL);

	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const char *address = json_text_at(mk_json_at(rows, k), "address");
		const char *slash = strchr(json_text_at(mk_json_at(rows, k), "jid"), '/');

		if (*address != '\0')
			mk_form_add_value(addresses, mk_strz(address));
		if (slash != NULL)
			mk_form_add_value(resources, mk_strz(slash + 1));
	}
}

static void show_roster_size(struct mk_arena *a, struct mk_elem *x, const struct mk_json *rows)
{
	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const struct mk_json *row = mk_json_at(rows, k);
		long long count = json_int_at(row, "count");

		if (mk_streq(json_text_at(row, "plugin"), "roster") &&
			mk_streq(json_text_at(row, "quota"), "contacts"))
			mk_form_add_field(x, "rostersize", "text-single", "Contacts",
				mk_arena_printf(a, "%lld", count));
	}
}

int run_user_stats(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	struct mk_str account = h->value(c, "accountjid", 0);
	struct mk_elem *x;

	if (admin_lacks_code(i, h, c, st))
		return 0;
	if (h->stage(c) == 0)
		return ask_for_form(h, c);
	if (account.n == 0)
		return h->fail(c, MK_ERR_BAD_REQUEST, "A required field is empty.");
	for (uint32_t n = 0; n < COMMANDS; n++) {
		const struct mk_json *answer = h->told(c, n);
		bool is_offline = n == SESSIONS && mk_streq(json_text_at(answer, "code"), "not-found");

		if (answer == NULL) {
			struct mk_json *args = mk_json_object();

			json_put_str(args, "jid", account);
			return h->ask(c, admin_of(i, h, c), commands[n], args);
		}
		if (!mk_json_bool(mk_json_get(answer, "ok"), false) && !is_offline)
			return admin_failed(h, c, answer);
	}
	x = mk_form_add(h->command(c), "result", NS_ADMIN);
	show_sessions(x, mk_json_get(h->told(c, SESSIONS), "rows"));
	show_roster_size(h->arena(c), x, mk_json_get(h->told(c, USAGE), "rows"));
	return 0;
}
