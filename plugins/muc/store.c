/*
 * muc/store.c - rooms in storage: their tables, reading one, writing what changes of it
 *
 * The partition of each table is the domain, so that a room and its affiliations change in
 * one transaction, and rooms are listed by name. Only persistent rooms have rows. What is
 * written is in change.c.
 */
#include "loaded.h"
#include "search.h"
#include "undecided.h"

#include <meerkat/check.h>
#include <meerkat/cursor.h>
#include <meerkat/removal.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/rights.h>
#include <meerkat/row_filter.h>
#include <meerkat/table_home.h>
#include <meerkat/update.h>

enum { R_DOMAIN, R_ROOM, R_NAME, R_DESC, R_LANG, R_PUBSUB, R_PASSWORD, R_MAX_USERS, R_HISTORY,
	R_SLOW, R_PUBLIC, R_MEMBERS_ONLY, R_MODERATED, R_LOGGED, R_SUBJECT_BY_ALL, R_INVITE,
	R_VISITOR_NICK, R_VISITOR_STATUS, R_ALLOW_PM, R_WHOIS, R_BROADCAST, R_GET_MEMBERS,
	R_SUBJECT, R_SUBJECT_NICK, R_SUBJECT_TIME, R_SECRET, R_HATS, R_VERSION,
	R_SUBJECT_ID, R_STRANGERS_SPEAK, R_SEVERAL_CLIENTS, R_PASSWORD_ID, R_COLUMNS };
static const struct mk_column room_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },          /* bare JID                  */
	{ "name", MK_TEXT, MK_COL_NULL },
	{ "description", MK_TEXT, MK_COL_NULL },
	{ "lang", MK_TEXT, MK_COL_NULL },
	{ "pubsub", MK_TEXT, MK_COL_NULL },
	{ "password", MK_TEXT, MK_COL_NULL },
	{ "max_users", MK_INT, 0 },                /* 0 = the service's         */
	{ "history", MK_INT, 0 },
	{ "slow_mode", MK_INT, 0 },                /* seconds                   */
	{ "is_public", MK_INT, MK_COL_INDEX },
	{ "members_only", MK_INT, 0 },
	{ "moderated", MK_INT, 0 },
	{ "logged", MK_INT, 0 },
	{ "occupants_set_subject", MK_INT, 0 },
	{ "members_invite", MK_INT, 0 },
	{ "visitors_change_nick", MK_INT, 0 },
	{ "visitors_send_status", MK_INT, 0 },
	{ "allow_pm", MK_INT, 0 },                 /* enum allow_pm             */
	{ "whois", MK_INT, 0 },                    /* enum whois                */
	{ "broadcast", MK_INT, 0 },                /* ROLE_BITs                 */
	{ "get_members", MK_INT, 0 },              /* config_access             */
	{ "subject", MK_TEXT, MK_COL_NULL },
	{ "subject_nick", MK_TEXT, MK_COL_NULL },
	{ "subject_time", MK_INT, 0 },             /* ms since 1970             */
	{ "secret", MK_BLOB, 0 },                  /* of occupant ids           */
	{ "hats", MK_TEXT, MK_COL_NULL },          /* as hats_write has them    */
	{ "affiliations", MK_INT, 0 },             /* their version (mav_hash)  */
	{ "subject_id", MK_TEXT, MK_COL_NULL },    /* occupant id (XEP-0421); since version 2 */
	{ "strangers_speak", MK_INT, MK_COL_NULL },        /* since version 3   */
	{ "several_clients", MK_INT, MK_COL_NULL },        /* since version 4   */
	{ "password_id", MK_INT, MK_COL_NULL },            /* since version 5   */
	{ 0 }
};
static const struct mk_table room_table = {
	.size = sizeof room_table, .version = 5, .name = "muc_room", .columns = room_columns,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "muc", .feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "room name description lang pubsub password subject subject_nick subject_id secret",
		  MK_ADDRESS_NONE, NULL },
		{ "hats", MK_ADDRESS_ERASED, NULL }),
};

enum { A_DOMAIN, A_ROOM, A_JID, A_USER, A_AFFILIATION, A_NICK, A_REASON, A_PASSWORD_ID, A_COLUMNS };
static const struct mk_column affil_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },           /* bare, or a domain         */
	{ "user", MK_TEXT, MK_COL_INDEX },         /* the same, to look for     */
	{ "affiliation", MK_INT, MK_COL_INDEX },   /* enum affil                */
	{ "nick", MK_TEXT, MK_COL_NULL },          /* reserved                  */
	{ "reason", MK_TEXT, MK_COL_NULL },
	{ "password_id", MK_INT, MK_COL_NULL },    /* since version 2           */
	{ 0 }
};
static const struct mk_table affil_table = {
	.size = sizeof affil_table, .version = 2, .name = "muc_affiliation",
	.columns = affil_columns, .user = "user",
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "muc", .feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP | MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES(
		{ "jid", MK_ADDRESS_ERASED, NULL },
		{ "room nick reason", MK_ADDRESS_NONE, NULL }),
};
enum { V_DOMAIN, V_ROOM, V_VCARD, V_AVATAR, V_COLUMNS };
static const struct mk_column vcard_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "vcard", MK_TEXT, 0 },
	{ "avatar", MK_TEXT, 0 },                  /* SHA-1 of photos, a line each */
	{ 0 }
};
static const struct mk_table vcard_table = {
	.size = sizeof vcard_table, .version = 1, .name = "muc_vcard", .columns = vcard_columns,
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "muc", .feature = "rooms", .traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "room vcard avatar", MK_ADDRESS_NONE, NULL }),
};
/* XEP-0502; apart from the room, as it is written while the room goes on. */
enum { M_DOMAIN, M_ROOM, M_HOUR, M_MESSAGES, M_COLUMNS };
static const struct mk_column activity_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "hour", MK_INT, 0 },                     /* since 1970                */
	{ "messages", MK_TEXT, 0 },                /* in it, and in those before */
	{ 0 }
};
static const struct mk_table activity_table = {
	.size = sizeof activity_table, .version = 1, .name = "muc_activity",
	.columns = activity_columns,
	.needs = MK_NEEDS(0), .feature = "rooms", .traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "room messages", MK_ADDRESS_NONE, NULL }),
};
const struct mk_table *const muc_tables[] = { &room_table, &affil_table, &vcard_table,
	&activity_table, &nicks_table, &tombstone_table, NULL };

