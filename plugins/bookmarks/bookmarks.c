/*
 * bookmarks - the same rooms for all clients, wherever they keep their bookmarks
 *
 * There are three places: items of a node in PEP (XEP-0402), one item of another node (XEP-0048),
 * and private storage (XEP-0048 1.0). What a client changes at one of them is changed at the
 * others, in the same job. Other plugins' changes, and so our own, are not copied, to avoid loops.
 *
 * Only the change is copied. The places can differ, for example after an import, and a room that a client
 * could not see is not one that it has removed.
 */
#include <meerkat/auth.h>
#include <meerkat/plugin.h>
#include <meerkat/svc/groups.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/private.h>
#include <meerkat/svc/pubsub.h>
#include <pthread.h>

#include "../lib/command-results/command_results.h"
#include "convert.h"
#include "defaults.h"

enum { CONVERTED, FAILED };
static const struct mk_metric m_converted = { sizeof m_converted, MK_COUNTER, "converted_total",
	"Changes that were copied to the other places." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Changes that could not be copied to all places." };
static const struct mk_metric *const metrics[] = { &m_converted, &m_failed, NULL };

/* XEP-0402 3.3, XEP-0048 4.1: nobody else may see them. */
static const struct mk_pubsub_option many[] = { { "access_model", "whitelist" },
	{ "persist_items", "true" }, { "max_items", "max" }, { "send_last_published_item", "never" } };
static const struct mk_pubsub_option one[] = { { "access_model", "whitelist" },
	{ "persist_items", "true" }, { "max_items", "1" } };

/* The state of one change, owned by its job. */
struct work {
	struct mk_inst *inst, *pubsub_inst, *private_inst;
	const struct mk_pubsub_svc *pubsub;
	const struct mk_private_svc *private;
	struct mk_store *st;
	const struct mk_jid *user;
	struct bookmark *b;            /* those of XEP-0402                     */
	uint32_t n, size;
	const struct mk_elem *in_private, *in_pep;     /* <storage/>, or NULL   */
	struct mk_str private_text, pep_text;  /* the same as XML; n 0 for NULL */
	const char *pep_id;            /* of the item that holds in_pep         */
	bool old_is_private, new_is_private;   /* the two nodes; make_private   */
	int err;                       /* the first one                         */
};

static void noted(struct work *w, int err)
{
	if (err < 0 && err != -MK_ENOENT && w->err == 0)
		w->err = err;
}

static bool add(void *arg, const struct mk_pubsub_item *item)
{
	struct work *w = arg;
	struct bookmark *old = w->b;

	if (item->payload == NULL || !mk_elem_is(item->payload, "conference", NS_NEW))
		return true;
	if (w->n == w->size) {
		w->size = w->size * 2 + 16;
		w->b = mk_arena_alloc(mk_store_arena(w->st), w->size * sizeof *w->b);
		if (w->n != 0)
			memcpy(w->b, old, w->n * sizeof *old);
	}
	w->b[w->n++] = (struct bookmark){ convert_key(mk_store_arena(w->st), item->id), item->payload,
		item->id };
	return true;
}

static void read_items(struct work *w)
{
	w->n = w->size = 0;            /* add() makes a new array               */
	noted(w, w->pubsub->items(w->pubsub_inst, w->st, w->user, NS_NEW, 0, add, w));
}

/* The two copies of <storage/>; a missing one stays NULL. */
static void read_storages(struct work *w)
{
	struct mk_pubsub_item item = { .size = sizeof item };
	struct mk_elem *e = NULL;

	if (w->private != NULL)
		noted(w, w->private->get(w->private_inst, w->st, w->user, "storage", NS_OLD, &e));
	w->in_private = e;
	noted(w, w->pubsub->get(w->pubsub_inst, w->st, w->user, NS_OLD, NULL, &item));
	if (item.payload != NULL && mk_elem_is(item.payload, "storage", NS_OLD)) {
		w->in_pep = item.payload;
		w->pep_id = item.id;
		w->pep_text = mk_elem_write(mk_store_arena(w->st), w->in_pep);
	}
	if (e != NULL)
		w->private_text = mk_elem_write(mk_store_arena(w->st), e);
}

/* Reads the old places. Returns false if a service is missing or storage fails. */
static bool begin_old(struct work *w, struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	*w = (struct work){ .inst = i, .st = st, .user = user };
	w->pubsub = mk_service_get(i, "pubsub", 1, &w->pubsub_inst);
	w->private = mk_service_get(i, "private", 1, &w->private_inst);
	if (w->pubsub == NULL)
		return false;
	read_storages(w);
	return w->err == 0;
}

/* The same for all three places. */
static bool begin(struct work *w, struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	if (!begin_old(w, i, st, user))
		return false;
	read_items(w);
	return w->err == 0;
}

static int end(struct work *w)
{
	mk_metric_add(w->inst, w->err < 0 ? FAILED : CONVERTED, 1);
	if (w->err < 0)
		mk_log(w->inst, MK_WARN, "bookmarks could not be copied to all places", "user=%s",
			mk_jid_full(w->user));
	return w->err;
}

static const struct bookmark *find(const struct work *w, const char *room)
{
	for (uint32_t k = 0; k < w->n; k++)
		if (mk_streq(w->b[k].room, room))
			return &w->b[k];
	return NULL;
}

/* XEP-0411: a client may have made a node that others can read, or that keeps no items.
 * False: nothing may be copied there. */
static bool make_private(struct work *w, const char *node, bool *is_private)
{
	static const struct mk_pubsub_option closed[] = { { "access_model", "whitelist" },
		{ "persist_items", "true" } };
	int err = *is_private ? 0 : w->pubsub->configure(w->pubsub_inst, w->st, w->user, node, closed, 2);

	noted(w, err);
	*is_private = err == 0 || err == -MK_ENOENT;
	return *is_private;
}

/* ---- old places ----------------------------------------------------------------------------------- */

static bool are_old_places_equal(const struct work *w)
{
	return w->in_pep != NULL && mk_str_eq(w->private_text, w->pep_text);
}

/* Adds the items of XEP-0402 that s lacks, and writes it to those old places that differ. Ends s. */
static void write_storage(struct work *w, struct storage *s)
{
	const struct mk_pubsub_item item = { .size = sizeof item, .payload = s->elem,
		.id = w->pep_id != NULL ? w->pep_id : "current" };

	for (uint32_t k = w->n; k-- > 0;)
		if (storage_find(s, w->b[k].room) == NULL)
			storage_set(s, &w->b[k]);
	const struct mk_str text = mk_elem_write(s->arena, s->elem);

	if (w->private != NULL && !mk_str_eq(w->private_text, text))
		noted(w, w->private->set(w->private_inst, w->st, w->user, s->elem));
	if (!mk_str_eq(w->pep_text, text) && make_private(w, NS_OLD, &w->old_is_private))
		noted(w, mk_pubsub_publish_copy(w->pubsub, w->pubsub_inst, w->st, w->user, NS_OLD, &item,
			one, 3));
	storage_fini(s);
}

/* Adds the rooms that only the other old place (or NULL) has, unless the client has seen them. */
static void add_unseen(struct work *w, struct storage *s, const struct mk_elem *other,
	const struct storage *seen)
{
	for (const struct mk_elem *c = other != NULL ? mk_elem_first(other) : NULL; c != NULL;
	     c = mk_elem_next(c)) {
		const char *room = mk_elem_is(c, "conference", NS_OLD) ? convert_room(s->arena, c) : NULL;
		if (room != NULL && storage_find(s, room) == NULL && find(w, room) == NULL &&
		    (seen == NULL || storage_find(seen, room) == NULL))
			storage_add(s, c);
	}
}

/* Begins s with what both old places have. */
static void merge_storages(struct work *w, struct storage *s)
{
	storage_init(s, mk_store_arena(w->st), w->in_private != NULL ? w->in_private : w->in_pep);
	if (!are_old_places_equal(w))
		add_unseen(w, s, w->in_pep, NULL);
}

/* ---- from the old to the new ------------------------------------------------------------------------ */

/* Returns whether it has added an item. */
static bool publish(struct work *w, const struct mk_elem *old, const char *room, bool updates)
{
	const struct bookmark *b = find(w, room);
	struct mk_pubsub_item item = { .size = sizeof item, .id = b != NULL ? b->id : room };
	int err;

	if (b != NULL && (!updates || convert_same(b->conference, old)))
		return false;
	if (!make_private(w, NS_NEW, &w->new_is_private))
		return false;
	item.payload = convert_new(mk_store_arena(w->st), old, b != NULL ? b->conference : NULL);
	err = w->pubsub->publish(w->pubsub_inst, w->st, w->user, NS_NEW, &item, many, 4, NULL);
	noted(w, err);
	return b == NULL && err == 0;
}

/* Publishes the rooms of s. If some are new, it reads the items again, and returns whether the node has
 * dropped any for them. */
static bool publish_rooms(struct work *w, const struct storage *s, bool updates)
{
	uint32_t expected = w->n;

	for (const struct mk_elem *c = mk_elem_first(s->elem); c != NULL; c = mk_elem_next(c)) {
		const char *room = mk_elem_is(c, "conference", NS_OLD) ? convert_room(s->arena, c) : NULL;
		if (room != NULL && storage_find(s, room) == c)
			expected += publish(w, c, room, updates);
	}
	if (expected != w->n)
		read_items(w);
	return w->n < expected;
}

/* updates: also rooms that have an item. If the node is too small, it is enlarged and the items restored. */
static void publish_all(struct work *w, const struct storage *s, bool updates)
{
	static const struct mk_pubsub_option unlimited = { "max_items", "max" };
	const struct work before = *w;

	if (!publish_rooms(w, s, updates))
		return;
	noted(w, w->pubsub->configure(w->pubsub_inst, w->st, w->user, NS_NEW, &unlimited, 1));
	for (uint32_t k = 0; k < before.n; k++) {
		const struct mk_pubsub_item item = { .size = sizeof item, .id = before.b[k].id,
			.payload = before.b[k].conference };
		if (find(w, before.b[k].room) == NULL)
			noted(w, w->pubsub->publish(w->pubsub_inst, w->st, w->user, NS_NEW, &item, many, 4,
				NULL));
	}
	read_items(w);
	if (publish_rooms(w, s, updates))
		noted(w, -MK_ELIMIT);
}

/* A client has replaced `before` by `storage` at one old place. other: the copy at the other one. */
static void storage_replaced(struct work *w, const struct mk_elem *storage, const struct mk_elem *before,
	const struct mk_elem *other)
{
	struct storage s, seen;
	uint32_t kept = 0;

	storage_init(&s, mk_store_arena(w->st), storage);
	storage_init(&seen, s.arena, before);
	add_unseen(w, &s, other, before != other ? &seen : NULL);
	for (uint32_t k = 0; k < w->n; k++) {
		if (storage_find(&s, w->b[k].room) == NULL && storage_find(&seen, w->b[k].room) != NULL)
			noted(w, w->pubsub->retract(w->pubsub_inst, w->st, w->user, NS_NEW, w->b[k].id,
				true));
		else
			w->b[kept++] = w->b[k];
	}
	w->n = kept;
	storage_fini(&seen);
	publish_all(w, &s, true);
	write_storage(w, &s);
}

static void private_replaced(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, const struct mk_elem *before)
{
	struct work w;

	if (!mk_elem_is(e, "storage", NS_OLD))
		return;
	if (begin(&w, i, st, user))
		storage_replaced(&w, e, before, w.in_pep);
	end(&w);
}

static const struct mk_private_watch_svc private_watch = { .size = sizeof private_watch,
	.replaced = private_replaced };

/* ---- changes in PEP ------------------------------------------------------------------------------------ */

/* A client has changed the node of XEP-0402. */
static void items_changed(struct work *w, enum mk_pubsub_event what, const struct mk_pubsub_item *item)
{
	struct storage s;
	const char *room;
	const struct bookmark *b;

	merge_storages(w, &s);
	room = item != NULL ? convert_key(s.arena, item->id) : NULL;
	b = what == MK_PUBSUB_PUBLISHED ? find(w, room) : NULL;
	if (b != NULL)
		storage_set(&s, b);
	else
		storage_remove(&s, room);
	write_storage(w, &s);
}

/* Copies only this item, if the old places are equal and then have as many rooms as the node. False: nothing
 * was done, since they may lack other items. */
static bool copy_one(struct work *w, const struct mk_pubsub_item *item)
{
	struct storage s;
	uint64_t items;

	if (!are_old_places_equal(w) || item->payload == NULL ||
	    !mk_elem_is(item->payload, "conference", NS_NEW) || w->pubsub->count_items == NULL ||
	    w->pubsub->count_items(w->pubsub_inst, w->st, w->user, NS_NEW, &items) < 0)
		return false;
	merge_storages(w, &s);
	storage_set(&s, &(struct bookmark){ convert_key(s.arena, item->id), item->payload, item->id });
	if (s.rooms.count != items) {
		storage_fini(&s);
		return false;
	}
	write_storage(w, &s);
	return true;
}

static bool wants(struct mk_inst *, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && (mk_streq(node, NS_NEW) || mk_streq(node, NS_OLD));
}

static void pep_changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event what,
	const struct mk_jid *service, const char *node, const struct mk_pubsub_item *item,
	const struct mk_jid *by)
{
	bool is_old = mk_streq(node, NS_OLD);
	struct work w;

	/* Only clients' changes are copied. If the XEP-0048 item is removed, its rooms stay. */
	if (by == NULL || mk_jid_is_bare(by) || (is_old && (what != MK_PUBSUB_PUBLISHED ||
	    item->payload == NULL || !mk_elem_is(item->payload, "storage", NS_OLD))))
		return;
	if (!begin_old(&w, i, st, service) ||
	    (!is_old && what == MK_PUBSUB_PUBLISHED && copy_one(&w, item))) {
		end(&w);
		return;
	}
	read_items(&w);
	/* The previous item is gone, but private storage has its copy. */
	if (w.err == 0 && is_old)
		storage_replaced(&w, item->payload, item->is_first ? NULL : w.in_private, w.in_private);
	else if (w.err == 0)
		items_changed(&w, what, item);
	end(&w);
}
static const struct mk_pubsub_watch_svc pubsub_watch = { sizeof pubsub_watch, wants, pep_changed };

