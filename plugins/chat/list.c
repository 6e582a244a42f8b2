/*
 * chat/list.c - an account's chats and their unread counts, from the inbox
 *
 * In a job on the account's home node. Conversations that the commands can't open, such as those of
 * classic rooms, are left out of both.
 */
#include "chat.h"

#include <meerkat/svc/inbox.h>
#include <meerkat/svc/profiles.h>

/* The rows of a page, before they have their names. */
struct page {
	uint32_t n;
	size_t bytes;
	struct mk_jid *with[MK_PROFILES_BATCH];
	struct mk_json *rows[MK_PROFILES_BATCH];
	int64_t cursors[MK_PROFILES_BATCH];
	size_t sizes[MK_PROFILES_BATCH];
	bool is_full;
};

struct listing {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *account;
	int64_t limit; /* 0: only count */
	int64_t chats, messages;
	struct page page;
};

static struct mk_json *row_of(const struct listing *l, const struct mk_inbox_entry *e, enum chat_type type)
{
	struct mk_json *last = e->last != NULL
		? mk_chat_json(e->last, mk_jid_bare(l->account), e->state.latest)
		: NULL;
	struct mk_json *row = mk_json_object();
	char until[32];

	/* The inbox keeps what is left of a deleted message if the chat has no other. */
	if (mk_json_bool(mk_json_get(last, "deleted"), false))
		mk_json_free(&last);
	mk_time_format(until, e->state.muted);
	mk_json_put(row, "chat", mk_json_new_text(e->with));
	put_text(row, "type", type == CHAT_GROUP ? "group" : "direct");
	mk_json_put(row, "unread", mk_json_new_int(e->state.unread));
	put_text(row, "muted_until", e->state.muted != 0 ? until : NULL);
	mk_json_put(row, "archived", mk_json_new_bool(e->is_archived));
	mk_json_put(row, "last", last != NULL ? last : mk_json_new_null());
	return row;
}

static bool add_chat(void *listing, const struct mk_inbox_entry *e)
{
	struct listing *l = listing;
	struct page *p = &l->page;
	struct mk_jid *with = NULL;
	const enum chat_type type = mk_jid_parse(e->with, &with) == 0 ? chat_type_of(l->inst, with)
								      : CHAT_UNSUPPORTED;

	if (type != CHAT_UNSUPPORTED) {
		l->chats++;
		l->messages += e->state.unread;
	}
	if (type == CHAT_UNSUPPORTED || l->limit == 0) {
		mk_jid_unref(&with);
		return true;
	}
	p->with[p->n] = with;
	p->rows[p->n] = row_of(l, e, type);
	p->cursors[p->n] = e->state.latest;
	p->sizes[p->n] = mk_json_write(mk_store_arena(l->st), p->rows[p->n]).n;
	p->bytes += p->sizes[p->n];
	p->n++;
	p->is_full = p->n == l->limit || p->n == MK_PROFILES_BATCH || p->bytes >= PAGE_BYTES;
	return !p->is_full;
}

/* The names take space too, so the page may end earlier. */
static struct mk_json *named_rows(const struct listing *l)
{
	const struct page *p = &l->page;
	struct mk_profile profiles[MK_PROFILES_BATCH] = { 0 };
	size_t bytes = 0;
	uint32_t n = 0;

	for (uint32_t k = 0; k < p->n; k++)
		profiles[k].jid = p->with[k];
	if (mk_profiles_read(l->st, l->account, profiles, p->n) < 0)
		return storage_failure();
	struct mk_json *rows = mk_json_array();

	for (; n < p->n && bytes < PAGE_BYTES; n++) {
		put_text(p->rows[n], "name", profiles[n].name);
		put_text(p->rows[n], "picture", profiles[n].picture);
		/* At most: an escape doubles a character of XML text. */
		bytes += p->sizes[n] + sizeof ",\"name\":null,\"picture\":null" +
			2 * (mk_strz(profiles[n].name).n + mk_strz(profiles[n].picture).n);
		mk_json_put(rows, NULL, mk_json_share(p->rows[n]));
	}
	return rows_of(rows, p->is_full || n < p->n ? p->cursors[n - 1] : 0);
}

static struct mk_json *counts_of(const struct listing *l)
{
	struct mk_json *counts = mk_json_object();

	mk_json_put(counts, "chats", mk_json_new_int(l->chats));
	mk_json_put(counts, "messages", mk_json_new_int(l->messages));
	return record_of(counts);
}

struct mk_json *list_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_json *question)
{
	const int64_t limit = mk_json_int(mk_json_get(question, "limit"), 0);
	struct listing l = { .inst = i, .st = st, .account = account, .limit = limit };
	const int64_t before = mk_json_int(mk_json_get(question, "before"), 0);
	struct mk_inst *inbox;
	const struct mk_inbox_svc *svc = mk_service_get(i, "inbox", 1, &inbox);

	if (svc == NULL)
		return failure("not-found", "this needs the plugin inbox");
	const int err = svc->each(inbox, st, account, before, limit == 0, add_chat, &l);
	struct mk_json *answer = err < 0 ? storage_failure() : limit != 0 ? named_rows(&l) : counts_of(&l);

	for (uint32_t k = 0; k < l.page.n; k++) {
		mk_jid_unref(&l.page.with[k]);
		mk_json_free(&l.page.rows[k]);
	}
	return answer;
}
