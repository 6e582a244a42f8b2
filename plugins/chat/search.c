/*
 * chat/search.c - finds messages by their words, in one chat or in all of an account
 *
 * In a job on the home node of the archive's owner; for all chats, on the account's. Each archive gives its
 * newest hits, and the page has the newest of all those. The index has only a message's newest version, so a
 * hit may be an edit, for which the page shows the message.
 */
#include "chat.h"

#include <meerkat/array.h>
#include <meerkat/cursor.h>
#include <meerkat/region.h>
#include <meerkat/svc/archive.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/memberships.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

#define HITS_MAX 50
#define CHAINED_EDITS 8 /* some XMPP apps name the edit before, and not the message */

struct hit {
	int64_t id;
	struct mk_json *form;
};

struct search {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *user;
	const char *text;
	int64_t before;
	uint32_t limit;
	/* Her groups in her own domain, and those of them that she lists, which are searched together. */
	struct mk_str *joined;
	struct mk_jid **listed;
	uint32_t joined_n, listed_n;
	/* The archive that is being read. */
	const struct mk_jid *group;
	int membership; /* 0: not asked yet */
	int64_t lowest;
	/* The results. Hits below `floor` may be missing, and belong to later pages. */
	struct hit hits[HITS_MAX + 1]; /* the newest first */
	uint32_t n;
	int64_t floor;
	int err;
	bool lacks_group;
};

static void raise_floor(struct search *s, int64_t id)
{
	s->floor = id > s->floor ? id : s->floor;
}

static void keep_hit(struct search *s, struct hit hit)
{
	uint32_t at = s->n++;

	for (; at > 0 && s->hits[at - 1].id < hit.id; at--)
		s->hits[at] = s->hits[at - 1];
	s->hits[at] = hit;
	if (s->n > s->limit)
		mk_json_free(&s->hits[--s->n].form);
	if (s->n == s->limit)
		raise_floor(s, s->hits[s->n - 1].id);
}

/* The index also has the text that stands in for data or for an encrypted message. */
static bool is_shown(struct search *s, const struct mk_json *form)
{
	struct mk_jid *chat = NULL;
	const enum chat_type type = s->group != NULL ? CHAT_GROUP : CHAT_DIRECT;
	const bool is = mk_streq(json_optional_at(form, "type"), type == CHAT_GROUP ? "group" : "direct") &&
		(json_optional_at(form, "text") != NULL || mk_json_count(mk_json_get(form, "files")) != 0) &&
		mk_jid_parsez(json_text_at(form, "chat"), &chat) == 0 && chat_type_of(s->inst, chat) == type;

	mk_jid_unref(&chat);
	return is;
}

static void add_hit(void *search, const struct mk_archive_entry *e)
{
	struct search *s = search;

	if (s->group != NULL && s->membership == 0)
		s->membership = history_may_read(s->st, s->group, s->user);
	if (s->group != NULL && s->membership != 1)
		return;
	struct mk_json *form = e->message != NULL ? mk_chat_json(e->message, mk_jid_bare(s->user), e->id)
						  : NULL;

	s->lowest = e->id < s->lowest ? e->id : s->lowest;
	if (is_shown(s, form))
		keep_hit(s, (struct hit){ e->id, form });
	else
		mk_json_free(&form);
}

static struct mk_archive_range begin_reading(struct search *s, const struct mk_jid *group,
	const struct mk_jid *with)
{
	s->group = group;
	s->lowest = INT64_MAX;
	/* The floor may be the id of her own copy of a group's message. */
	return (struct mk_archive_range){ sizeof(struct mk_archive_range), s->floor - (s->floor != 0),
		s->before, with, s->limit, false };
}

/* n: the result of the service. 0, or an error. */
static int end_reading(struct search *s, int n)
{
	if (n == (int)s->limit && s->lowest != INT64_MAX)
		raise_floor(s, s->lowest);
	return n < 0 ? n : s->membership < 0 && s->membership != -MK_ENOENT ? s->membership : 0;
}

