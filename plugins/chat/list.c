/*
 * chat/list.c - an account's chats and their unread counts, from the inbox
 *
 * In a job on the account's home node. Conversations that the commands can't open, such as those of
 * classic rooms, are left out of both.
 */
#include "chat.h"

#include <meerkat/svc/inbox.h>

struct listing {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *account;
	int64_t limit; /* 0: only count */
	struct mk_json *rows;
	size_t bytes;
	int64_t next, chats, messages;
};

static enum chat_type type_of(struct mk_inst *i, struct mk_str address)
{
	struct mk_jid *with = NULL;
	const enum chat_type type = mk_jid_parse(address, &with) == 0 ? chat_type_of(i, with)
								      : CHAT_UNSUPPORTED;

	mk_jid_unref(&with);
	return type;
}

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
	const enum chat_type type = type_of(l->inst, e->with);

	if (type == CHAT_UNSUPPORTED)
		return true;
	l->chats++;
	l->messages += e->state.unread;
	if (l->limit == 0)
		return true;
	struct mk_json *row = row_of(l, e, type);

	l->bytes += mk_json_write(mk_store_arena(l->st), row).n;
	mk_json_put(l->rows, NULL, row);
	if (l->chats == l->limit || l->bytes >= PAGE_BYTES)
		l->next = e->state.latest;
	return l->next == 0;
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
	l.rows = l.limit != 0 ? mk_json_array() : NULL;
	if (svc->each(inbox, st, account, before, l.limit == 0, add_chat, &l) < 0) {
		mk_json_free(&l.rows);
		return storage_failure();
	}
	if (l.rows != NULL)
		return rows_of(l.rows, l.next);
	struct mk_json *counts = mk_json_object();

	mk_json_put(counts, "chats", mk_json_new_int(l.chats));
	mk_json_put(counts, "messages", mk_json_new_int(l.messages));
	return record_of(counts);
}