enum { MOST_WRITES = 9000, ROWS = 1000 };

/* ---- rows ---------------------------------------------------------------------------- */

static struct mk_value text_or_none(const char *z)
{
	return z != NULL ? mk_textz(z) : mk_absent();
}

static char *text_of(const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);
	return v->type == 0 ? NULL : mk_strndup(s.p, s.n);
}

static void row_of(struct mk_arena *a, struct mk_value *v, const struct room *r,
	const struct config *c)
{
	struct mk_str hats = hats_write(a, r->hats);

	v[R_DOMAIN] = mk_text(r->domain);
	v[R_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[R_NAME] = text_or_none(c->name);
	v[R_DESC] = text_or_none(c->desc);
	v[R_LANG] = text_or_none(c->lang);
	v[R_PUBSUB] = text_or_none(c->pubsub);
	v[R_PASSWORD] = text_or_none(c->password);
	v[R_MAX_USERS] = mk_int(c->max_users);
	v[R_HISTORY] = mk_int(c->history);
	v[R_SLOW] = mk_int(c->slow_mode_s);
	v[R_PUBLIC] = mk_int(c->is_public);
	v[R_MEMBERS_ONLY] = mk_int(c->is_members_only);
	v[R_MODERATED] = mk_int(c->is_moderated);
	v[R_LOGGED] = mk_int(c->is_logged);
	v[R_SUBJECT_BY_ALL] = mk_int(c->occupants_set_subject);
	v[R_INVITE] = mk_int(c->members_invite);
	v[R_VISITOR_NICK] = mk_int(c->visitors_change_nick);
	v[R_VISITOR_STATUS] = mk_int(c->visitors_send_status);
	v[R_ALLOW_PM] = mk_int(c->allow_pm);
	v[R_WHOIS] = mk_int(c->whois);
	v[R_BROADCAST] = mk_int(c->broadcast);
	v[R_GET_MEMBERS] = mk_int(config_access(c));
	v[R_SUBJECT] = text_or_none(r->subject);
	v[R_SUBJECT_NICK] = text_or_none(r->subject_nick);
	v[R_SUBJECT_TIME] = mk_int(r->subject_ms);
	v[R_SECRET] = mk_blob(r->secret, sizeof r->secret);
	v[R_HATS] = hats.n != 0 ? mk_text(hats) : mk_absent();
	v[R_VERSION] = mk_int(r->affil_version);
	v[R_SUBJECT_ID] = text_or_none(r->subject_id);
	v[R_STRANGERS_SPEAK] = mk_int(c->strangers_speak);
	v[R_SEVERAL_CLIENTS] = mk_int(c->several_clients);
	v[R_PASSWORD_ID] = mk_int(c->password_id);
}

static void config_of(struct config *c, const struct mk_value *v)
{
	*c = (struct config){
		.name = text_of(&v[R_NAME]), .desc = text_of(&v[R_DESC]), .lang = text_of(&v[R_LANG]),
		.pubsub = text_of(&v[R_PUBSUB]), .password = text_of(&v[R_PASSWORD]),
		.max_users = v[R_MAX_USERS].as.i, .history = v[R_HISTORY].as.i,
		.slow_mode_s = v[R_SLOW].as.i, .is_persistent = true,
		.is_public = v[R_PUBLIC].as.i != 0, .is_members_only = v[R_MEMBERS_ONLY].as.i != 0,
		.is_moderated = v[R_MODERATED].as.i != 0, .is_logged = v[R_LOGGED].as.i != 0,
		.strangers_speak = v[R_STRANGERS_SPEAK].type != 0 && v[R_STRANGERS_SPEAK].as.i != 0,
		.several_clients = v[R_SEVERAL_CLIENTS].type == 0 || v[R_SEVERAL_CLIENTS].as.i != 0,
		.occupants_set_subject = v[R_SUBJECT_BY_ALL].as.i != 0,
		.members_invite = v[R_INVITE].as.i != 0,
		.visitors_change_nick = v[R_VISITOR_NICK].as.i != 0,
		.visitors_send_status = v[R_VISITOR_STATUS].as.i != 0,
		.allow_pm = (uint8_t)v[R_ALLOW_PM].as.i, .whois = (uint8_t)v[R_WHOIS].as.i,
		.broadcast = (uint8_t)v[R_BROADCAST].as.i,
		.password_id = v[R_PASSWORD_ID].type != 0 ? v[R_PASSWORD_ID].as.i : 0,
	};
	config_set_access(c, v[R_GET_MEMBERS].as.i);
}

static struct mk_str value_text(const struct mk_value *v)
{
	return v->type != 0 ? mk_value_str(v) : MK_STR_NONE;
}

static void affil_row(struct mk_value *v, const struct room *r, const struct mk_jid *jid,
	uint8_t affil, const char *nick, const char *reason, int64_t password_id)
{
	v[A_DOMAIN] = mk_text(r->domain);
	v[A_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[A_JID] = v[A_USER] = mk_text(mk_jid_bare(jid));
	v[A_AFFILIATION] = mk_int(affil);
	v[A_NICK] = text_or_none(nick);
	v[A_REASON] = text_or_none(reason);
	v[A_PASSWORD_ID] = mk_int(password_id);
}

/* ---- rows as text -------------------------------------------------------------------- */

static void row_pack(struct mk_elem *e, const struct mk_column *columns, const struct mk_value *v)
{
	for (; columns->name != NULL; columns++, v++) {
		if (v->type == MK_INT) {
			mk_elem_set_int(e, columns->name, v->as.i);
		} else if (v->type == MK_TEXT) {
			mk_elem_set_str(e, columns->name, mk_value_str(v));
		} else if (v->type == MK_BLOB) {
			char *text = mk_alloc(4 * (v->as.b.n / 3 + 1) + 1);
			mk_base64_encode(text, v->as.b.p, v->as.b.n);
			mk_elem_set(e, columns->name, text);
			mk_free(text);
		}
	}
}

/* Values that are missing, or wrong, are absent, or 0. */
static void row_unpack(struct mk_arena *a, const struct mk_elem *e, const struct mk_column *columns,
	struct mk_value *v)
{
	for (; columns->name != NULL; columns++, v++) {
		struct mk_str text = mk_strz(mk_elem_attr(e, columns->name));
		int64_t n = 0;
		int bytes;

		*v = mk_absent();
		if (columns->type == MK_INT) {
			int err = mk_parse_int(text, INT64_MIN, INT64_MAX, &n);
			if (err == 0 || !(columns->flags & MK_COL_NULL))
				*v = mk_int(n);
		} else if (columns->type == MK_TEXT && text.p != NULL) {
			*v = mk_text(text);
		} else if (columns->type == MK_BLOB) {
			char *to = mk_arena_alloc(a, text.n / 4 * 3 + 1);
			bytes = text.p != NULL ? mk_base64_decode(to, text.p, text.n) : 0;
			*v = mk_blob(to, bytes > 0 ? (size_t)bytes : 0);
		}
	}
}

struct packing { struct mk_elem *parent; const struct room *room; };

static void pack_affil(struct affil_entry *e, void *arg)
{
	const struct packing *x = arg;
	struct mk_value v[A_COLUMNS];

	affil_row(v, x->room, e->jid, e->affil, e->nick, e->reason, e->password_id);
	row_pack(mk_elem_add(x->parent, "affiliation", NULL), affil_columns, v);
}

struct mk_str store_pack(struct mk_arena *a, const struct room *r)
{
	struct mk_elem *e = mk_elem_new(a, "room", NULL);
	struct mk_value v[R_COLUMNS];

	row_of(a, v, r, &r->conf);
	row_pack(e, room_columns, v);
	mk_elem_set_int(e, "locked", r->is_locked);
	mk_elem_set_int(e, "persistent", r->conf.is_persistent);
	if (r->conf.has_temporary_archive)
		mk_elem_set(e, "temporary_archive", "1");
	mk_elem_set(e, "vcard", r->vcard);
	mk_elem_set(e, "avatar", r->avatar);
	room_affils_each(r, pack_affil, &(struct packing){ e, r });
	return mk_elem_write(a, e);
}

/* ---- reading one --------------------------------------------------------------------- */

static void load_free(struct loaded **lp)
{
	struct loaded *l = *lp;

	*lp = NULL;
	if (l == NULL)
		return;
	config_clear(&l->conf);
	for (uint32_t k = 0; k < l->n; k++) {
		mk_jid_unref(&l->affils[k].jid);
		mk_free(l->affils[k].nick);
		mk_free(l->affils[k].reason);
	}
	for (uint32_t k = 0; k < l->history_n; k++)
		mk_stanza_unref(&l->history[k].stanza);
	mk_free(l->history);
	mk_free(l->affils);
	mk_free(l->subject);
	mk_free(l->subject_nick);
	mk_free(l->subject_id);
	hats_free(&l->hats);
	mk_free(l->vcard);
	mk_free(l->avatar);
	mk_free(l->domain);
	mk_jid_unref(&l->jid);
	mk_free(l);
}

static void load_affil(struct loaded *l, struct mk_inst *i, const struct mk_value *v)
{
	struct loaded_affil *a;
	struct mk_jid *jid = NULL;

	if (mk_jid_parse(mk_value_str(&v[A_JID]), &jid) < 0) {
		mk_log(i, MK_ERROR, "a stored affiliation has an invalid address", "room=%s",
			mk_jid_full(l->jid));
		return;
	}
	if (l->n == l->size) {
		l->size += l->size / 2 + 8;
		l->affils = mk_realloc(l->affils, l->size * sizeof *l->affils);
	}
	a = &l->affils[l->n++];
	*a = (struct loaded_affil){ jid, text_of(&v[A_NICK]), text_of(&v[A_REASON]),
		(uint8_t)v[A_AFFILIATION].as.i, v[A_PASSWORD_ID].type != 0 ? v[A_PASSWORD_ID].as.i : 0 };
}

/* Rows of a room lie between these two keys: no address has a control character. */
static struct mk_str behind(struct mk_arena *a, struct mk_str room)
{
	return mk_strz(mk_arena_printf(a, "%.*s\x01", (int)room.n, room.p));
}

static int load_affils(struct loaded *l, struct mk_inst *i, struct mk_store *st)
{
	struct mk_str room = mk_strz(mk_jid_full(l->jid));
	struct mk_value key = mk_textz(l->domain);
	struct mk_value after[2] = { mk_text(room), mk_textz("") };
	const struct mk_value before[2] = { mk_text(behind(mk_store_arena(st), room)),
		mk_textz("") };
	struct mk_cursor c = { .table = &affil_table, .partition = &key, .after = after, .before = before,
		.first_page = ROWS };

	MK_EACH_ROW(row, st, &c)
		load_affil(l, i, row->v);
	return mk_store_code(c.status);
}

/* What the room's own row has. */
static void take_row(struct loaded *l, const struct mk_value *v)
{
	struct mk_str secret = mk_value_str(&v[R_SECRET]);

	config_of(&l->conf, v);
	l->subject = text_of(&v[R_SUBJECT]);
	l->subject_nick = text_of(&v[R_SUBJECT_NICK]);
	l->subject_id = text_of(&v[R_SUBJECT_ID]);
	l->subject_ms = v[R_SUBJECT_TIME].as.i;
	l->hats = hats_read(value_text(&v[R_HATS]));
	l->affil_version = v[R_VERSION].as.i;
	if (secret.n == sizeof l->secret)
		memcpy(l->secret, secret.p, secret.n);
}

/* l->is_found tells whether there is one. */
static int load_room(struct loaded *l, struct mk_inst *i, struct mk_store *st)
{
	const struct mk_value key[2] = { mk_textz(l->domain), mk_textz(mk_jid_full(l->jid)) };
	enum mk_store_status s;
	struct mk_row row;

	s = mk_get(st, &room_table, key, &row);
	if (s == MK_STORE_NOTFOUND)
		return 0;
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	take_row(l, row.v);
	s = mk_get(st, &vcard_table, key, &row);
	if (s == MK_STORE_OK) {
		l->vcard = text_of(&row.v[V_VCARD]);
		l->avatar = text_of(&row.v[V_AVATAR]);
	} else if (s != MK_STORE_NOTFOUND) {
		return mk_store_code(s);
	}
	s = mk_get(st, &activity_table, key, &row);
	if (s == MK_STORE_OK)
		activity_read(&l->activity, row.v[M_HOUR].as.i, mk_value_str(&row.v[M_MESSAGES]));
	else if (s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	l->is_found = true;
	if (l->conf.is_logged) {
		int err = archive_recent(i, st, l->jid, (uint32_t)l->conf.history, &l->history,
			&l->history_n);
		if (err < 0)
			return err;
	}
	int err = load_affils(l, i, st);

	for (uint32_t k = 0; k < l->n; k++)
		l->affil_version ^= mav_hash(l->affils[k].jid, (enum affil)l->affils[k].affil);
	return err < 0 ? err : undecided_load(i, st, l);
}

int room_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare,
	const struct mk_stanza *s, void **state_out)
{
	struct loaded *l = mk_alloc(sizeof *l);
	struct mk_str domain = mk_claim_domain(bare);
	int err;

	(void)s;
	l->jid = mk_jid_ref(bare);
	l->domain = mk_strndup(domain.p != NULL ? domain.p : "", domain.n);
	err = load_room(l, i, st);
	if (err < 0)
		mk_metric_add(i, FAILED, 1);
	if (err < 0 || !l->is_found)
		load_free(&l);
	*state_out = l;
	return err;
}

/* What another node had of a room without rows; NULL: nothing. */
static struct loaded *unpack(struct mk_inst *i, const struct mk_jid *room, const char *packed)
{
	struct mk_arena *a = mk_turn_arena();
	struct mk_value v[R_COLUMNS], affil[A_COLUMNS];
	struct loaded *l;
	struct mk_elem *e;

	if (packed == NULL || *packed == '\0' || mk_elem_read(a, mk_strz(packed), &e) < 0)
		return NULL;
	l = mk_alloc(sizeof *l);
	l->jid = mk_jid_ref(room);
	row_unpack(a, e, room_columns, v);
	take_row(l, v);
	l->conf.is_persistent = mk_streq(mk_elem_attr(e, "persistent"), "1");
	l->conf.has_temporary_archive = mk_elem_attr(e, "temporary_archive") != NULL;
	l->is_locked = mk_streq(mk_elem_attr(e, "locked"), "1");
	l->vcard = mk_elem_attr(e, "vcard") != NULL ? mk_strdup(mk_elem_attr(e, "vcard")) : NULL;
	l->avatar = mk_elem_attr(e, "avatar") != NULL ? mk_strdup(mk_elem_attr(e, "avatar")) : NULL;
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		row_unpack(a, c, affil_columns, affil);
		load_affil(l, i, affil);
	}
	return l;
}

static void swap(char **a, char **b)
{
	char *was = *a;

	*a = *b;
	*b = was;
}

/* r is as l has it, but for its occupants, their ids, and its history. */
static void take_over(struct room *r, struct loaded *l)
{
	struct config conf = r->conf;
	struct hats *hats = r->hats;

	r->conf = l->conf;
	l->conf = conf;
	r->hats = l->hats;
	l->hats = hats;
	r->is_stored = l->is_found;
	r->is_locked = l->is_locked;
	swap(&r->subject, &l->subject);
	swap(&r->subject_nick, &l->subject_nick);
	swap(&r->subject_id, &l->subject_id);
	swap(&r->vcard, &l->vcard);
	swap(&r->avatar, &l->avatar);
	r->subject_ms = l->subject_ms;
	r->affil_version = l->affil_version;
	for (uint32_t k = 0; k < l->n; k++) {
		room_set_affil(r, l->affils[k].jid, (enum affil)l->affils[k].affil,
			l->affils[k].nick, l->affils[k].reason);
		room_set_password_id(r, l->affils[k].jid, l->affils[k].password_id);
	}
}

void room_loaded(struct mk_inst *i, struct mk_entity *e, void *state)
{
	struct copy *c = muc_is_clustered(i) ? failover_take(mk_entity_jid(e)) : NULL;
	struct loaded *l = state;
	struct room *r;

	if (l == NULL && c != NULL)
		l = unpack(i, mk_entity_jid(e), c->stored != NULL ? c->stored : c->head);
	if (l != NULL && state == NULL)
		l->is_found = c->stored != NULL;
	if (l == NULL) {
		copy_free(&c);
		return;
	}
	r = room_open(i, e);
	take_over(r, l);
	memcpy(r->secret, l->secret, sizeof r->secret);
	r->activity = l->activity;
	listing_update(r);
	if (c != NULL)
		failover_restore(r, &c);
	else
		for (uint32_t k = 0; k < l->history_n; k++)
			history_add(r, l->history[k].stanza, l->history[k].time_ms, 0);
	mk_metric_add(i, LOADED, 1);
	undecided_open(r);
	room_check(r);
	load_free(&l);
	copy_free(&c);
}

void room_unload(void *state)
{
	struct loaded *l = state;

	load_free(&l);
}

bool room_refresh(struct room *r, void *state)
{
	struct loaded *l = state;

	if (l == NULL)
		return false;
	room_affils_clear(r);
	take_over(r, l);
	if (l->is_found && r->activity.hour == 0)
		r->activity = l->activity;
	undecided_open(r);
	listing_update(r);
	load_free(&l);
	return true;
}

/* ---- lists --------------------------------------------------------------------------- */

/* equals takes a value for each column. */
static const struct mk_value *equal_to(struct mk_arena *a, uint32_t columns, uint32_t at,
	struct mk_value v)
{
	struct mk_value *all = mk_arena_alloc(a, columns * sizeof *all);

	all[at] = v;
	return all;
}

int store_list(struct mk_store *st, struct mk_str domain, struct mk_str after,
	struct mk_str before, bool backward, bool hidden_too, uint32_t limit,
	struct stored_room **out, uint32_t *n_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value key = mk_text(domain), low = mk_text(after), high = mk_text(before);
	struct mk_range range = { .size = sizeof range, .limit = limit, .backward = backward,
		.after = after.n != 0 ? &low : NULL, .before = before.n != 0 ? &high : NULL,
		.equals = hidden_too ? NULL : equal_to(a, R_COLUMNS, R_PUBLIC, mk_int(1)) };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &room_table, &key, &range, &rows);

	*out = NULL;
	*n_out = 0;
	if (s == MK_STORE_NOTFOUND)
		return 0;
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	*out = mk_arena_alloc(a, (rows.n + 1) * sizeof **out);
	for (uint32_t k = 0; k < rows.n; k++)
		(*out)[k] = (struct stored_room){ mk_value_str(&rows.row[k].v[R_ROOM]),
			value_text(&rows.row[k].v[R_NAME]), rows.row[k].v[R_PUBLIC].as.i != 0, true };
	*n_out = rows.n;
	return 0;
}

