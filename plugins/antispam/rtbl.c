/*
 * antispam/rtbl.c - block lists that other servers publish (RTBL)
 *
 * A list is a node of a PubSub service (XEP-0060). The id of an item is a domain, an address, or
 * the SHA-256 of one. They are rows of a table, so that all nodes of a cluster have them, also
 * while the service is unavailable.
 *
 * One address of this server subscribes (the setting subscriber). What the services send goes to the
 * home of that address. From there a list is read as a whole, page by page, when it is new and once an
 * hour, in case a notification was lost.
 */
#include "antispam.h"

#include <meerkat/buf.h>
#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

#include "../lib/command-results/command_results.h"
#include "../lib/elements/elements.h"
#include "../lib/text/encode.h"

#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"
#define NS_EVENT   "http://jabber.org/protocol/pubsub#event"
#define READ       "rtbl-read"
#define MINUTE_MS  (60 * 1000)
#define AGAIN_MS   (60 * MINUTE_MS)
#define ANSWER_MS  (30 * 1000)
#define PAGE       1000
#define PAGES_MAX  1000
#define BATCH      5000
#define ID_MAX     1023                 /* the longest that every backend can index */

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },       /* of the service          */
	{ "list", MK_TEXT, MK_COL_PARTITION },         /* SERVICE/NODE            */
	{ "item", MK_TEXT, MK_COL_SORT },              /* its id; "": the list itself */
	{ "seen", MK_INT, 0 },                         /* wall time; of "": when all was read */
	{ 0 }
};
enum { C_DOMAIN, C_LIST, C_ITEM, C_SEEN, C_COUNT };
const struct mk_table rtbl_table = { .size = sizeof rtbl_table, .version = 1,
	.name = "antispam_rtbl", .columns = columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "list item", MK_ADDRESS_NONE, NULL }) };

/* ---- the name of a list: SERVICE/NODE --------------------------------------------------------- */

static struct mk_str service_of(const char *list)
{
	return (struct mk_str){ list, strcspn(list, "/") };
}

static const char *node_of(const char *list)
{
	size_t n = service_of(list).n;

	return list[n] == '/' ? list + n + 1 : "";
}

bool rtbl_is_name(const char *list)
{
	struct mk_jid *j = NULL;
	bool is = *node_of(list) != '\0' && mk_jid_parse(service_of(list), &j) == 0 &&
	          mk_jid_local(j).n == 0 && mk_str_eq(mk_jid_domain(j), service_of(list));

	mk_jid_unref(&j);
	return is;
}

static const char *find_list(const struct antispam_conf *c, const struct mk_jid *service,
	const char *node)
{
	for (uint32_t k = 0; k < c->rtbl.n; k++)
		if (mk_str_eqz(service_of(c->rtbl.v[k]), mk_jid_full(service)) &&
		    mk_streq(node_of(c->rtbl.v[k]), node))
			return c->rtbl.v[k];
	return NULL;
}

/* ---- the table -------------------------------------------------------------------------------- */

static void key_of(struct mk_value *key, const char *list, struct mk_str item)
{
	key[C_DOMAIN] = mk_text(service_of(list));
	key[C_LIST] = mk_textz(list);
	key[C_ITEM] = mk_text(item);
}

/* Some ids of items. */
struct ids { struct mk_str *v; uint32_t n; };

static void ids_add(struct ids *ids, struct mk_str id)
{
	if (id.n != 0 && id.n <= ID_MAX)
		ids->v[ids->n++] = id;
}

/* op: enum mk_write_op */
static enum mk_store_status write_items(struct mk_store *st, const char *list, const struct ids *ids,
	uint32_t op)
{
	struct mk_arena *a = mk_store_arena(st);
	enum mk_store_status s = MK_STORE_OK;
	int64_t now = mk_wall_ms();

	for (uint32_t at = 0; s == MK_STORE_OK && at < ids->n; at += BATCH) {
		uint32_t n = ids->n - at < BATCH ? ids->n - at : BATCH;
		struct mk_write *w = mk_arena_alloc(a, n * sizeof *w);
		for (uint32_t k = 0; k < n; k++) {
			struct mk_value *row = mk_arena_alloc(a, C_COUNT * sizeof *row);
			key_of(row, list, ids->v[at + k]);
			row[C_SEEN] = mk_int(now);
			w[k] = (struct mk_write){ op, &rtbl_table, row, MK_ANY };
		}
		s = mk_write_each(st, w, n, NULL);
	}
	return s;
}