/* ---- those of another server ------------------------------------------------------------------- */

/* Gives each of the three places the rooms that only the others have. */
static void convert_all(struct work *w)
{
	struct storage s;

	if (w->n == 0 && w->in_private == NULL && w->in_pep == NULL)
		return;
	merge_storages(w, &s);
	publish_all(w, &s, false);
	write_storage(w, &s);
}

static int imported(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct work w;

	if (mk_portable_is_trial(p))
		return 0;
	if (begin(&w, i, st, user))
		convert_all(&w);
	return end(&w);
}

static const struct mk_portable_takes takes[] = { { "query", "jabber:iq:private", 0 }, { 0 } };
static const struct mk_portable_svc portable = { .size = sizeof portable, .what = "bookmarks", .takes = takes,
	.end = imported };

/* ---- for other plugins (svc/groups.h) -------------------------------------------- */

static int add_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room, const char *name, const char *password)
{
	struct mk_elem *conference = mk_elem_new(mk_store_arena(st), "conference", NS_OLD);
	struct storage s;
	struct work w;

	if (!begin(&w, i, st, user))
		return -MK_EAGAIN;
	merge_storages(&w, &s);
	if (find(&w, mk_jid_full(room)) != NULL || storage_find(&s, mk_jid_full(room)) != NULL) {
		storage_fini(&s);
		return 0;
	}
	mk_elem_set(conference, "jid", mk_jid_full(room));
	mk_elem_set(conference, "autojoin", "true");
	if (name != NULL && *name != '\0')
		mk_elem_set(conference, "name", name);
	if (password != NULL)
		mk_elem_add_text(conference, "password", NS_OLD, mk_strz(password));
	storage_add(&s, conference);
	publish_all(&w, &s, false);
	/* Siskin joins no room without a nickname. Apps that read XEP-0402 choose their own. */
	if ((conference = storage_find(&s, mk_jid_full(room))) != NULL)
		mk_elem_add_text(conference, "nick", NS_OLD, mk_jid_local(user));
	write_storage(&w, &s);
	return end(&w) < 0 ? w.err : 1;
}