int store_each_room(struct mk_store *st, struct mk_str domain, int (*fn)(void *arg, struct mk_str room),
	void *arg)
{
	const struct mk_value key = mk_text(domain);
	struct mk_cursor c = { .table = &room_table, .partition = &key };

	MK_EACH_ROW(row, st, &c) {
		const int r = fn(arg, mk_value_str(&row->v[R_ROOM]));

		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

static const char *text_in(struct mk_store *st, const struct mk_value *v)
{
	struct mk_str s = value_text(v);

	return s.n != 0 ? mk_arena_strndup(mk_store_arena(st), s.p, s.n) : "";
}

int store_channels(struct mk_store *st, struct mk_str domain, struct mk_arena *a, const char **after,
	channel_fn *fn, void *arg)
{
	enum { BATCH = 200 };
	struct mk_value key = mk_text(domain), low = mk_textz(*after);
	struct mk_range range = { .size = sizeof range, .limit = BATCH, .after = *after != NULL ? &low : NULL,
		.equals = equal_to(mk_store_arena(st), R_COLUMNS, R_PUBLIC, mk_int(1)) };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &room_table, &key, &range, &rows);

	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		fn(arg, &(struct channel){ .address = text_in(st, &v[R_ROOM]),
			.name = text_in(st, &v[R_NAME]), .description = text_in(st, &v[R_DESC]),
			.language = text_in(st, &v[R_LANG]),
			.is_open = v[R_MEMBERS_ONLY].as.i == 0 && v[R_PASSWORD].type == 0,
			.shows_addresses = v[R_WHOIS].as.i == WHOIS_ANYONE, .is_stored = true });
	}
	if (rows.n < BATCH)
		return 0;
	*after = mk_arena_strdup(a, text_in(st, &rows.row[rows.n - 1].v[R_ROOM]));
	return 1;
}