/* Deletes the entries that were not seen by the reading that began at `since`. */
static enum mk_store_status drop_old(struct mk_store *st, const char *list, int64_t since)
{
	struct mk_value partition[C_COUNT];
	struct mk_cursor c = { .table = &rtbl_table, .partition = partition };
	enum mk_store_status s;

	key_of(partition, list, MK_STR_NONE);
	MK_EACH_PAGE(page, st, &c) {
		struct ids old = { mk_arena_alloc(mk_store_arena(st), page->n * sizeof *old.v), 0 };

		for (uint32_t k = 0; k < page->n; k++)
			if (page->row[k].v[C_SEEN].as.i < since)
				ids_add(&old, mk_value_str(&page->row[k].v[C_ITEM]));
		if ((s = write_items(st, list, &old, MK_WRITE_DELETE)) != MK_STORE_OK)
			return s;
	}
	return c.status;
}

/* The time of the list's last complete reading; 0: never. */
static enum mk_store_status read_time(struct mk_store *st, const char *list, int64_t *out)
{
	struct mk_value key[C_COUNT];
	struct mk_row row;
	enum mk_store_status s;

	key_of(key, list, MK_STR_NONE);
	s = mk_get(st, &rtbl_table, key, &row);
	*out = s == MK_STORE_OK ? row.v[C_SEEN].as.i : 0;
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

static enum mk_store_status write_time(struct mk_store *st, const char *list)
{
	struct mk_value row[C_COUNT];

	key_of(row, list, MK_STR_NONE);
	row[C_SEEN] = mk_int(mk_wall_ms());
	return mk_put(st, &rtbl_table, row, MK_ANY);
}

/* ---- who is listed ------------------------------------------------------------------------------ */

static struct mk_str digest_of(struct mk_arena *a, struct mk_str text)
{
	unsigned char bytes[32];

	mk_hash_digest(MK_SHA256, text.p, text.n, bytes);
	return (struct mk_str){ hex_text(a, bytes, sizeof bytes), 2 * sizeof bytes };
}

int rtbl_count(struct mk_inst *i, struct mk_store *st, const struct mk_jid *who)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str item[] = { mk_jid_bare(who), mk_jid_domain(who), digest_of(a, mk_jid_bare(who)),
		digest_of(a, mk_jid_domain(who)) };
	int count = 0;

	for (uint32_t k = 0; k < c->rtbl.n; k++) {
		struct mk_value key[4][C_COUNT];
		const struct mk_value *const keys[] = { key[0], key[1], key[2], key[3] };
		struct mk_row row[4];
		for (int n = 0; n < 4; n++)
			key_of(key[n], c->rtbl.v[k], item[n]);
		if (mk_get_many(st, &rtbl_table, keys, 4, row) != MK_STORE_OK)
			return -MK_EAGAIN;
		count += row[0].v != NULL || row[1].v != NULL || row[2].v != NULL || row[3].v != NULL;
	}
	return count;
}

/* ---- reading a list, at the home of the subscriber ------------------------------------------------ */

struct reading {
	struct mk_arena *arena;        /* holds this struct                     */
	struct mk_jid *service, *subscriber;   /* refs                          */
	const char *list;
	int64_t since;
	unsigned pages;
	/* of the last page */
	struct mk_arena *page;         /* holds what follows; or NULL           */
	struct ids ids;
	const char *last;              /* NULL: there are no more               */
	enum mk_store_status status;
};

static void reading_free(struct reading *r)
{
	struct mk_arena *a = r->arena;

	mk_jid_unref(&r->service);
	mk_jid_unref(&r->subscriber);
	mk_arena_free(&r->page);
	mk_arena_free(&a);
}

static void fail(struct mk_inst *i, struct reading *r, const char *why)
{
	mk_log(i, MK_WARN, "a block list can't be read; it stays as it is", "list=%s reason=%s", r->list,
		why);
	reading_free(r);
}

static struct mk_stanza *question(const struct reading *r, const char *type, struct mk_elem **pubsub)
{
	struct mk_stanza *s = mk_stanza_new(MK_IQ, type, r->subscriber, r->service);

	*pubsub = mk_elem_add(mk_stanza_root(s), "pubsub", NS_PUBSUB);
	return s;
}

static void on_page(struct mk_inst *i, const struct mk_stanza *answer, void *data);

