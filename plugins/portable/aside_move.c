/*
 * portable/aside_move.c - copies an account or a room into the tables of aside.h, and erases the original
 *
 * A removal would also cancel the contacts' subscriptions and the memberships in rooms, which the source may
 * have for the new holder. So an account is erased like one that has left for another region.
 */
#include "aside.h"

#include <meerkat/cluster.h>
#include <meerkat/cursor.h>
#include <meerkat/move.h>
#include <meerkat/rights.h>

#include "import.h"
#include "items.h"

#define BATCH_ROWS 200
#define ROW_BYTES (256u << 10) /* a larger item takes several rows, unless it is a message */

/* ---- copying ---- */

struct copying {
	struct mk_portable p; /* first: what plugins put. Its `out` has the start tags that are open. */
	struct mk_store *st;
	const struct mk_value *copy;
	struct mk_buf opening, text;
	size_t opened_at[8];
	int64_t items;
	struct mk_arena *arena; /* of the batch */
	struct mk_write batch[BATCH_ROWS];
	uint32_t n;
	size_t bytes;
	int result;
};

static void write_batch(struct copying *c)
{
	if (c->n != 0 && c->result == 0)
		c->result = mk_store_code(mk_write_each(c->st, c->batch, c->n, NULL));
	c->n = 0;
	c->bytes = 0;
	mk_arena_free(&c->arena);
}

static void add_row(struct copying *c, int64_t time, struct mk_str xml)
{
	if (c->arena == NULL)
		c->arena = mk_arena_new();
	struct mk_value *row = mk_arena_alloc(c->arena, ITEM_COLUMNS * sizeof *row);
	const char *closing = "";

	for (unsigned k = 1; k <= c->p.open; k++)
		closing = mk_arena_printf(c->arena, "</%s>%s", c->p.name[k], closing);
	memcpy(row, c->copy, ITEM_TIME * sizeof *row);
	row[ITEM_TIME] = mk_int(time);
	row[ITEM_NUMBER] = mk_int(c->items++);
	row[ITEM_OPENING] = mk_text(mk_str_copy(c->arena, (struct mk_str){ c->opening.p, c->opening.n }));
	row[ITEM_CLOSING] = mk_textz(closing);
	row[ITEM_XML] = mk_blob(mk_str_copy(c->arena, xml).p, xml.n);
	c->batch[c->n++] = (struct mk_write){ MK_WRITE_PUT, &aside_item_table, row, MK_ANY };
	c->bytes += xml.n;
	if (c->n == BATCH_ROWS || c->bytes >= ROW_BYTES)
		write_batch(c);
}

static void put_item(struct mk_portable *p, const struct mk_elem *e)
{
	struct copying *c = (struct copying *)p;
	const int64_t ms = p->open != 0 ? import_time_of(e) : INT64_MAX;
	const size_t most = ms == INT64_MAX ? ROW_BYTES : SIZE_MAX;

	mk_buf_clear(&c->text);
	/* A message names its namespace, so that a purge can parse it alone. */
	mk_elem_render(&c->text, e, ms == INT64_MAX ? p->ns[p->open] : "");
	for (size_t at = 0, n; at < c->text.n; at += n) {
		n = c->text.n - at < most ? c->text.n - at : most;
		add_row(c, ms == INT64_MAX ? NO_MESSAGE : mk_uid_at(ms),
			(struct mk_str){ c->text.p + at, n });
	}
}

static bool is_any(const struct mk_elem *, void *)
{
	return true;
}

static void open_items(struct mk_portable *p, const struct mk_elem *e)
{
	struct copying *c = (struct copying *)p;
	struct mk_elem *tag = mk_elem_copy(p->arena, e);

	mk_elem_remove_if(tag, is_any, NULL);
	c->opened_at[p->open] = c->opening.n;
	part_ops.open(p, tag);
	for (e = mk_elem_first(e); e != NULL; e = mk_elem_next(e))
		put_item(p, e);
}

static void close_items(struct mk_portable *p)
{
	struct copying *c = (struct copying *)p;

	c->opening.n = c->opened_at[--p->open];
}

