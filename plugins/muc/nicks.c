/*
 * muc/nicks.c - nicknames that are registered with the service, for all its rooms
 *
 * Works like the per-room registration of XEP-0045 7.10, with the form that clients of ejabberd and
 * MongooseIM know. Storage has the nicknames. So that nobody waits for storage to enter a room,
 * each node knows which ones are registered, from the first entry into a room on. For those, storage
 * tells whose they are.
 */
#include "nicks.h"

#include <meerkat/cache.h>
#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

#include "storage.h"

#define NS_REGISTER "jabber:iq:register"
#define VAR_NICK    "nick"

enum { N_DOMAIN, N_NICK, N_JID, N_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "nick", MK_TEXT, MK_COL_SORT },          /* prepared                  */
	{ "jid", MK_TEXT, MK_COL_INDEX },          /* bare                      */
	{ 0 }
};
const struct mk_table nicks_table = {
	.size = sizeof nicks_table, .version = 1, .name = "muc_nick", .columns = columns,
	.user = "jid",
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .feature = "rooms", .traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "nick", MK_ADDRESS_NONE, NULL }),
};

/* ---- which are registered -------------------------------------------------------------- */

static struct mk_table_cache *registered;

int nicks_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &nicks_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "nicks",
		.tables = cached, .flags = MK_TABLE_CACHE_LAZY | MK_TABLE_CACHE_KEYS_ONLY, .key_columns = 2 };

	return mk_table_cache_add(i, &spec, &registered);
}

bool nicks_is_free(const struct mk_jid *address, struct mk_str nick)
{
	const struct mk_str domain = mk_claim_domain(address);

	return domain.n == 0 || mk_table_cache_get(registered, mk_strz(mk_arena_printf(mk_turn_arena(),
		"%.*s/%.*s", (int)domain.n, domain.p, (int)nick.n, nick.p)), NULL, NULL) == 0;
}

/* ---- whose it is ----------------------------------------------------------------------- */

int nicks_check(struct mk_store *st, const struct mk_jid *address, struct mk_str nick,
	const struct mk_jid *jid, bool *is_taken_out)
{
	const struct mk_value key[2] = { mk_text(mk_claim_domain(address)), mk_text(nick) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &nicks_table, key, &row);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	*is_taken_out = s == MK_STORE_OK &&
		!mk_str_eq(mk_value_str(&row.v[N_JID]), mk_jid_bare(jid));
	return 0;
}

int nicks_of(struct mk_store *st, const struct mk_jid *address, const struct mk_jid *jid,
	struct mk_str *out)
{
	struct mk_value key = mk_text(mk_claim_domain(address));
	struct mk_value equals[N_COLUMNS] = { [N_JID] = mk_text(mk_jid_bare(jid)) };
	struct mk_range range = { .size = sizeof range, .limit = 1, .equals = equals };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &nicks_table, &key, &range, &rows);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	*out = s == MK_STORE_OK && rows.n != 0 ? mk_value_str(&rows.row[0].v[N_NICK]) : MK_STR_NONE;
	return 0;
}

int nicks_export(struct mk_inst *, struct mk_store *st, const struct mk_jid *service, struct mk_portable *p)
{
	const struct mk_value domain = mk_text(mk_claim_domain(service));
	struct mk_cursor c = { .table = &nicks_table, .partition = &domain };

	MK_EACH_ROW(row, st, &c) {
		struct mk_elem *e = mk_elem_new(mk_store_arena(st), "nickname", MK_NS_PORTABLE_SERVICE);

		mk_elem_set_str(e, "jid", mk_value_str(&row->v[N_JID]));
		mk_elem_text_add(e, mk_value_str(&row->v[N_NICK]));
		const char *at = strchr(mk_elem_attr(e, "jid"), '@');

		if (mk_portable_is_compared(p) || at == NULL || !mk_str_eqz(mk_value_str(&domain), at + 1))
			mk_portable_put(p, e);
	}
	return mk_store_code(c.status);
}

/* ---- registering --------------------------------------------------------------------------- */

static int describe(struct mk_inst *, struct mk_iq_req *q, struct mk_store *st)
{
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", NS_REGISTER), *x;
	const char *host = mk_jid_full(mk_iq_to(q));
	struct mk_str nick;
	int err = nicks_of(st, mk_iq_to(q), mk_iq_from(q), &nick);

	if (err < 0)
		return err;
	if (nick.n != 0) {
		mk_elem_add(query, "registered", NULL);
		mk_elem_add_text(query, "username", NULL, nick);
	}
	mk_elem_add_text(query, "instructions", NULL,
		MK_STR("Choose a nickname that nobody else can use in the rooms of this service."));
	x = mk_form_add(query, "form", NULL);
	mk_elem_add_text(x, "title", NULL,
		mk_strz(mk_arena_printf(mk_iq_arena(q), "Your nickname at %s", host)));
	mk_elem_add_text(x, "instructions", NULL, MK_STR("Enter the nickname to register."));
	mk_form_add_value(mk_form_add_field(x, VAR_NICK, "text-single", "Nickname", NULL), nick);
	mk_iq_result(q, query);
	return 0;
}