static void ask_page(struct mk_inst *i, struct reading *r)
{
	struct mk_elem *pubsub, *set;
	struct mk_stanza *s = question(r, "get", &pubsub);

	mk_elem_set(mk_elem_add(pubsub, "items", NULL), "node", node_of(r->list));
	set = mk_elem_add(pubsub, "set", MK_NS_RSM);
	mk_elem_add_text(set, "max", NULL, mk_strz(mk_arena_printf(r->arena, "%d", PAGE)));
	if (r->last != NULL)
		mk_elem_add_text(set, "after", NULL, mk_strz(r->last));
	mk_iq_ask(i, &s, ANSWER_MS, on_page, r);
}

static void page_work(struct mk_inst *, struct mk_store *st, void *data)
{
	struct reading *r = data;

	r->status = write_items(st, r->list, &r->ids, MK_WRITE_PUT);
	if (r->status == MK_STORE_OK && r->last == NULL)
		r->status = drop_old(st, r->list, r->since);
	if (r->status == MK_STORE_OK && r->last == NULL)
		r->status = write_time(st, r->list);
}

static void page_done(struct mk_inst *i, void *data)
{
	struct reading *r = data;

	if (r->status != MK_STORE_OK) {
		fail(i, r, "storage does not answer");
	} else if (r->last == NULL) {
		mk_log(i, MK_INFO, "a block list was read", "list=%s", r->list);
		reading_free(r);
	} else if (++r->pages == PAGES_MAX) {
		fail(i, r, "it does not end");
	} else {
		ask_page(i, r);
	}
}

/* Services that know nothing of pages send everything, without a <set/>. */
static const char *last_of(struct mk_arena *a, const struct mk_elem *pubsub, uint32_t items)
{
	const struct mk_elem *set = mk_elem_child(pubsub, "set", MK_NS_RSM);
	struct mk_str last = set != NULL ? mk_elem_child_text(set, "last", MK_NS_RSM) : MK_STR_NONE;

	return items != 0 && last.n != 0 ? mk_arena_strndup(a, last.p, last.n) : NULL;
}

/* The ids of those children with that name. */
static struct ids ids_of(struct mk_arena *a, const struct mk_elem *items, const char *name)
{
	struct ids ids = { mk_arena_alloc(a, (count_children(items) + 1) * sizeof *ids.v), 0 };

	for (const struct mk_elem *c = mk_elem_first(items); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, name, NULL) && mk_elem_attr(c, "id") != NULL)
			ids_add(&ids, mk_strz(mk_arena_strdup(a, mk_elem_attr(c, "id"))));
	return ids;
}

static void on_page(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct reading *r = data;
	const struct mk_elem *pubsub = answer != NULL
		? mk_elem_child(mk_stanza_elem(answer), "pubsub", NS_PUBSUB) : NULL;
	const struct mk_elem *items = pubsub != NULL ? mk_elem_child(pubsub, "items", NULL) : NULL;

	if (answer == NULL || mk_stanza_type(answer) != MK_TYPE_RESULT || items == NULL) {
		fail(i, r, answer == NULL ? "no answer" : "the service refuses");
		return;
	}
	mk_arena_free(&r->page);
	r->page = mk_arena_new();
	r->ids = ids_of(r->page, items, "item");
	r->last = last_of(r->page, pubsub, r->ids.n);
	r->status = MK_STORE_RETRY;    /* if the job does not run               */
	mk_job(i, page_work, page_done, r);
}

/* From now on there are notifications, so that nothing is missed between the pages. A list that can't
 * be subscribed to can still be read. */
static void on_subscribed(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct reading *r = data;

	if (answer == NULL) {
		fail(i, r, "no answer");
		return;
	}
	if (mk_stanza_type(answer) != MK_TYPE_RESULT)
		mk_log(i, MK_WARN, "a block list refuses the subscription; it is read once an hour",
			"list=%s", r->list);
	ask_page(i, r);
}

static void on_read(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	struct mk_arena *a = mk_arena_new();
	struct reading *r = mk_arena_alloc(a, sizeof *r);
	struct mk_elem *pubsub, *subscribe;
	struct mk_stanza *s;

	r->arena = a;
	r->list = mk_arena_strndup(a, m->bytes.p, m->bytes.n);
	r->since = mk_wall_ms();
	if (mk_jid_parse(service_of(r->list), &r->service) < 0) {
		reading_free(r);
		return;
	}
	r->subscriber = mk_jid_ref(m->about);
	s = question(r, "set", &pubsub);
	subscribe = mk_elem_add(pubsub, "subscribe", NULL);
	mk_elem_set(subscribe, "node", node_of(r->list));
	mk_elem_set(subscribe, "jid", mk_jid_full(r->subscriber));
	mk_iq_ask(i, &s, ANSWER_MS, on_subscribed, r);
}

