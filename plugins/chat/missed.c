/*
 * chat/missed.c - what a stream's client has missed since its cursor
 *
 * In a job on the account's home node. Her direct chats are in her own archive. Each group has another, so
 * those are only named.
 */
#include "events.h"

#include <meerkat/svc/archive.h>
#include <meerkat/svc/memberships.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

#define PAGE_ROWS 100
#define PAGE_DEPTH 1000
/* A group's entry may reach a member after entries of other chats with higher ids, as in a failover. */
#define LATE_MS 60000

struct archive {
	const struct mk_archive_svc *svc; /* NULL without mam */
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *user;
};

static void note_id(void *id, const struct mk_archive_entry *e)
{
	*(int64_t *)id = e->id;
}

/* The highest id below `before` (0: of all), 0 if there is none, or an error. */
static int64_t newest(const struct archive *a, int64_t before)
{
	int64_t id = 0;
	const int n = a->svc != NULL ? a->svc->recent(a->inst, a->st, a->user, before, 1, note_id, &id) : 0;

	return n < 0 ? n : id;
}

/* 1, 0 or an error. Retention and quotas remove the oldest entries first. */
static int has_expired(const struct archive *a, int64_t position, int64_t time)
{
	if (a->svc == NULL)
		return 1;
	if (position != 0) {
		const int64_t id = newest(a, position + 1);

		return id < 0 ? (int)id : id == 0;
	}
	const int64_t retention = a->svc->configured_retention(a->inst, a->user);

	return retention != 0 && mk_uid_time(time) < mk_wall_ms() - retention;
}

static struct mk_json *begin_anew(const struct archive *a, bool is_reset)
{
	const int64_t position = newest(a, 0);

	if (position < 0)
		return storage_failure();
	struct mk_json *page = success();

	mk_json_put(page, "position", mk_json_new_int(position));
	mk_json_put(page, "reset", mk_json_new_bool(is_reset));
	return page;
}

/* Another node may still have rows of it to write or to replay. */
static bool is_busy_elsewhere(const struct mk_jid *room)
{
	return (mk_cluster_home(room) != MK_CLUSTER_HERE && mk_cluster_is_open(room)) ||
		mk_cluster_was_at(room, MK_CLUSTER_ALL);
}

static int put_changed(struct mk_json *page, struct mk_store *st, const struct mk_jid *user, int64_t time)
{
	struct mk_inst *light, *mam;
	const struct mk_memberships_svc *memberships = service_at(mk_jid_domain(user), MK_MEMBERSHIPS,
		&light);
	const struct mk_archive_news_svc *news = service_at(mk_jid_domain(user), MK_ARCHIVE_NEWS, &mam);
	struct mk_str *names = NULL;
	uint32_t n = 0, parsed = 0;
	int err = memberships != NULL && news != NULL ? memberships->rooms(light, st, user, &names, &n) : 0;
	struct mk_jid **rooms = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof(struct mk_jid *));
	bool *has_newer = mk_arena_alloc(mk_store_arena(st), n + 1);
	bool *is_busy = mk_arena_alloc(mk_store_arena(st), n + 1);
	struct mk_json *data = mk_json_object(), *all = mk_json_array(), *changed = mk_json_array();

	for (uint32_t k = 0; k < n; k++)
		if (mk_jid_parse(names[k], &rooms[parsed]) == 0) {
			is_busy[parsed] = is_busy_elsewhere(rooms[parsed]);
			parsed++;
		}
	if (err == 0 && parsed != 0)
		err = news->have_newer(mam, st, (const struct mk_jid *const *)rooms, parsed,
			mk_uid_since(mk_uid_time(time) - LATE_MS), has_newer);
	for (uint32_t k = 0; k < parsed; k++) {
		json_put_text(all, NULL, mk_jid_full(rooms[k]));
		if (has_newer[k] || is_busy[k])
			json_put_text(changed, NULL, mk_jid_full(rooms[k]));
		mk_jid_unref(&rooms[k]);
	}
	mk_json_put(data, "changed", changed);
	mk_json_put(data, "groups", all);
	mk_json_put(page, "changed", data);
	return err;
}

/* The archive also has what rooms and services have written to her in private. */
static bool is_of_person(struct mk_inst *i, const struct mk_json *row)
{
	struct mk_jid *with = NULL;
	const bool is = mk_jid_parsez(json_text_at(row, "chat"), &with) == 0 &&
		chat_type_of(i, with) == CHAT_DIRECT;

	mk_jid_unref(&with);
	return is;
}

static struct mk_json *read_page(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	int64_t position, int64_t time)
{
	const struct history_query h = { .user = user,
		.is_forward = true,
		.after = position,
		.limit = PAGE_ROWS,
		.depth = PAGE_DEPTH };
	struct mk_json *found = history_search(i, st, &h);

	if (json_optional_at(found, "code") != NULL)
		return found;
	struct mk_json *rows = mk_json_array(), *page = rows_of(rows, 0);
	const char *next = json_optional_at(found, "next");
	const bool has_more = next != NULL;

	for (size_t k = 0; k < mk_json_count(mk_json_get(found, "rows")); k++) {
		const struct mk_json *row = mk_json_at(mk_json_get(found, "rows"), k);

		if (is_of_person(i, row))
			mk_json_put(rows, NULL, mk_json_share(row));
		if (!has_more)
			next = json_text_at(row, "cursor");
	}
	if (next != NULL)
		mk_parse_int(mk_strz(next), 1, INT64_MAX, &position);
	mk_json_free(&found);
	mk_json_put(page, "position", mk_json_new_int(position));
	mk_json_put(page, "more", mk_json_new_bool(has_more));
	if (has_more || put_changed(page, st, user, time) == 0)
		return page;
	mk_json_free(&page);
	return storage_failure();
}

struct mk_json *missed_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_json *question)
{
	const int64_t position = json_int_at(question, "position"), time = json_int_at(question, "time");
	struct archive a = { .st = st, .user = user };

	a.svc = service_at(mk_jid_domain(user), "archive", &a.inst);
	if (time == 0)
		return begin_anew(&a, false);
	const int expired = mk_json_bool(mk_json_get(question, "is_first"), false)
		? has_expired(&a, position, time)
		: 0;

	if (expired < 0)
		return storage_failure();
	return expired ? begin_anew(&a, true) : read_page(i, st, user, position, time);
}