int store_count(struct mk_store *st, struct mk_str domain, struct mk_str before, uint64_t *out)
{
	struct mk_value key = mk_text(domain), high = mk_text(before);
	struct mk_range all = { .size = sizeof all, .before = before.n != 0 ? &high : NULL,
		.equals = equal_to(mk_store_arena(st), R_COLUMNS, R_PUBLIC, mk_int(1)) };
	enum mk_store_status s = mk_count_rows(st, &room_table, &key, &all, out);

	if (s == MK_STORE_NOTFOUND)
		*out = 0;
	return mk_store_failure(s);
}

int store_owned(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *jid,
	uint64_t *out)
{
	struct mk_value *equals = mk_arena_alloc(mk_store_arena(st), A_COLUMNS * sizeof *equals);
	struct mk_value key = mk_text(mk_claim_domain(room));
	struct mk_range range = { .size = sizeof range, .equals = equals };
	enum mk_store_status s;

	equals[A_USER] = mk_text(mk_jid_bare(jid));
	equals[A_AFFILIATION] = mk_int(AFFIL_OWNER);
	s = mk_count_rows(st, &affil_table, &key, &range, out);
	if (s == MK_STORE_NOTFOUND)
		*out = 0;
	return mk_store_failure(s);
}

int store_each_owned(struct mk_store *st, const struct mk_jid *user,
	void (*fn)(void *arg, struct mk_str room), void *arg)
{
	const struct mk_value domain = mk_text(mk_jid_domain(user));
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table, .partition = &domain, .equals = equals };

	MK_EACH_ROW(row, st, &c)
		if (row->v[A_AFFILIATION].as.i == AFFIL_OWNER)
			fn(arg, mk_value_str(&row->v[A_ROOM]));
	return mk_store_code(c.status);
}

