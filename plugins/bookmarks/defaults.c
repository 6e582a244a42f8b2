/*
 * bookmarks/defaults.c - bookmarks that every account gets
 *
 * They are added at a login, so existing accounts and those of a directory get them, too. A table records
 * that, so that a bookmark does not come back after its user has deleted it.
 */
#include "defaults.h"

#include <meerkat/svc/groups.h>

#define HOST "@HOST@"

struct defaults_conf { struct mk_conf_list defaults; };
static const struct mk_conf_item items[] = {
	MK_CONF_LST(struct defaults_conf, defaults, NULL, MK_SYNTAX_ADDRESS,
		"Rooms for which each account gets a bookmark with autojoin, once. " HOST " at the end "
		"stands for the account's domain."),
	{ 0 }
};
const struct mk_conf_schema defaults_schema = MK_CONF_SCHEMA(struct defaults_conf, items);

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT }, { "since", MK_INT, 0 }, { 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "bookmark_default",
	.columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "room", MK_ADDRESS_NONE, NULL }) };
const struct mk_table *const defaults_tables[] = { &table, NULL };

/* A new reference, or NULL if it is not the address of a room. */
static struct mk_jid *room_for(const char *setting, struct mk_str domain)
{
	const char *host = strstr(setting, HOST);
	struct mk_arena *a = mk_arena_new();
	struct mk_jid *room = NULL;

	if (mk_streq(host, HOST))
		setting = mk_arena_printf(a, "%.*s%.*s", (int)(host - setting), setting, (int)domain.n,
			domain.p);
	if (mk_jid_parsez(setting, &room) == 0 && (mk_jid_local(room).n == 0 || !mk_jid_is_bare(room)))
		mk_jid_unref(&room);
	mk_arena_free(&a);
	return room;
}

int defaults_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct defaults_conf *c = mk_conf_view_values(v);

	for (uint32_t k = 0; k < c->defaults.n; k++) {
		struct mk_jid *room = room_for(c->defaults.v[k], MK_STR("example.org"));

		if (room == NULL) {
			mk_conf_refuse(v, d, "defaults", "'%s' is not the address of a room",
				c->defaults.v[k]);
			return -MK_EINVAL;
		}
		mk_jid_unref(&room);
	}
	return 0;
}

/* After a failure, the next login tries again. An anonymous user has no account. */
static void add_once(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_text(mk_jid_bare(room)), mk_int(mk_wall_ms()) };
	struct mk_inst *giver;
	const struct mk_bookmarks_svc *bookmarks = mk_service_get(i, "bookmarks", 1, &giver);
	struct mk_row found;

	if (bookmarks != NULL && mk_get(st, &table, row, &found) == MK_STORE_NOTFOUND &&
	    mk_account_exists(st, user) == MK_AUTH_YES && bookmarks->add(giver, st, user, room) >= 0)
		mk_put(st, &table, row, MK_ANY);
}

static void work(struct mk_inst *i, struct mk_store *st, void *user)
{
	const struct defaults_conf *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->defaults.n; k++) {
		struct mk_jid *room = room_for(c->defaults.v[k], mk_jid_domain(user));

		if (room != NULL)
			add_once(i, st, user, room);
		mk_jid_unref(&room);
	}
}

static void done(struct mk_inst *, void *data)
{
	struct mk_jid *user = data;

	mk_entity_release(mk_entity_find(user));
	mk_jid_unref(&user);
}

/* Not a stored handler, so that a server without defaults starts no job. */
static void on_login(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct defaults_conf *c = mk_inst_conf(i);

	if (c->defaults.n == 0)
		return;
	mk_entity_hold(ev->entity);
	mk_job(i, work, done, mk_jid_ref(mk_entity_jid(ev->entity)));
}

int defaults_start(struct mk_inst *i) { return mk_on_session_open(i, MK_PRIO_LAST + 21, on_login); }