static int update_room(struct work *w, const char *room, const char *old_name, const char *name,
	const char *password)
{
	struct mk_arena *a = mk_store_arena(w->st);
	const struct bookmark *b = find(w, room);
	struct mk_elem *wanted, *old_password;

	if (b == NULL)
		return 0;
	wanted = mk_elem_copy(a, b->conference);
	if (mk_str_eq(mk_strz(mk_elem_attr(wanted, "name")), mk_strz(old_name)))
		mk_elem_set(wanted, "name", name != NULL && *name != '\0' ? name : NULL);
	old_password = mk_elem_child(wanted, "password", NULL);
	if (password != NULL && old_password != NULL)
		mk_elem_remove(wanted, old_password);
	if (password != NULL && *password != '\0')
		mk_elem_add_text(wanted, "password", NS_NEW, mk_strz(password));
	if (convert_same(b->conference, wanted))
		return 0;
	publish(w, wanted, room, true);
	read_items(w);
	if (w->err == 0)
		items_changed(w, MK_PUBSUB_PUBLISHED,
			&(struct mk_pubsub_item){ .size = sizeof(struct mk_pubsub_item), .id = room });
	return end(w);
}

static int remove_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room)
{
	const struct mk_pubsub_item item = { .size = sizeof item, .id = mk_jid_full(room) };
	const struct bookmark *b;
	struct work w;

	if (!begin(&w, i, st, user))
		return -MK_EAGAIN;
	if ((b = find(&w, item.id)) != NULL) {
		noted(&w, w.pubsub->retract(w.pubsub_inst, st, user, NS_NEW, b->id, true));
		read_items(&w);
	}
	items_changed(&w, MK_PUBSUB_RETRACTED, &item);
	return end(&w);
}