/* ---- rooms without an owner ---------------------------------------------------------- */

#define NAME_AN_OWNER "name a new one with `meerkatctl muc affiliation ROOM USER owner`"

enum { OWNERLESS_NAMED = 20 };

/* The owners of the room with this key, and of the rooms that follow it in its domain. */
static enum mk_store_status read_owners(struct mk_store *st, const struct mk_value *key, uint32_t limit,
	struct mk_rows *out)
{
	const struct mk_value first[] = { key[R_ROOM], mk_textz("") };
	const struct mk_value equals[A_COLUMNS] = { [A_AFFILIATION] = mk_int(AFFIL_OWNER) };
	const struct mk_range r = { .size = sizeof r, .after = first, .equals = equals, .limit = limit };

	return mk_query(st, &affil_table, &key[R_DOMAIN], &r, out);
}

static bool is_of_room(const struct mk_row *affiliation, const struct mk_value *key)
{
	return mk_str_eq(mk_value_str(&affiliation->v[A_ROOM]), mk_value_str(&key[R_ROOM]));
}

static bool has_owner_among(const struct mk_rows *owners, const struct mk_value *key)
{
	for (uint32_t k = 0; k < owners->n; k++)
		if (is_of_room(&owners->row[k], key))
			return true;
	return false;
}