int nicks_set(struct mk_store *st, const struct mk_jid *service,
	const struct mk_jid *user, struct mk_str nick)
{
	struct mk_value domain = mk_text(mk_claim_domain(service));
	const struct mk_value now[N_COLUMNS] = { domain, mk_text(nick), mk_text(mk_jid_bare(user)) };
	enum mk_store_status s;
	struct mk_str old;
	bool is_taken = false;
	int err = nicks_of(st, service, user, &old);

	if (err < 0 || (nick.n != 0 && mk_str_eq(nick, old)))
		return err;
	/* Write the new nickname first, so that the user keeps the old one if it is taken. */
	if (nick.n != 0) {
		s = mk_put(st, &nicks_table, now, MK_NEW);
		if (s == MK_STORE_CONFLICT) {
			err = nicks_check(st, service, nick, user, &is_taken);
			if (err < 0)
				return err;
		} else if (s != MK_STORE_OK) {
			return mk_store_code(s);
		}
	}
	if (is_taken)
		return -MK_ECONFLICT;
	if (old.n != 0) {
		const struct mk_value key[2] = { domain, mk_text(old) };
		s = mk_delete(st, &nicks_table, key);
		if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
			return mk_store_code(s);
	}
	return 0;
}

/* In q's data: the prepared nickname, or "" to have none any more. */
static int write_nick(struct mk_inst *, struct mk_iq_req *q, struct mk_store *st)
{
	int err = nicks_set(st, mk_iq_to(q), mk_iq_from(q), mk_strz(*mk_iq_data(q)));

	if (err == -MK_ECONFLICT)
		mk_iq_error(q, MK_ERR_CONFLICT, NICK_TAKEN_TEXT);
	else if (err == 0)
		mk_iq_result(q, NULL);
	return err == -MK_ECONFLICT ? 0 : err;
}

/* The nickname that the request names, in the form or, as XEP-0077 has it, beside it. */
static struct mk_str wanted(const struct mk_elem *query)
{
	const struct mk_elem *x = mk_form_find(query, NULL);
	struct mk_str nick = x != NULL ? mk_form_value(x, VAR_NICK, 0) : MK_STR_NONE;

	if (nick.n == 0 && x != NULL)
		nick = mk_form_value(x, "muc#register_roomnick", 0);
	if (nick.n == 0)
		nick = mk_elem_child_text(query, "nick", NS_REGISTER);
	return nick.n != 0 ? nick : mk_elem_child_text(query, "username", NS_REGISTER);
}

/* True if it has answered a form that names no nickname to register, as MongooseIM does. */
static bool answer_like_mongooseim(struct mk_iq_req *q)
{
	const struct mk_elem *x = mk_form_find(mk_iq_payload(q), NULL);

	if (x == NULL)
		return false;
	if (mk_streq(mk_elem_attr(x, "type"), "cancel"))
		mk_iq_result(q, NULL);
	else if (!mk_streq(mk_elem_attr(x, "type"), "submit"))
		mk_iq_error(q, MK_ERR_BAD_REQUEST, NULL);
	else if (wanted(mk_iq_payload(q)).n == 0)
		mk_iq_error(q, MK_ERR_NOT_ACCEPTABLE, "The form has no nickname.");
	else
		return false;
	return true;
}

enum mk_verdict nicks_iq(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const struct mk_elem *query = mk_iq_payload(q);
	struct mk_jid *address = NULL;
	struct mk_str nick;

	if (!mk_iq_is_set(q))
		return mk_iq_job(q, describe);
	if (mk_elem_child(query, "remove", NS_REGISTER) != NULL) {
		*mk_iq_data(q) = mk_arena_strdup(mk_iq_arena(q), "");
		return mk_iq_job(q, write_nick);
	}
	if (mk_workaround(i, &wa_errors) && answer_like_mongooseim(q))
		return MK_DONE;
	nick = wanted(query);
	if (nick.n == 0)
		return MK_FAIL;
	if (mk_jid_with_resource(mk_iq_to(q), nick, &address) < 0) {
		mk_iq_error(q, MK_ERR_JID_MALFORMED, NULL);
		return MK_DONE;
	}
	nick = mk_jid_resource(address);
	if (!nick_is_ok(c, nick)) {
		mk_iq_error(q, MK_ERR_NOT_ACCEPTABLE, "The nickname is empty or too long.");
	} else {
		*mk_iq_data(q) = mk_arena_strndup(mk_iq_arena(q), nick.p, nick.n);
		mk_jid_unref(&address);
		return mk_iq_job(q, write_nick);
	}
	mk_jid_unref(&address);
	return MK_DONE;
}