/* At one login, a group and the defaults both add rooms. Each reads and rewrites the whole <storage/>. */
static pthread_mutex_t *lock_of(const struct mk_jid *user)
{
#define FOUR(x) x, x, x, x
	static pthread_mutex_t locks[] = { FOUR(PTHREAD_MUTEX_INITIALIZER), FOUR(PTHREAD_MUTEX_INITIALIZER) };

	return &locks[mk_jid_hash(user) % (sizeof locks / sizeof *locks)];
}

static int on_add_named(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room, const char *name, const char *password)
{
	int r;

	pthread_mutex_lock(lock_of(user));
	r = add_room(i, st, user, room, name, password);
	pthread_mutex_unlock(lock_of(user));
	return r;
}

static int on_add(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room)
{
	return on_add_named(i, st, user, room, NULL, NULL);
}

static int on_remove(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room)
{
	int r;

	pthread_mutex_lock(lock_of(user));
	r = remove_room(i, st, user, room);
	pthread_mutex_unlock(lock_of(user));
	return r;
}

static int on_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room, const char *old_name, const char *name, const char *password)
{
	struct work w;
	int r = -MK_EAGAIN;

	pthread_mutex_lock(lock_of(user));
	if (begin(&w, i, st, user))
		r = update_room(&w, mk_jid_full(room), old_name, name, password);
	pthread_mutex_unlock(lock_of(user));
	return r;
}
static const struct mk_bookmarks_svc for_plugins = { sizeof for_plugins, on_add, on_remove, on_add_named,
	on_update };