static bool is_checked(struct mk_inst *i, struct mk_check *c, struct mk_str name)
{
	struct mk_jid *domain = NULL;
	bool is = mk_jid_parse(name, &domain) == 0 && mk_streq(mk_domain_type(domain), mk_inst_type(i)) &&
		mk_check_covers(c, mk_jid_full(domain));

	mk_jid_unref(&domain);
	return is;
}

/* Nobody can enter a members-only room without members. `setup` makes one before there are accounts. */
static bool is_unused(struct mk_store *st, const struct mk_value *room)
{
	const struct mk_value first[] = { room[R_ROOM], mk_textz("") };
	const struct mk_range r = { .size = sizeof r, .after = first, .limit = 1 };
	struct mk_rows rows;

	return room[R_MEMBERS_ONLY].as.i != 0 &&
	       mk_query(st, &affil_table, &room[R_DOMAIN], &r, &rows) == MK_STORE_OK &&
	       (rows.n == 0 || !is_of_room(rows.row, room));
}

/* Adds to *found, and reports the first ones. False: storage has failed. */
static bool report_ownerless(struct mk_inst *i, struct mk_check *c, struct mk_store *st,
	const struct mk_rows *rooms, unsigned *found)
{
	struct mk_rows owners = { 0 };

	for (uint32_t k = 0; k < rooms->n && *found <= OWNERLESS_NAMED; k++) {
		const struct mk_value *v = rooms->row[k].v;

		if (has_owner_among(&owners, v) || !is_checked(i, c, mk_value_str(&v[R_DOMAIN])))
			continue;
		if (read_owners(st, v, 100, &owners) != MK_STORE_OK)
			return false;
		if (has_owner_among(&owners, v) || is_unused(st, v))
			continue;
		mk_check_report(c, MK_CHECK_WARNING, "muc", text_in(st, &v[R_ROOM]), NAME_AN_OWNER,
			"has no owner%s", ++*found > OWNERLESS_NAMED ? "; no further rooms were read" : "");
	}
	return true;
}

void store_check_owners(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	struct mk_cursor rooms = { .table = &room_table,
		.until = mk_now_usec() + 1000 * mk_check_timeout_ms(c) };
	unsigned found = 0;
	bool is_read = true;

	/* The admins own every room. Reading all rooms is too much for the run of every few minutes. */
	if (conf->admins.n != 0 || !mk_check_may_probe(c))
		return;
	MK_EACH_PAGE(page, st, &rooms)
		if (!(is_read = report_ownerless(i, c, st, page, &found)) || found > OWNERLESS_NAMED)
			break;
	if (!is_read || rooms.status != MK_STORE_OK)
		mk_check_report(c, MK_CHECK_SKIPPED, "muc", mk_inst_type(i), NULL,
			"not all rooms were checked for an owner, because %s",
			rooms.has_timed_out ? "that takes longer than check.timeout" : "storage has failed");
}

/* ---- an account that is no more ------------------------------------------------------ */

#define REMOVED      "removed"         /* message to the home of a stored room  */
#define AFFILIATIONS "affiliations"    /* as a cache; its keys are bare JIDs    */

/* The next owner of the name is somebody else. r may be gone afterwards. */
static void forget_in(struct room *r, const struct mk_jid *user)
{
	uint32_t seats = r->seats_n;

	room_forget_account(r, user);
	if (r->seats_n != seats)
		room_check(r);
}

/* No row leads to a room that is not stored, so each worker looks through its own. */
static void forget_in_temporary_rooms(struct mk_inst *i, struct mk_str key)
{
	struct mk_jid *user = NULL;

	if (key.n == 0 || mk_jid_parse(key, &user) < 0)
		return;
	for (struct room *r = rooms_first(), *next; r != NULL; r = next) {
		next = r->next;
		if (r->inst == i && !r->is_stored)
			forget_in(r, user);
	}
	mk_jid_unref(&user);
}

static void affil_forget(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct room *r = room_peek(e);
	struct mk_jid *user = NULL;

	(void)i;
	(void)q;
	if (r != NULL && mk_jid_parse(m->bytes, &user) == 0)
		forget_in(r, user);
	mk_jid_unref(&user);
}

static void tell_room(struct mk_inst *i, struct mk_str address, const struct mk_jid *user)
{
	struct mk_jid *room = NULL;

	if (mk_jid_parse(address, &room) == 0)
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = REMOVED, .node = MK_CLUSTER_HOME, .about = room,
			.bytes = mk_jid_bare(user) });
	mk_jid_unref(&room);
}

/* v is the affiliation of a removed account, which is still stored. */
static void warn_if_last_owner(struct mk_inst *i, struct mk_store *st, const struct mk_value *v)
{
	struct mk_str room = mk_value_str(&v[A_ROOM]);
	struct mk_rows owners;

	if (v[A_AFFILIATION].as.i != AFFIL_OWNER || read_owners(st, v, 2, &owners) != MK_STORE_OK ||
	    (owners.n == 2 && is_of_room(&owners.row[1], v)))
		return;
	mk_log(i, MK_WARN, "a removed account was a room's only owner; " NAME_AN_OWNER, "room=%.*s",
		(int)room.n, room.p);
	mk_removal_warn(mk_arena_printf(mk_store_arena(st), "%.*s has lost its only owner; " NAME_AN_OWNER,
		(int)room.n, room.p));
}

static int tell_stored_rooms(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	struct mk_value key = mk_text(domain);
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table, .partition = &key, .equals = equals,
		.must_finish = true };

	MK_EACH_ROW(row, st, &c) {
		tell_room(i, mk_value_str(&row->v[A_ROOM]), user);
		warn_if_last_owner(i, st, row->v);
	}
	return mk_store_code(c.status);
}

static int account_removed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	mk_cluster_forget(i, AFFILIATIONS, mk_jid_bare(user));
	return mk_removal_each_domain_naming(i, st, &affil_table, A_USER, user, tell_stored_rooms, NULL);
}

