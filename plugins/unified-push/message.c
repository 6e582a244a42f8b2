/*
 * unified-push/message.c - see message.h
 */
#include "message.h"

#include <meerkat/retention.h>

#include "../lib/text/encode.h"
#define ID_PREFIX "unified-push-"
#define ID_OFFER  "offer-"
#define READ_MAX  1000

enum { M_DOMAIN, M_USER, M_ID, M_ENDPOINT, M_TOPIC, M_BODY, M_EXPIRES, M_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "endpoint", MK_INT, 0 },
	{ "topic", MK_TEXT, 0 },
	{ "body", MK_BLOB, 0 },
	{ "expires", MK_INT, 0 },                  /* ms since 1970             */
	{ 0 }
};
const struct mk_table message_table = {
	.size = sizeof message_table, .version = 1, .name = "unified_push_message", .columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_TIME, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "topic body", MK_ADDRESS_NONE, NULL }),
};
const struct mk_quota message_quota = { .size = sizeof message_quota, .name = "messages",
	.what = "waiting UnifiedPush messages", .count_setting = "max_messages", .table = &message_table };

static struct message from_row(const struct mk_value *v)
{
	return (struct message){ v[M_ID].as.i, v[M_ENDPOINT].as.i, mk_value_str(&v[M_TOPIC]),
		mk_value_str(&v[M_BODY]), v[M_EXPIRES].as.i };
}

static int read_all(struct mk_store *st, const struct mk_jid *user, struct mk_rows *out)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	const struct mk_range all = { .size = sizeof all, .limit = READ_MAX };

	return mk_query(st, &message_table, partition, &all, out) == MK_STORE_OK ? 0 : -MK_EIO;
}

int message_delete(struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(id) };

	return mk_delete(st, &message_table, key) <= MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

int messages_delete_of(struct mk_store *st, const struct mk_jid *user, int64_t endpoint)
{
	struct mk_rows rows;
	int r = read_all(st, user, &rows);

	for (uint32_t k = 0; r == 0 && k < rows.n; k++)
		if (rows.row[k].v[M_ENDPOINT].as.i == endpoint)
			r = message_delete(st, user, rows.row[k].v[M_ID].as.i);
	return r;
}

/* ---- adding -------------------------------------------------------------------------------- */

struct adding { const struct mk_jid *user; const struct message *m; };

static int write_row(struct mk_store *st, void *arg)
{
	const struct adding *x = arg;
	const struct mk_value row[M_COLUMNS] = { mk_text(mk_jid_domain(x->user)),
		mk_text(mk_jid_local(x->user)), mk_int(x->m->id), mk_int(x->m->endpoint),
		mk_text(x->m->topic), mk_blob(x->m->body.n != 0 ? x->m->body.p : "", x->m->body.n),
		mk_int(x->m->expires_ms) };

	return mk_put(st, &message_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

static void undo_row(struct mk_store *st, void *arg)
{
	const struct adding *x = arg;

	message_delete(st, x->user, x->m->id);
}

/* A message that replaces another is written first, so that a failure loses neither. */
int message_add(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct message *m)
{
	struct adding x = { user, m };
	const struct mk_quota_write w = { sizeof w, 1, 0, write_row, undo_row, &x };
	int64_t of_endpoint = 0, replaced = 0;
	struct mk_rows rows;
	int r = read_all(st, user, &rows);

	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		const struct message old = from_row(rows.row[k].v);

		if (old.expires_ms <= mk_retention_ms())
			r = message_delete(st, user, old.id);
		else if (old.endpoint == m->endpoint && m->topic.n != 0 && mk_str_eq(old.topic, m->topic))
			replaced = old.id;
		else
			of_endpoint += old.endpoint == m->endpoint;
	}
	if (r < 0)
		return r;
	if (replaced != 0)
		return (r = write_row(st, &x)) < 0 ? r : message_delete(st, user, replaced);
	if (of_endpoint >= mk_quota_limit(i, &message_quota).count / 2)
		return -MK_ELIMIT;
	r = mk_quota_store(i, st, &message_quota, user, &w);
	return r == -MK_EAGAIN ? -MK_EIO : r;
}

/* ---- sending ------------------------------------------------------------------------------- */

static struct mk_stanza *iq_new(const struct mk_jid *client, struct message_id id)
{
	struct mk_jid *domain = mk_jid_to_domain(client);
	struct mk_stanza *iq = mk_stanza_new(MK_IQ, "set", domain, client);

	mk_stanza_set_id(iq, mk_arena_printf(mk_stanza_arena(iq), ID_PREFIX "%s%lld-%lld",
		id.is_offer ? ID_OFFER : "", (long long)id.endpoint, (long long)id.message));
	mk_jid_unref(&domain);
	return iq;
}

static void send_to(const struct mk_jid *client, const struct endpoint *e, const struct message *m)
{
	struct mk_stanza *iq = iq_new(client,
		(struct message_id){ e->id, m->id, !mk_str_eq(e->client, mk_jid_resource(client)) });
	const struct mk_str text = base64_str(mk_stanza_arena(iq), m->body.p, m->body.n);
	struct mk_elem *push;

	push = mk_elem_add_text(mk_stanza_root(iq), "push", NS, text);
	mk_elem_set_str(push, "application", e->application);
	mk_elem_set_str(push, "instance", e->instance);
	mk_send(&iq);
}

void message_send(const struct mk_jid *user, const struct endpoint *e, const struct message *m)
{
	struct mk_jid *client;

	if (mk_jid_with_resource(user, e->client, &client) < 0)
		return;
	send_to(client, e, m);
	mk_jid_unref(&client);
}

void message_offer(const struct mk_stanza *iq, struct message_id id, const struct mk_jid *client)
{
	const struct mk_elem *push = mk_elem_child(mk_stanza_elem(iq), "push", NS);
	struct mk_stanza *offer;

	if (push == NULL)
		return;
	id.is_offer = true;
	offer = iq_new(client, id);
	mk_elem_add_copy(mk_stanza_root(offer), push);
	mk_send(&offer);
}

static bool skip(const char **text, const char *prefix)
{
	bool has = strncmp(*text, prefix, strlen(prefix)) == 0;

	*text += has ? strlen(prefix) : 0;
	return has;
}

bool message_read_id(const char *iq_id, struct message_id *out)
{
	const char *dash;

	if (iq_id == NULL || !skip(&iq_id, ID_PREFIX))
		return false;
	out->is_offer = skip(&iq_id, ID_OFFER);
	dash = strchr(iq_id, '-');
	return dash != NULL &&
	       mk_parse_int((struct mk_str){ iq_id, (size_t)(dash - iq_id) }, 1, INT64_MAX,
		&out->endpoint) == 0 &&
	       mk_parse_int(mk_strz(dash + 1), 1, INT64_MAX, &out->message) == 0;
}

int messages_send_waiting(struct mk_store *st, const struct mk_jid *client)
{
	struct endpoints all = { 0 };
	struct mk_rows rows;
	int r = read_all(st, client, &rows);

	if (r == 0 && rows.n != 0)
		r = endpoints_read(st, client, &all);
	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		const struct message m = from_row(rows.row[k].v);

		for (const struct endpoint *e = all.v; e < all.v + all.n; e++)
			if (e->id == m.endpoint && !e->has_ended && m.expires_ms > mk_wall_ms())
				send_to(client, e, &m);
	}
	return r;
}