/* ---- commands -------------------------------------------------------------------- */

static int run_convert(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct work w;

	if (user == NULL)
		return -MK_EINVAL;
	if (begin(&w, i, st, user))
		convert_all(&w);
	return end(&w) < 0 ? cmd_no_storage(c) : 0;
}

static const struct mk_arg args[] = { { "user", MK_ARG_JID, false, "the bare JID of the account" }, { 0 } };
static const struct mk_command convert = { .size = sizeof convert, .name = "bookmarks convert",
	.rest = "POST /accounts/{user}/bookmarks/convert", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Copies a user's older bookmarks, which were stored without this plugin, to where new clients "
		"look for them.", .args = args, .run = run_convert };
static const struct mk_command *const commands[] = { &convert, NULL };

/* ---- life ------------------------------------------------------------------------ */

static int start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "pubsub-watch", 1, &pubsub_watch);

	if (r == 0)
		r = mk_service_offer(i, "private-watch", 1, &private_watch);
	if (r == 0)
		r = mk_service_offer(i, "portable", 1, &portable);
	if (r == 0)
		r = mk_service_offer(i, "bookmarks", 1, &for_plugins);
	if (r == 0)
		r = defaults_start(i);
	if (r == 0)
		r = mk_disco_feature(i, MK_DISCO_ACCOUNT, "urn:xmpp:bookmarks-conversion:0");
	if (r == 0)
		r = mk_disco_feature(i, MK_DISCO_ACCOUNT, NS_NEW "#compat");
	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_ACCOUNT, NS_NEW "#compat-pep");
}

static const char *const needs[] = { "svc:private/1", "svc:pubsub/1", NULL };
static const char *const gives[] = { "svc:private-watch/1", "svc:pubsub-watch/1", NULL };

MK_PLUGIN(bookmarks, "bookmarks", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Shows the same bookmarks to all clients (XEP-0402, XEP-0048).",
	.conf = &defaults_schema, .tables = defaults_tables, .check = defaults_check,
	.needs = needs, .gives = gives, .metrics = metrics, .commands = commands, .start = start)