/* `storage erase`. A ban is the room's decision, and stays. */
static int erase_affiliations(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	const struct mk_value key = mk_text(domain);
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table, .partition = &key, .equals = equals,
		.must_finish = true };

	MK_EACH_ROW(row, st, &c) {
		if (row->v[A_AFFILIATION].as.i == AFFIL_OUTCAST)
			continue;
		warn_if_last_owner(i, st, row->v);
		int r = mk_store_failure(mk_delete(st, &affil_table, row->v));
		tell_room(i, mk_value_str(&row->v[A_ROOM]), user);
		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

static int erase_in_all_domains(struct mk_inst *i, struct mk_store *st, const struct mk_jid *who)
{
	return mk_removal_each_domain_naming(i, st, &affil_table, A_USER, who, erase_affiliations,
		erase_affiliations);
}

static int account_erased(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int err = mk_domain_type(user) == NULL ? erase_affiliations(i, st, user, mk_jid_domain(user)) : 0;

	return err < 0 ? err : erase_in_all_domains(i, st, user);
}

static void forget_hats(struct mk_inst *i, const struct mk_rights_change *c)
{
	for (struct room *r = c->reason == MK_CHANGE_REMOVED ? rooms_first() : NULL; r != NULL; r = r->next)
		if (r->inst == i && hats_take_all(r->hats, c->who))
			replica_head(r);
}

static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	forget_hats(i, c);
	/* A reload names nobody. */
	for (struct room *r = c->who == NULL ? rooms_first() : NULL, *next; r != NULL; r = next) {
		next = r->next;
		if (r->inst == i)
			room_renew_owners(r);
	}
}

static int erase_hats_of_room(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_row *found)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_value v[R_COLUMNS];
	struct mk_row row;

	(void)i;
	MK_UPDATE(&room_table, mk_value_str(&found->v[1]), MK_STR_NONE, s == MK_STORE_CONFLICT) {
		struct hats *hats;

		if ((s = mk_get(st, &room_table, found->v, &row)) != MK_STORE_OK)
			break;
		hats = hats_read(value_text(&row.v[R_HATS]));
		if (hats_take_all(hats, c->who)) {
			memcpy(v, row.v, sizeof v);
			v[R_HATS] = mk_text(hats_write(mk_store_arena(st), hats));
			s = mk_put(st, &room_table, v, row.version);
		}
		hats_free(&hats);
	}
	return mk_store_failure(s);
}

static int erase_hats(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	/* hats_write puts each wearer into a <user/>. */
	static const struct mk_row_filter worn = { .column = R_HATS, .contains = "user" };

	return mk_rights_search_where(i, st, c, &room_table, &worn, erase_hats_of_room);
}

/* A whole domain can have an affiliation too, which the next owner of its name must not inherit. */
static int revoke_grants(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	int err = erase_hats(i, st, c);

	if (err < 0 || c->reason != MK_CHANGE_REMOVED || mk_jid_local(c->who).n != 0)
		return err;
	mk_cluster_forget(i, AFFILIATIONS, mk_jid_bare(c->who));
	return erase_in_all_domains(i, st, c->who);
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, revoke_grants };
	static const struct mk_removal_svc removal = { sizeof removal, account_removed };
	static const struct mk_removal_svc erasure = { sizeof erasure, account_erased };
	int err = mk_cluster_handle(i, REMOVED, 1, affil_forget);

	if (err == 0)
		err = mk_service_offer(i, MK_ERASURE, 1, &erasure);
	if (err == 0)
		err = mk_rights_watch(i, &watcher);
	if (err == 0)
		err = mk_cluster_cache(i, AFFILIATIONS, forget_in_temporary_rooms);
	return err < 0 ? err : mk_service_offer(i, MK_REMOVAL, 1, &removal);
}

/* ---- writing ------------------------------------------------------------------------- */

struct batch { struct mk_write *w; uint32_t n, size; struct mk_arena *arena; };

static struct mk_value *batch_row(struct batch *b, uint32_t op, const struct mk_table *t,
	uint32_t columns)
{
	struct mk_value *row = mk_arena_alloc(b->arena, columns * sizeof *row);

	b->w[b->n++] = (struct mk_write){ op, t, row, MK_ANY };
	return row;
}

static void batch_affil(struct batch *b, const struct room *r, const struct mk_jid *jid,
	uint8_t affil, const char *nick, const char *reason, int64_t password_id)
{
	bool is_row = needs_entry((enum affil)affil, nick, reason);
	struct mk_value *v = batch_row(b, is_row ? MK_WRITE_PUT : MK_WRITE_DELETE, &affil_table,
		A_COLUMNS);

	affil_row(v, r, jid, affil, nick, reason, password_id);
}

static void batch_vcard(struct batch *b, const struct room *r, const char *vcard,
	const char *avatar)
{
	struct mk_value *v = batch_row(b, vcard != NULL ? MK_WRITE_PUT : MK_WRITE_DELETE,
		&vcard_table, V_COLUMNS);

	v[V_DOMAIN] = mk_text(r->domain);
	v[V_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[V_VCARD] = mk_textz(vcard != NULL ? vcard : "");
	v[V_AVATAR] = mk_textz(avatar != NULL ? avatar : "");
}

struct all { struct batch *b; const struct room *r; };

static void batch_one(struct affil_entry *e, void *arg)
{
	struct all *x = arg;
	batch_affil(x->b, x->r, e->jid, e->affil, e->nick, e->reason, e->password_id);
}

struct mk_str store_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid)
{
	const struct mk_value key[2] = { mk_text(mk_claim_domain(jid)), mk_textz(mk_jid_full(jid)) };
	struct mk_row row;

	if (!mk_claim_is_of(i, jid) || mk_get(st, &room_table, key, &row) != MK_STORE_OK)
		return MK_STR_NONE;
	return value_text(&row.v[R_NAME]);
}

