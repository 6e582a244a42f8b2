/*
 * chat/history.c - reads a chat from the archive
 *
 * In a job on the home node of the archive's owner, which also knows the entries that are not written yet.
 * The owner is the account, or for a group the room.
 */
#include "chat.h"

#include <meerkat/cache.h>
#include <meerkat/cursor.h>
#include <meerkat/memory.h>
#include <meerkat/svc/archive.h>
#include <stdio.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/first-giver/room_readers.h"
#include "../lib/json-members/json_members.h"

#define BATCH 50
#define BATCH_MIN 2
#define MEMORY_SHARE 256       /* a batch may take this part of limits.memory */
#define ENTRY_BYTES (64 << 10) /* assumed until some have been read */

const struct mk_jid *history_question(struct mk_arena *a, const struct history_query *h, struct mk_str *out)
{
	struct mk_json *o = mk_json_object();

	put_text(o, "other", mk_jid_full(h->is_group ? h->user : h->with));
	mk_json_put(o, "is_group", mk_json_new_bool(h->is_group));
	mk_json_put(o, "is_forward", mk_json_new_bool(h->is_forward));
	mk_json_put(o, "after", mk_json_new_int(h->after));
	mk_json_put(o, "before", mk_json_new_int(h->before));
	mk_json_put(o, "limit", mk_json_new_int(h->limit));
	mk_json_put(o, "messages", mk_json_new_int(h->messages));
	mk_json_put(o, "depth", mk_json_new_int(h->depth));
	put_text(o, "own", h->own);
	put_text(o, "id", h->id);
	*out = json_finish(a, &o);
	return h->is_group ? h->with : h->user;
}

struct reader {
	struct history_query query;
	struct mk_store *st;
	const struct mk_archive_svc *svc;
	struct mk_inst *archive;
	struct mk_json *rows;
	size_t bytes;
	int64_t messages;
	/* The last batch, oldest first. form is NULL for an entry that is not shown. */
	struct {
		int64_t id;
		struct mk_json *form;
	} batch[BATCH];
	int n;
};

int history_may_read(struct mk_store *st, const struct mk_jid *group, const struct mk_jid *user)
{
	const int may = room_may_read(st, group, user, NULL);

	return may != 0 ? may : -MK_ENOENT;
}

static const struct mk_jid *author_of(const struct history_query *h)
{
	return h->author != NULL ? h->author : h->user;
}

/* Of an error that refusals.c has archived. Its id is that of the refused entry. */
static struct mk_json *refusal_form(const struct history_query *h, const struct mk_archive_entry *e)
{
	const struct mk_elem *error = mk_elem_child(e->message, "error", NULL);
	const char *target = mk_elem_attr_nonempty(e->message, "id");
	const char *other = mk_elem_attr_nonempty(e->message, "from");
	char cursor[24], time[32];

	if (error == NULL || target == NULL || other == NULL ||
		(h->with != NULL && !mk_streq(other, mk_jid_full(h->with))))
		return NULL;
	struct mk_json *o = mk_json_object();

	snprintf(cursor, sizeof cursor, "%lld", (long long)e->id);
	mk_time_format(time, mk_uid_time(e->id));
	put_text(o, "kind", "failed");
	put_text(o, "id", cursor);
	put_text(o, "client_id", cursor);
	put_text(o, "cursor", cursor);
	put_text(o, "chat", other);
	put_text(o, "type", "direct");
	put_text(o, "from", other);
	put_text(o, "time", time);
	put_text(o, "target", target);
	put_text(o, "reason", condition_name(error));
	return o;
}

static struct mk_json *form_of(const struct history_query *h, const struct mk_archive_entry *e)
{
	if (e->message == NULL || (h->own != NULL && !mk_streq(mk_elem_attr(e->message, "id"), h->own)) ||
		mk_streq(mk_elem_attr(e->message, "type"), "groupchat") != h->is_group)
		return NULL;
	if (mk_streq(mk_elem_attr(e->message, "type"), "error"))
		return refusal_form(h, e);
	struct mk_json *form = mk_chat_json(e->message, mk_jid_bare(h->user), e->id);

	if (h->own != NULL && !mk_streq(json_optional_at(form, "from"), mk_jid_full(author_of(h))))
		mk_json_free(&form);
	return form;
}

struct mk_json *history_form(const struct mk_jid *user, const struct mk_archive_entry *e)
{
	return form_of(&(struct history_query){ .user = user }, e);
}

static void add_to_batch(void *reader, const struct mk_archive_entry *e)
{
	struct reader *r = reader;

	r->batch[r->n].id = e->id;
	r->batch[r->n++].form = form_of(&r->query, e);
}

static bool is_full(const struct reader *r)
{
	return (int64_t)mk_json_count(r->rows) >= r->query.limit || r->bytes >= PAGE_BYTES ||
		(r->query.messages != 0 && r->messages == r->query.messages);
}