/* group NULL: her own archive, where `with` may name a person. 0, or an error as of the service. */
static int search_archive(struct search *s, const struct mk_jid *group, const struct mk_jid *with)
{
	MK_SCRATCH(s->st);
	const struct mk_archive_range range = begin_reading(s, group, with);
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service_at(group != NULL ? mk_claim_domain(group)
								    : mk_jid_domain(s->user),
		"archive", &archive);

	if (svc == NULL || svc->search == NULL)
		return -MK_ENOENT;
	return end_reading(s,
		svc->search(archive, s->st, group != NULL ? group : s->user, &range, s->text, add_hit, s));
}

static bool has_joined(const struct search *s, struct mk_str group)
{
	for (uint32_t k = 0; k < s->joined_n; k++)
		if (mk_str_eq(s->joined[k], group))
			return true;
	return false;
}

static int search_group(struct search *s, const struct mk_jid *group)
{
	if (mk_region_is_remote(group))
		return -MK_ENOENT;
	s->membership = 0;
	if (!has_joined(s, mk_jid_bare(group)))
		return search_archive(s, group, NULL);
	MK_PUSH(s->listed, s->listed_n) = mk_jid_ref(group);
	return 0;
}

static bool search_listed(void *search, const struct mk_inbox_entry *e)
{
	struct search *s = search;
	struct mk_jid *with = NULL;

	if (mk_jid_parse(e->with, &with) == 0 && chat_type_of(s->inst, with) == CHAT_GROUP) {
		const int r = search_group(s, with);

		s->lacks_group |= r == -MK_ENOENT;
		s->err = r == -MK_ENOENT ? 0 : r;
	}
	mk_jid_unref(&with);
	return s->err == 0;
}

static int search_all(struct search *s)
{
	struct mk_inst *inbox, *light, *mam;
	const struct mk_inbox_svc *svc = mk_service_get(s->inst, "inbox", 1, &inbox);
	const struct mk_memberships_svc *groups = service_at(mk_jid_domain(s->user), MK_MEMBERSHIPS, &light);
	const struct mk_archive_news_svc *archives = service_at(mk_jid_domain(s->user), MK_ARCHIVE_NEWS,
		&mam);
	int r = svc != NULL ? search_archive(s, NULL, NULL) : -MK_ENOENT;

	if (r == 0 && groups != NULL && archives != NULL)
		r = groups->rooms(light, s->st, s->user, &s->joined, &s->joined_n);
	if (r == 0)
		r = svc->each(inbox, s->st, s->user, 0, false, search_listed, s);
	if (r >= 0 && s->err == 0 && archives != NULL && s->listed_n != 0) {
		MK_SCRATCH(s->st);
		const struct mk_archive_range range = begin_reading(s, s->listed[0], NULL);

		s->membership = 1;
		r = end_reading(s,
			archives->search(mam, s->st, (const struct mk_jid *const *)s->listed, s->listed_n,
				&range, s->text, add_hit, s));
	}
	while (s->listed_n > 0)
		mk_jid_unref(&s->listed[--s->listed_n]);
	mk_free(s->listed);
	return r < 0 ? r : s->err;
}

/* ---- the page -------------------------------------------------------------------------------- */

/* The entry that an edit names, which the caller frees; or NULL. */
static struct mk_json *target_of(struct search *s, const struct mk_json *edit)
{
	struct history_query h = { .user = s->user,
		.is_group = mk_streq(json_optional_at(edit, "type"), "group"),
		.limit = 1,
		.depth = TARGET_DEPTH,
		.own = json_text_at(edit, "target") };
	struct mk_jid *chat = NULL, *author = NULL;
	struct mk_json *target = NULL;