/* Uploaded files stay where they are, because others have links to them. */
static bool copy_part(struct mk_inst *i, const struct mk_portable_svc *s, void *copying)
{
	struct copying *c = copying;
	const struct mk_jid *address = c->p.user;
	const bool is_room = mk_claim_domain(address).n != 0;
	int r = 1;

	if (is_room ? s->write_room == NULL || s->of_services || !(s->of_rooms || mk_claim_is_of(i, address))
		    : s->write == NULL || mk_streq(mk_inst_plugin(i), "upload"))
		return true;
	c->p.state = NULL;
	while (r > 0 && c->result == 0) {
		MK_SCRATCH(c->st);

		r = (is_room ? s->write_room : s->write)(i, c->st, address, &c->p);
		c->p.lefts = 0;
	}
	while (c->p.open != 0)
		close_items(&c->p);
	c->result = r < 0 ? r : c->result;
	return c->result == 0;
}

static bool has_own_suspension(const struct mk_jid *user)
{
	char *reason = mk_suspended_reason(user);
	const bool has = mk_account_is_suspended(user) && !mk_streq(reason, ASIDE_SUSPENSION) &&
		!mk_streq(reason, IMPORT_GONE_SUSPENSION);

	mk_free(reason);
	return has;
}

static int copy_items(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *address,
	const struct mk_value *copy, bool has_keys)
{
	const bool is_room = mk_claim_domain(address).n != 0;
	struct mk_str keys;
	struct mk_portable_ops ops = part_ops;
	struct copying *c = mk_alloc(sizeof *c);

	ops.put = put_item;
	ops.open = open_items;
	ops.close = close_items;
	c->p = (struct mk_portable){ .ops = &ops,
		.out = &c->opening,
		.ns = { is_room ? MK_NS_PORTABLE_ROOM : NS_PIE },
		.arena = mk_arena_new(),
		.user = address };
	c->st = st;
	c->copy = copy;
	parts_each(domain, copy_part, c);
	if (has_keys && c->result == 0 && (c->result = mk_account_keys(st, address, &keys)) == 0)
		credentials_write(keys, &c->p);
	if (has_own_suspension(address))
		suspension_write(address, &c->p);
	write_batch(c);
	const int r = c->result;

	mk_arena_free(&c->p.arena);
	mk_buf_free(&c->opening);
	mk_buf_free(&c->text);
	mk_free(c);
	return r;
}

/* ---- erasing the original ---- */

struct discarding {
	struct mk_store *st;
	struct mk_portable p;
	int result;
};

static bool discard_part(struct mk_inst *i, const struct mk_portable_svc *s, void *discarding)
{
	struct discarding *d = discarding;

	if (s->discard == NULL || !mk_claim_is_of(i, d->p.user))
		return true;
	d->result = s->discard(i, d->st, d->p.user, &d->p);
	return false;
}

static bool discard_additions(struct mk_inst *i, const struct mk_portable_svc *s, void *discarding)
{
	struct discarding *d = discarding;

	if (s->discard != NULL && s->of_rooms)
		d->result = s->discard(i, d->st, d->p.user, &d->p);
	return d->result == 0;
}

static int discard(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room, bool is_trial)
{
	struct discarding d = { st, HANDLE(.user = room, .is_trial = is_trial), -MK_EPERM };

	parts_each(domain, discard_part, &d);
	if (d.result == 0 && !is_trial)
		parts_each(domain, discard_additions, &d);
	return d.result;
}

int aside_is_occupied(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room)
{
	return discard(st, domain, room, true);
}

static bool has_content(const struct item *item, void *)
{
	return item->digest != 0 && !(item->flags & ITEM_OPTION);
}

/* Services keep some of an account's data, such as its blocks of MUC Light, and a move leaves that. */
static bool remove_rest(struct mk_inst *i, const struct mk_portable_svc *s, void *discarding)
{
	struct discarding *d = discarding;
	const struct mk_jid *user = d->p.user;
	struct mk_arena *a = mk_store_arena(d->st);
	struct mk_elem *all = mk_elem_new(a, "user", NS_PIE);
	struct mk_portable p = HANDLE(.user = user, .arena = a, .into = all, .is_sync = true);
	uint32_t cut;

	if (s->write == NULL || s->remove == NULL)
		return true;
	while ((d->result = s->write(i, d->st, user, &p)) > 0)
		continue;
	for (struct mk_elem *e = mk_elem_first(all); e != NULL && d->result == 0; e = mk_elem_next(e))
		if (import_takes(s, e, &cut) && items_filter(e, cut, user, has_content, NULL))
			d->result = s->remove(i, d->st, user, e, &d->p);
	if (d->result == -MK_EINVAL)
		d->result = 0;
	return d->result == 0;
}

