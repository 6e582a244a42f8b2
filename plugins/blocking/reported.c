/*
 * blocking/reported.c - the message that a report names. In jobs.
 *
 * A report keeps only the message's place, so a deletion also takes the text from the report. It keeps that
 * of the newest edit too, because the reporter has seen that version.
 */
#include "blocking.h"

#include <meerkat/chat.h>
#include <meerkat/cursor.h>
#include <meerkat/region.h>
#include <meerkat/svc/archive.h>
#include <stdlib.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/first-giver/room_readers.h"
#include "../lib/json-members/json_members.h"

#define PAGE 50
#define UNWRITTEN_MS 10000
#define EDITS_DEPTH 500 /* entries behind the message */

struct lookup {
	struct mk_store *st;
	struct mk_arena *kept; /* outlasts the pages */
	const struct mk_archive_svc *svc;
	struct mk_inst *archive;
	const struct mk_jid *reporter, *owner;
	bool is_group;
	const char *client_id, *edit_id; /* an edit may name either */
	struct reported *found;
	int64_t seen;
};

static struct mk_json *form_of(struct mk_str reporter, const struct mk_archive_entry *e)
{
	return e->message != NULL ? mk_chat_json(e->message, reporter, e->id) : NULL;
}

static void note_edit(void *lookup, const struct mk_archive_entry *e)
{
	struct lookup *l = lookup;
	struct mk_json *form = form_of(mk_jid_bare(l->reporter), e);
	const char *target = json_text_at(form, "target");

	l->seen = e->id;
	if (mk_streq(json_optional_at(form, "kind"), "edit") &&
		mk_streq(json_optional_at(form, "from"), mk_jid_full(l->found->author)) &&
		(mk_streq(target, l->client_id) || mk_streq(target, l->edit_id))) {
		l->found->edit = e->id;
		l->edit_id = mk_arena_strdup(l->kept, json_text_at(form, "client_id"));
	}
	mk_json_free(&form);
}

static int find_edit(struct lookup *l)
{
	struct mk_archive_range range = { sizeof range, l->found->id, 0, l->found->author, PAGE, true };
	int n = PAGE;

	for (int seen = 0; n == PAGE && seen < EDITS_DEPTH; seen += PAGE) {
		MK_SCRATCH(l->st);

		n = l->svc->range(l->archive, l->st, l->owner, &range, note_edit, l);
		range.after = l->seen;
	}
	return n < 0 ? n : 0;
}

static int read_entry(struct lookup *l, const char *named, struct mk_archive_entry *e)
{
	int r = l->svc->find(l->archive, l->st, l->owner, named, &l->found->id);

	if (r == 0)
		r = l->svc->get(l->archive, l->st, l->owner, l->found->id, e);
	/* A group's node may not have written it yet. */
	if (r == -MK_ENOENT && l->is_group && l->found->id > 0 &&
		llabs(mk_uid_wall_ms(l->found->id) - mk_wall_ms()) < UNWRITTEN_MS &&
		mk_append_flush_all(NULL) == MK_STORE_OK)
		r = l->svc->get(l->archive, l->st, l->owner, l->found->id, e);
	return r;
}

/* Her own archive may have copies from rooms, whose nicknames prove no author. */
static int read_message(struct lookup *l, const char *named, const struct mk_jid *about)
{
	struct mk_archive_entry e = { .size = sizeof e };
	int r = read_entry(l, named, &e);
	struct mk_json *form = r == 0 ? form_of(mk_jid_bare(l->reporter), &e) : NULL;
	const struct mk_str from = mk_strz(json_optional_at(form, "from"));

	if (r == 0 &&
		(!mk_streq(json_optional_at(form, "type"), l->is_group ? "group" : "direct") ||
			mk_str_eq(from, mk_jid_bare(l->reporter)) ||
			(about != NULL && !mk_str_eq(from, mk_jid_bare(about))) ||
			mk_jid_parse(from, &l->found->author) < 0))
		r = -MK_ENOENT;
	l->client_id = json_optional_at(form, "client_id");
	if (r == 0 && mk_streq(json_optional_at(form, "kind"), "message"))
		r = find_edit(l);
	mk_json_free(&form);
	return r;
}