int store_has_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid)
{
	const struct mk_value key[2] = { mk_text(mk_claim_domain(jid)), mk_textz(mk_jid_full(jid)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &room_table, key, &row);

	(void)i;
	return s == MK_STORE_OK ? 1 : mk_store_failure(s);
}

int store_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid, bool keeps_archive)
{
	struct mk_str room = mk_strz(mk_jid_full(jid));
	struct mk_value key = mk_text(mk_claim_domain(jid));
	const struct mk_value after[2] = { mk_text(room), mk_textz("") };
	const struct mk_value before[2] = { mk_text(behind(mk_store_arena(st), room)),
		mk_textz("") };
	struct mk_range range = { .size = sizeof range, .after = after, .before = before };
	const struct mk_value row[2] = { key, mk_text(room) };
	uint64_t n;
	/* The room first: what is left over belongs to nobody, and goes when one of that
	 * name is made. */
	enum mk_store_status s = mk_delete(st, &room_table, row);

	if (s == MK_STORE_OK || s == MK_STORE_NOTFOUND)
		s = mk_delete(st, &vcard_table, row);
	if (s == MK_STORE_OK || s == MK_STORE_NOTFOUND)
		s = mk_delete(st, &activity_table, row);
	if (s == MK_STORE_OK || s == MK_STORE_NOTFOUND)
		s = mk_delete_range(st, &affil_table, &key, &range, &n);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	int err = mk_room_data_erase(i, st, jid);
	if (err < 0 || keeps_archive)
		return err;
	watch_gone(i, st, jid);
	return archive_erase(i, st, jid);
}

static void add_hash(struct affil_entry *e, void *hashes)
{
	*(int64_t *)hashes ^= mav_hash(e->jid, (enum affil)e->affil);
}

/* What the room's row has after c; see mav_hash. */
static int64_t stored_version(const struct room *r, const struct room_change *c)
{
	int64_t version = r->affil_version, hashes = 0;

	room_affils_each(r, add_hash, &hashes);
	for (const struct affil_change *f = c->affils; f != NULL; f = f->next) {
		const struct affil_change *later = f->next;

		while (later != NULL && !mk_jid_eq(later->jid, f->jid))
			later = later->next;
		if (later == NULL)
			hashes ^= mav_hash(f->jid, f->was) ^ mav_hash(f->jid, f->affil);
		version = f->until;
	}
	return version ^ hashes;
}

int store_write(struct mk_store *st, const struct room *r, const struct room_change *c)
{
	struct batch b = { .arena = mk_store_arena(st), .size = r->affils.count + 3 };
	struct mk_value *row;
	enum mk_store_status s;

	for (const struct affil_change *f = c->affils; f != NULL; f = f->next)
		b.size++;
	b.w = mk_arena_alloc(b.arena, b.size * sizeof *b.w);
	if (!r->is_stored) {
		struct all x = { &b, r };
		room_affils_each(r, batch_one, &x);
	}
	for (const struct affil_change *f = c->affils; f != NULL; f = f->next)
		batch_affil(&b, r, f->jid, f->affil, f->nick, f->reason, f->password_id);
	const struct affil_entry *e = c->confirms_password ? room_affil_entry(r, c->by) : NULL;

	if (e != NULL && mk_jid_bare_eq(e->jid, c->by))
		batch_affil(&b, r, e->jid, e->affil, e->nick, e->reason, r->conf.password_id);
	if (c->sets_vcard || (!r->is_stored && r->vcard != NULL))
		batch_vcard(&b, r, c->sets_vcard ? c->vcard : r->vcard,
			c->sets_vcard ? c->avatar : r->avatar);
	if (!r->is_stored || c->conf != NULL || c->affils != NULL || c->sets_subject ||
	    c->sets_hats) {
		row = batch_row(&b, MK_WRITE_PUT, &room_table, R_COLUMNS);
		row_of(b.arena, row, r, c->conf != NULL ? c->conf : &r->conf);
		if (c->sets_subject) {
			row[R_SUBJECT] = text_or_none(c->subject);
			row[R_SUBJECT_NICK] = text_or_none(c->subject_nick);
			row[R_SUBJECT_ID] = text_or_none(c->subject_id);
			row[R_SUBJECT_TIME] = mk_int(c->time_ms);
		}
		if (c->sets_hats)
			row[R_HATS] = c->hats.n != 0 ? mk_text(c->hats) : mk_absent();
		row[R_VERSION] = mk_int(stored_version(r, c));
	}
	/* The room's own row is last: a room is there when all of it is. */
	for (uint32_t at = 0; at < b.n; at += MOST_WRITES) {
		uint32_t n = b.n - at < MOST_WRITES ? b.n - at : MOST_WRITES;
		s = mk_batch(st, b.w + at, n, NULL);
		if (s != MK_STORE_OK)
			return mk_store_code(s);
	}
	return 0;
}

/* ---- how much is said ---------------------------------------------------------------- */

enum { ACTIVITY_MS = 10 * 60 * 1000 };

/* A copy: the room isn't held, and may go meanwhile. */
struct spoken { struct mk_arena *arena; struct mk_value row[M_COLUMNS]; };

/* Job. If it fails, the next one has all that this one had. */
static void write_spoken(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct spoken *s = data;

	if (mk_put(st, &activity_table, s->row, MK_ANY) != MK_STORE_OK)
		mk_metric_add(i, FAILED, 1);
}

static void spoken_written(struct mk_inst *i, void *data)
{
	struct mk_arena *a = ((struct spoken *)data)->arena;

	(void)i;
	mk_arena_free(&a);
}

void activity_save(struct room *r)
{
	struct mk_arena *a;
	struct spoken *s;

	if (!r->is_stored || !r->is_activity_new)
		return;
	a = mk_arena_new();
	s = mk_arena_alloc(a, sizeof *s);
	s->arena = a;
	s->row[M_DOMAIN] = mk_textz(mk_arena_strndup(a, r->domain.p, r->domain.n));
	s->row[M_ROOM] = mk_textz(mk_arena_strdup(a, mk_jid_full(r->jid)));
	s->row[M_HOUR] = mk_int(r->activity.hour);
	s->row[M_MESSAGES] = mk_textz(activity_write(a, &r->activity));
	r->is_activity_new = false;
	r->activity_due = mk_now_usec() + (mk_usec)ACTIVITY_MS * 1000;
	mk_job(r->inst, write_spoken, spoken_written, s);
}

void room_spoke(struct room *r)
{
	activity_count(&r->activity, mk_wall_ms() / HOUR_MS);
	r->is_activity_new = true;
	if (mk_now_usec() >= r->activity_due)
		activity_save(r);
}