static int erase_rest(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *user)
{
	struct discarding d = { st, HANDLE(.user = user, .is_sync = true), 0 };

	parts_each(domain, remove_rest, &d);
	return d.result;
}

/* A room's baselines and marks outlast the room. */
static int erase_room(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(domain)), mk_text(mk_jid_bare(room)) };
	int r = discard(st, domain, room, false);

	if (r == 0)
		r = mk_store_code(mk_delete_range(st, &marks_table, key, NULL, NULL));
	return r < 0 ? r : mk_store_code(mk_delete_range(st, &baseline_table, key, NULL, NULL));
}

static void forget_run(struct mk_inst *i, struct mk_store *st, void *user)
{
	if (mk_move_forget(st, user) < 0)
		mk_log(i, MK_WARN, "this node may still have data of a name's former holder in memory",
			"user=%s", mk_jid_full(user));
}

static void forget_done(struct mk_inst *, void *data)
{
	struct mk_jid *user = data;

	mk_jid_unref(&user);
}

static void on_erased(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	if (m->node != MK_CLUSTER_HERE && m->about != NULL)
		mk_job(i, forget_run, forget_done, mk_jid_ref(m->about));
}

static int erase_account(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain,
	const struct mk_jid *user)
{
	const struct mk_cluster_msg erased = { .size = sizeof erased,
		.version = 1,
		.name = "set-aside",
		.node = MK_CLUSTER_ALL,
		.about = user };
	int r = mk_rights_revoke(st, user, MK_CHANGE_REMOVED);

	if (r == 0)
		r = mk_move_erase(st, user);
	if (r == 0 && (r = mk_account_resume(st, user)) == -MK_ENOENT)
		r = 0;
	if (r == 0)
		r = mk_move_forget(st, user);
	if (r == 0)
		r = erase_rest(st, domain, user);
	if (r == 0)
		mk_cluster_tell(i, &erased);
	return r < 0 ? -MK_EAGAIN : 0;
}

/* ---- both ---- */

static int set_state(struct mk_store *st, const struct mk_value *copy, enum copy_state state)
{
	struct mk_value row[COPY_COLUMNS];

	memcpy(row, copy, sizeof row);
	row[COPY_STATE] = mk_int(state);
	return mk_store_code(mk_put(st, &aside_table, row, MK_ANY));
}

/* Also those of earlier attempts. One that was only begun has nothing that this attempt's copy lacks. */
static int finish(struct mk_store *st, const struct mk_value *copy, void *)
{
	if (copy[COPY_STATE].as.i == COPY_BEGUN)
		return aside_delete(st, copy);
	return copy[COPY_STATE].as.i == COPY_COPIED ? set_state(st, copy, COPY_FINISHED) : 0;
}

int aside_move(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain,
	const struct mk_jid *address, enum aside_reason why)
{
	const char *reason = why == ASIDE_GONE ? "removed on the former server"
					       : "the address has a new holder";
	const struct mk_value copy[] = { mk_text(mk_jid_domain(domain)), mk_text(mk_jid_bare(address)),
		mk_int(mk_uid()), mk_absent(), mk_textz(reason) };
	const bool is_room = mk_claim_domain(address).n != 0;
	int r = 0;

	if (is_room)
		r = aside_is_occupied(st, domain, address);
	else if (!mk_account_is_suspended(address))
		r = mk_suspended_put(st, address, ASIDE_SUSPENSION);
	if (r < 0 || (r = mk_store_code(mk_append_flush_all(is_room ? NULL : address))) < 0 ||
		(r = set_state(st, copy, COPY_BEGUN)) < 0 ||
		(r = copy_items(st, domain, address, copy, why == ASIDE_GONE && !is_room)) < 0 ||
		(r = set_state(st, copy, COPY_COPIED)) < 0)
		return r;
	r = is_room ? erase_room(st, domain, address) : erase_account(i, st, domain, address);
	if (r < 0 || (r = aside_each(st, address, finish, NULL)) < 0)
		return r;
	mk_log(i, MK_NOTICE, "an import has set data aside; see 'aside list'", "address=%s reason=%s",
		mk_jid_full(address), reason);
	return 0;
}

int aside_move_start(struct mk_inst *i)
{
	return mk_cluster_handle(i, "set-aside", 1, on_erased);
}
