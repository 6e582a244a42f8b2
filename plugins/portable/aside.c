/*
 * portable/aside.c - the tables of aside.h, and what deletes from them
 *
 * They are not OWNED, because the address has a new holder, who must neither export nor move these rows.
 */
#include "aside.h"

#include <meerkat/copies.h>
#include <meerkat/table_home.h>

#include "census.h"

static const struct mk_column copy_columns[] = {
	[COPY_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[COPY_ADDRESS] = { "address", MK_TEXT, MK_COL_SORT },
	[COPY_ID] = { "id", MK_INT, MK_COL_SORT },
	[COPY_STATE] = { "state", MK_INT, 0 },
	[COPY_REASON] = { "reason", MK_TEXT, 0 },
	{ 0 },
};
const struct mk_table aside_table = { .size = sizeof aside_table,
	.version = 1,
	.name = "import_aside",
	.columns = copy_columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES({ "address", MK_ADDRESS_HOME, NULL },
		{ "reason", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column item_columns[] = {
	[COPY_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[COPY_ADDRESS] = { "address", MK_TEXT, MK_COL_PARTITION },
	[COPY_ID] = { "id", MK_INT, MK_COL_PARTITION },
	[ITEM_TIME] = { "time", MK_INT, MK_COL_SORT },
	[ITEM_NUMBER] = { "number", MK_INT, MK_COL_SORT },
	[ITEM_OPENING] = { "opening", MK_TEXT, 0 },
	[ITEM_CLOSING] = { "closing", MK_TEXT, 0 },
	[ITEM_XML] = { "xml", MK_BLOB, 0 },
	{ 0 },
};
const struct mk_table aside_item_table = { .size = sizeof aside_item_table,
	.version = 1,
	.name = "import_aside_item",
	.columns = item_columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES({ "address", MK_ADDRESS_HOME, NULL }, { "closing", MK_ADDRESS_NONE, NULL },
		{ "opening xml", MK_ADDRESS_KEPT, "the data of another account or of a room" }) };

int aside_each(struct mk_store *st, const struct mk_jid *address, aside_fn *fn, void *arg)
{
	const struct mk_str of_room = mk_claim_domain(address);
	const struct mk_value domain = mk_text(of_room.n != 0 ? of_room : mk_jid_domain(address));
	const struct mk_value after[] = { mk_text(mk_jid_bare(address)), mk_int(0) };
	const struct mk_value before[] = { after[0], mk_int(INT64_MAX) };
	struct mk_cursor c = { .table = &aside_table,
		.partition = &domain,
		.after = after,
		.before = before,
		.must_finish = true };
	int r;

	MK_EACH_ROW(copy, st, &c)
		if ((r = fn(st, copy->v, arg)) != 0)
			return r;
	return mk_store_code(c.status);
}

static int is_unfinished(struct mk_store *, const struct mk_value *copy, void *)
{
	return copy[COPY_STATE].as.i == COPY_COPIED;
}

int aside_is_interrupted(struct mk_store *st, const struct mk_jid *address)
{
	return aside_each(st, address, is_unfinished, NULL);
}

static int has_keys(struct mk_store *st, const struct mk_value *copy, void *keys)
{
	static const char start[] = "<scram-credentials";
	const struct mk_value after[] = { mk_int(NO_MESSAGE), mk_int(-1) };
	struct mk_cursor items = { .table = &aside_item_table, .partition = copy, .after = after };

	MK_EACH_ROW(item, st, &items) {
		const struct mk_str xml = mk_value_str(&item->v[ITEM_XML]);
		struct census c = { 0 };
		struct mk_elem *e;

		if (mk_value_str(&item->v[ITEM_OPENING]).n == 0 && xml.n > strlen(start) &&
			memcmp(xml.p, start, strlen(start)) == 0 &&
			mk_elem_read(mk_store_arena(st), xml, &e) == 0)
			census_add(&c, NULL, e);
		if (c.keys == *(const int64_t *)keys)
			return 1;
	}
	return mk_store_code(items.status);
}

int aside_has_keys(struct mk_store *st, const struct mk_jid *user, int64_t keys)
{
	return keys != 0 ? aside_each(st, user, has_keys, &keys) : 0;
}

/* The items go first, since only the copy's row leads to them. */
int aside_delete(struct mk_store *st, const struct mk_value *copy)
{
	const int r = mk_store_code(mk_delete_range(st, &aside_item_table, copy, NULL, NULL));

	return r < 0 || mk_delete(st, &aside_table, copy) <= MK_STORE_NOTFOUND ? r : -MK_EAGAIN;
}

/* ---- retention, purges and erasures ---- */

struct deleting {
	const struct mk_deletion *d;
	uint64_t *n;
};

static bool is_address(const char *attribute, struct mk_str bare)
{
	return attribute != NULL && mk_str_eq((struct mk_str){ attribute, strcspn(attribute, "/") }, bare);
}

/* Whether an archive's result, an inbox's entry or a waiting message is from or to the peer. */
static bool is_with(struct mk_arena *a, struct mk_str xml, struct mk_str peer)
{
	struct mk_elem *e;

	if (mk_elem_read(a, xml, &e) < 0)
		return false;
	const struct mk_elem *forwarded = mk_elem_child(e, "forwarded", "urn:xmpp:forward:0");
	const struct mk_elem *m = forwarded != NULL ? mk_elem_child(forwarded, "message", "jabber:client")
						    : e;

	return is_address(mk_elem_attr(e, "meerkat-author"), peer) ||
		(m != NULL &&
			(is_address(mk_elem_attr(m, "from"), peer) ||
				is_address(mk_elem_attr(m, "to"), peer)));
}

static int delete_messages(struct mk_store *st, const struct mk_value *copy, void *deleting)
{
	const struct deleting *x = deleting;
	const struct mk_deletion *d = x->d;
	const struct mk_value end[] = { mk_int(d->until < NO_MESSAGE ? d->until : NO_MESSAGE - 1),
		mk_int(INT64_MAX) };
	struct mk_cursor c = { .table = &aside_item_table, .partition = copy, .before = end };
	uint64_t n = 0;

	if (d->peer.n == 0 && !d->is_dry_run) {
		const struct mk_range range = { .size = sizeof range, .before = end };
		const enum mk_store_status s = mk_delete_range(st, &aside_item_table, copy, &range, &n);

		*x->n += n;
		return mk_store_code(s);
	}
	MK_EACH_ROW(item, st, &c) {
		if (d->peer.n != 0 && !is_with(mk_store_arena(st), mk_value_str(&item->v[ITEM_XML]), d->peer))
			continue;
		if (!d->is_dry_run && mk_delete(st, &aside_item_table, item->v) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		++*x->n;
	}
	return mk_store_code(c.status);
}

/* A whole copy expires as a message would that was written when the copy was made. */
static int expire(struct mk_store *st, struct deleting *x)
{
	struct mk_cursor c = { .table = &aside_table };

	MK_EACH_ROW(copy, st, &c) {
		const struct mk_stored_copy in_domain = { .domain = mk_value_str(&copy->v[COPY_DOMAIN]) };
		int r = mk_deletion_covers(st, x->d, &in_domain);

		if (r > 0 && copy->v[COPY_ID].as.i <= x->d->until)
			r = aside_delete(st, copy->v);
		else if (r > 0)
			r = delete_messages(st, copy->v, x);
		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

static int delete_copy(struct mk_store *st, const struct mk_value *copy, void *)
{
	return aside_delete(st, copy);
}

static int on_deletion(struct mk_inst *, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	struct deleting x = { d, n };

	if (d->reason == MK_DELETE_EXPIRED)
		return expire(st, &x);
	return aside_each(st, d->owner, d->reason == MK_DELETE_ERASED ? delete_copy : delete_messages, &x);
}

int aside_start(struct mk_inst *i)
{
	static const struct mk_copy_holder holder = { sizeof holder,
		MK_DELETE_EXPIRED | MK_DELETE_PURGED | MK_DELETE_ERASED, on_deletion, NULL };

	return mk_copies_hold(i, &holder);
}