	if (mk_jid_parsez(json_text_at(edit, "chat"), &chat) == 0 &&
		mk_jid_parsez(json_text_at(edit, "from"), &author) == 0 &&
		mk_parse_int(mk_strz(json_text_at(edit, "cursor")), 1, INT64_MAX, &h.before) == 0) {
		MK_SCRATCH(s->st);

		h.with = chat;
		h.author = author;
		struct mk_json *answer = history_search(s->inst, s->st, &h);

		if (mk_streq(json_optional_at(answer, "code"), "try-again"))
			s->err = -MK_EAGAIN;
		target = first_row(answer) != NULL ? mk_json_share(first_row(answer)) : NULL;
		mk_json_free(&answer);
	}
	mk_jid_unref(&chat);
	mk_jid_unref(&author);
	return target;
}

static bool is_kind(const struct mk_json *form, const char *kind)
{
	return mk_streq(json_optional_at(form, "kind"), kind);
}

/* The message of a hit in its newest form, or NULL if apps show none. */
static struct mk_json *message_of(struct search *s, const struct mk_json *hit)
{
	struct mk_json *message = mk_json_share(hit);

	for (int k = 0; k < CHAINED_EDITS && is_kind(message, "edit"); k++) {
		struct mk_json *earlier = target_of(s, message);

		mk_json_free(&message);
		message = earlier;
	}
	if (!is_kind(message, "message") || mk_json_bool(mk_json_get(message, "deleted"), true))
		mk_json_free(&message);
	else if (is_kind(hit, "edit"))
		mk_chat_apply_edit(message, hit);
	return message;
}

static struct mk_json *page_of(struct search *s)
{
	struct mk_json *rows = mk_json_array();
	size_t bytes = 0;

	for (const struct hit *h = s->hits; h < s->hits + s->n && h->id >= s->floor && s->err == 0; h++) {
		struct mk_json *message = message_of(s, h->form);

		if (message == NULL)
			continue;
		bytes += mk_json_write(mk_store_arena(s->st), message).n;
		mk_json_put(rows, NULL, message);
		if (bytes >= PAGE_BYTES)
			raise_floor(s, h->id);
	}
	struct mk_json *answer = rows_of(rows, s->floor);

	if (s->lacks_group)
		put_text(answer, "warning",
			"some groups were not searched, since they are in another region or have no index");
	return answer;
}

static struct mk_json *failure_of(int err)
{
	if (err == -MK_EINVAL)
		return failure("invalid", "'text' has no word to search for");
	return err != -MK_ENOENT
		? storage_failure()
		: failure("not-found",
			  "this needs the plugin mam with 'search: yes', and for all chats also inbox");
}

static struct mk_json *run_search(struct search *s, const struct mk_jid *with, bool is_group)
{
	if (is_group && (s->membership = history_may_read(s->st, with, s->user)) != 1)
		return s->membership == -MK_ENOENT ? not_in_group(s->user, with) : storage_failure();
	s->err = with == NULL ? search_all(s)
			      : search_archive(s, is_group ? with : NULL, is_group ? NULL : with);
	struct mk_json *answer = s->err == 0 ? page_of(s) : NULL;

	while (s->n > 0)
		mk_json_free(&s->hits[--s->n].form);
	if (s->err == 0)
		return answer;
	mk_json_free(&answer);
	return failure_of(s->err);
}

struct mk_json *search_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_json *question)
{
	const bool is_group = mk_json_bool(mk_json_get(question, "is_group"), false);
	const char *named = json_optional_at(question, "other");
	const int64_t limit = json_int_at(question, "limit"), most = history_batch_size();
	struct mk_jid *other = NULL;

	if (limit < 1 || ((named != NULL || is_group) && mk_jid_parse(mk_strz(named), &other) < 0))
		return failure("invalid", "the request names no chat");
	struct search s = { .inst = i,
		.st = st,
		.user = is_group ? other : owner,
		.text = json_text_at(question, "text"),
		.before = json_int_at(question, "before"),
		.limit = (uint32_t)(limit < most ? limit : most) };
	struct mk_json *answer = run_search(&s, is_group ? owner : other, is_group);

	mk_jid_unref(&other);
	return answer;
}