/* ---- notifications --------------------------------------------------------------------------------- */

static enum mk_verdict on_event(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const struct mk_elem *event = mk_elem_child(mk_stanza_elem(ev->stanza), "event", NS_EVENT);
	const struct mk_elem *what = mk_elem_first(event);
	const char *list = find_list(mk_inst_conf(i), ev->from, mk_elem_attr(what, "node"));
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value partition[C_COUNT];
	enum mk_store_status s = MK_STORE_OK;
	struct ids ids;
	uint64_t n;

	if (list == NULL)
		return MK_DONE;
	if (mk_elem_is(what, "items", NULL)) {
		ids = ids_of(a, what, "item");
		s = write_items(st, list, &ids, MK_WRITE_PUT);
		ids = ids_of(a, what, "retract");
		if (s == MK_STORE_OK)
			s = write_items(st, list, &ids, MK_WRITE_DELETE);
	} else if (mk_elem_is(what, "purge", NULL) || mk_elem_is(what, "delete", NULL)) {
		key_of(partition, list, MK_STR_NONE);
		s = mk_delete_range(st, &rtbl_table, partition, NULL, &n);
	}
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		mk_log(i, MK_WARN, "a change of a block list could not be stored", "list=%s", list);
	return MK_DONE;
}

enum mk_verdict rtbl_on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	const struct mk_elem *event;

	if (c->rtbl.n == 0 || ev->from == NULL || !mk_jid_eq(ev->to, c->subscriber))
		return MK_NEXT;
	event = mk_elem_child(mk_stanza_elem(ev->stanza), "event", NS_EVENT);
	if (event == NULL || mk_elem_first(event) == NULL)
		return MK_NEXT;
	return mk_ev_job(ev, on_event);
}

/* ---- when lists are read ---------------------------------------------------------------------------- */

static void read_list(struct mk_inst *i, const char *list)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = READ,
		.node = MK_CLUSTER_HOME, .about = c->subscriber, .bytes = mk_strz(list) };

	mk_cluster_tell(i, &m);
}

static void look(struct mk_inst *i, struct mk_store *st)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	int64_t time;

	for (uint32_t k = 0; k < c->rtbl.n; k++)
		if (read_time(st, c->rtbl.v[k], &time) == MK_STORE_OK && time + AGAIN_MS < mk_wall_ms())
			read_list(i, c->rtbl.v[k]);
}

int rtbl_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, READ, 1, on_read);

	return r < 0 ? r : mk_cluster_every(i, MINUTE_MS, look);
}

/* ---- for the operator --------------------------------------------------------------------------------- */

static int run_lists(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct antispam_conf *conf = mk_inst_conf(i);
	struct mk_range all = { .size = sizeof all };
	struct mk_value partition[C_COUNT];
	char text[32];
	uint64_t n;
	int64_t time;

	for (uint32_t k = 0; k < conf->rtbl.n; k++) {
		key_of(partition, conf->rtbl.v[k], MK_STR_NONE);
		if (read_time(st, conf->rtbl.v[k], &time) != MK_STORE_OK ||
		    mk_count_rows(st, &rtbl_table, partition, &all, &n) != MK_STORE_OK)
			return cmd_no_storage(c);
		if (time != 0)
			mk_time_format(text, time);
		mk_cmd_row(c);
		mk_cmd_str(c, "list", conf->rtbl.v[k]);
		mk_cmd_int(c, "items", (int64_t)n - (time != 0));
		mk_cmd_str(c, "read", time != 0 ? text : "never");
	}
	return 0;
}

static int run_read(struct mk_inst *i, struct mk_cmd *, struct mk_store *)
{
	const struct antispam_conf *conf = mk_inst_conf(i);

	for (uint32_t k = 0; k < conf->rtbl.n; k++)
		read_list(i, conf->rtbl.v[k]);
	return 0;
}

static const struct mk_arg args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "a domain of the host type that has the lists" }, { 0 }
};
static const struct mk_command command_lists = { .size = sizeof command_lists,
	.name = "antispam lists",
	.rest = "GET /domains/{domain}/block-lists", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists the block lists of other servers that are used.",
	.args = args, .run = run_lists, .result = "[list, items:int, read]" };
static const struct mk_command command_read = { .size = sizeof command_read,
	.name = "antispam read",
	.rest = "POST /domains/{domain}/block-lists/read", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Reads the block lists of other servers again, now.",
	.args = args, .run = run_read };
const struct mk_command *const rtbl_commands[] = { &command_lists, &command_read, NULL };
