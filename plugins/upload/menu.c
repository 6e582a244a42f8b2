/*
 * upload/menu.c - "Delete a file" in clients' menus (XEP-0050)
 *
 * It runs the commands of files.c with the user's rights. A form offers one page of her files.
 */
#include "upload.h"

#include <meerkat/form.h>
#include <meerkat/svc/adhoc.h>
#include <meerkat/svc/self-service.h>

#include "../lib/json-members/json_members.h"

#define OLDER '-' /* ends the value of the option that leads to the next page */

static bool may(struct mk_inst *, const struct mk_jid *asker)
{
	return mk_self_service_allows(asker, MK_SELF_DELETION);
}

/* Each form has a field of its own, so that going back never repeats a later choice. */
static const char *field_of(struct mk_arena *a, unsigned stage)
{
	return stage == 0 ? "file" : mk_arena_printf(a, "file%u", stage);
}

static void offer(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct mk_json *page)
{
	const struct mk_json *rows = mk_json_get(page, "rows");
	struct mk_arena *a = h->arena(c);

	if (mk_json_count(rows) == 0) {
		h->note(c, MK_ADHOC_INFO, "You have no files.");
		return;
	}
	struct mk_elem *x = h->form(c, "Delete a file",
		"Its link stops working for everybody. Downloaded copies and the server's backups stay.");
	struct mk_elem *field = h->field(x, field_of(a, h->stage(c)), "list-single", "File", NULL);
	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const struct mk_json *f = mk_json_at(rows, k);

		mk_form_add_option(field,
			mk_arena_printf(a, "%s %.10s", json_text_at(f, "name"), json_text_at(f, "time")),
			json_text_at(f, "id"));
	}
	const bool has_more = *json_text_at(page, "next") != '\0';
	if (has_more)
		mk_form_add_option(field, "Show older files",
			mk_arena_printf(a, "%s%c", json_text_at(page, "next"), OLDER));
	h->go_on(c, has_more ? MK_ADHOC_NEXT : MK_ADHOC_COMPLETE);
}

static int run(struct mk_inst *, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *)
{
	const unsigned stage = h->stage(c);
	const struct mk_str id = stage != 0 ? h->value(c, field_of(h->arena(c), stage - 1), 0) : MK_STR_NONE;
	const bool lists = id.n == 0 || id.p[id.n - 1] == OLDER;

	if (stage != 0 && id.n == 0)
		return h->fail(c, MK_ERR_BAD_REQUEST, "Choose a file.");
	if (h->told(c, 0) == NULL) {
		struct mk_json *args = mk_json_object();

		json_put_str(args, "user", mk_jid_bare(h->from(c)));
		if (id.n != 0)
			mk_json_put(args, lists ? "after" : "id",
				mk_json_new_text((struct mk_str){ id.p, id.n - lists }));
		return mk_adhoc_ask_as_user(h, c, lists ? "upload files" : "upload delete-file", args);
	}
	if (lists)
		offer(h, c, h->told(c, 0));
	else
		h->note(c, MK_ADHOC_INFO, "The file is deleted.");
	return 0;
}

int upload_menu_start(struct mk_inst *i)
{
	static const struct mk_adhoc_command v[] = {
		{ MK_ADHOC_HOST | MK_ADHOC_ACCOUNT | MK_ADHOC_DELETES, "urn:meerkat:files#delete",
			"Delete a file", may, run },
	};
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(v);

	return mk_service_offer(i, "adhoc-commands", 1, &commands);
}