/* Other rooms than groups may hide their authors, which the answer to a report must not give away. */
static int look_up(struct lookup *l, const char *named, const struct mk_jid *about)
{
	const struct mk_jid *owner = l->owner;
	const struct mk_str domain = l->is_group ? mk_claim_domain(owner) : mk_jid_domain(owner);

	if (l->is_group && mk_domain_type(owner) != NULL)
		return -MK_ENOENT;
	if ((l->is_group && (!mk_claim_writes_to_accounts(owner) || mk_region_is_remote(owner))) ||
		(l->svc = service_at(domain, "archive", &l->archive)) == NULL)
		return 0;
	const int may = l->is_group ? room_may_read(l->st, owner, l->reporter, NULL) : 1;

	if (may != 1)
		return may < 0 ? may : -MK_ENOENT;
	l->found->archive = mk_str_copy(l->kept, mk_jid_bare(owner));
	return read_message(l, named, about);
}

int reported_find(struct mk_store *st, const struct mk_jid *reporter, const struct mk_jid *about,
	const struct mk_elem *stanza_id, struct reported *out)
{
	struct lookup l = { .st = st, .kept = mk_store_arena(st), .reporter = reporter, .found = out };
	const char *named = stanza_id != NULL ? mk_elem_attr(stanza_id, "id") : NULL;
	struct mk_jid *by = NULL;

	*out = (struct reported){ 0 };
	if (named == NULL || mk_jid_parse(mk_strz(mk_elem_attr(stanza_id, "by")), &by) < 0)
		return 0;
	l.owner = by;
	l.is_group = !mk_jid_bare_eq(by, reporter);
	const int r = mk_jid_is_bare(by) ? look_up(&l, named, about) : -MK_ENOENT;

	if (r < 0) {
		mk_jid_unref(&out->author);
		*out = (struct reported){ 0 };
	}
	mk_jid_unref(&by);
	return r;
}

int reported_read(struct mk_store *st, struct mk_str domain, const struct reported *v, uint32_t n,
	struct mk_json **out)
{
	MK_SCRATCH(st);
	struct mk_archive_place *places = mk_arena_alloc(mk_store_arena(st), 2 * n * sizeof *places);
	struct mk_archive_entry *e = mk_arena_alloc(mk_store_arena(st), 2 * n * sizeof *e);
	struct mk_jid **owners = mk_arena_alloc(mk_store_arena(st), n * sizeof(struct mk_jid *));
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service_at(domain, "archive", &archive);

	for (size_t k = 0; k < n; k++)
		if (v[k].id != 0 && mk_jid_parse(v[k].archive, &owners[k]) == 0) {
			places[2 * k] = (struct mk_archive_place){ owners[k], v[k].id };
			places[2 * k + 1] = (struct mk_archive_place){ v[k].edit != 0 ? owners[k] : NULL,
				v[k].edit };
		}
	const int r = svc != NULL && svc->get_many != NULL ? svc->get_many(archive, st, places, 2 * n, e) : 0;

	for (size_t k = 0; k < n; k++) {
		const bool is_own = owners[k] != NULL && mk_claim_domain(owners[k]).n == 0;
		const struct mk_str account = is_own ? v[k].archive : MK_STR_NONE;
		struct mk_json *edit = form_of(account, &e[2 * k + 1]);

		out[k] = form_of(account, &e[2 * k]);
		if (out[k] != NULL && edit != NULL)
			mk_chat_apply_edit(out[k], edit);
		mk_json_free(&edit);
		mk_jid_unref(&owners[k]);
	}
	return r;
}