/* Moves the batch to the rows until they are full. Returns the id of the last entry that it has passed. */
static int64_t take_batch(struct reader *r)
{
	int64_t passed = 0;

	for (int k = 0; k < r->n; k++) {
		const int at = r->query.is_forward ? k : r->n - 1 - k;
		struct mk_json *form = r->batch[at].form;

		if (is_full(r)) {
			mk_json_free(&form);
			continue;
		}
		passed = r->batch[at].id;
		if (form != NULL) {
			r->bytes += mk_json_write(mk_store_arena(r->st), form).n;
			r->messages += mk_streq(json_optional_at(form, "kind"), "message");
			mk_json_put(r->rows, NULL, form);
		}
	}
	r->n = 0;
	return passed;
}

/* A user has several reads under way, and each entry can be as large as a stanza. */
static uint32_t batch_size(size_t entry_bytes)
{
	const int64_t n = mk_memory_limit() / MEMORY_SHARE / (int64_t)(entry_bytes + 1);

	return n < BATCH_MIN ? BATCH_MIN : n > BATCH ? BATCH : (uint32_t)n;
}

uint32_t history_batch_size(void)
{
	return batch_size(ENTRY_BYTES);
}

/* Returns the id at which the next page begins, 0 at the end, or an error. */
static int64_t read_range(struct reader *r, const struct mk_jid *owner)
{
	const struct history_query *h = &r->query;
	struct mk_archive_range range = { sizeof range, h->after, h->before, h->with, batch_size(ENTRY_BYTES),
		h->is_forward };
	int64_t passed = 0;

	/* A room's archive finds entries by their author. */
	if (h->is_group)
		range.with = h->own != NULL ? author_of(h) : NULL;
	for (int64_t seen = 0; seen < h->depth && !is_full(r);) {
		MK_SCRATCH(r->st);
		const size_t before = mk_arena_bytes(mk_store_arena(r->st));
		const int n = (h->is_forward ? r->svc->following : r->svc->range)(r->archive, r->st, owner,
			&range, add_to_batch, r);
		const size_t bytes = mk_arena_bytes(mk_store_arena(r->st)) - before;

		passed = take_batch(r);
		if (n < (int)range.limit && (n <= 0 || !is_full(r)))
			return n < 0 ? n : 0;
		seen += range.limit;
		range.limit = batch_size(bytes / (size_t)n);
		*(h->is_forward ? &range.after : &range.before) = passed;
	}
	return passed;
}

static int read_one(struct reader *r, const struct mk_jid *owner)
{
	struct mk_archive_entry e = { .size = sizeof e };
	int64_t id = 0;
	int err = r->svc->find(r->archive, r->st, owner, r->query.id, &id);

	if (err == 0 && (err = r->svc->get(r->archive, r->st, owner, id, &e)) == 0) {
		add_to_batch(r, &e);
		take_batch(r);
	}
	return err == -MK_ENOENT ? 0 : err;
}

static struct mk_json *read_chat(struct reader *r, const struct mk_jid *owner)
{
	const struct history_query *h = &r->query;
	const struct mk_str domain = h->is_group ? mk_claim_domain(owner) : mk_jid_domain(owner);
	const int membership = h->is_group ? history_may_read(r->st, owner, h->user) : 1;

	if (membership != 1)
		return membership == -MK_ENOENT ? not_in_group(h->user, owner) : storage_failure();
	r->svc = service_at(domain, "archive", &r->archive);
	if (r->svc == NULL)
		return failure("not-found", "this needs the plugin mam");
	r->rows = mk_json_array();
	const int64_t next = h->id != NULL ? read_one(r, owner) : read_range(r, owner);

	if (next >= 0)
		return rows_of(r->rows, next);
	mk_json_free(&r->rows);
	return storage_failure();
}

struct mk_json *history_search(struct mk_inst *, struct mk_store *st, const struct history_query *h)
{
	return read_chat(&(struct reader){ .query = *h, .st = st }, h->is_group ? h->with : h->user);
}

struct mk_json *history_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_json *question)
{
	const bool is_group = mk_json_bool(mk_json_get(question, "is_group"), false);
	struct mk_jid *other = NULL;

	if (mk_jid_parse(mk_strz(json_optional_at(question, "other")), &other) < 0)
		return failure("invalid", "the request names no chat");
	const struct history_query query = {
		.user = is_group ? other : owner,
		.with = is_group ? owner : other,
		.is_group = is_group,
		.is_forward = mk_json_bool(mk_json_get(question, "is_forward"), false),
		.after = json_int_at(question, "after"),
		.before = json_int_at(question, "before"),
		.limit = json_int_at(question, "limit"),
		.messages = json_int_at(question, "messages"),
		.depth = json_int_at(question, "depth"),
		.own = json_optional_at(question, "own"),
		.id = json_optional_at(question, "id"),
	};
	struct mk_json *answer = history_search(i, st, &query);

	mk_jid_unref(&other);
	return answer;
}
