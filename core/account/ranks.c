/*
 * account/ranks.c - the stored lists of administrators (meerkat/account.h)
 *
 * They protect these accounts while the plugin that names them does not run, and grant nothing. Each node
 * has all lists in memory. A node that changes one sends it to the others. Any thread.
 */
#include "account/record.h"

#include <meerkat/table_home.h>

#include <pthread.h>

#include "account/record_cache.h"
#include "account/rights.h"
#include "base/buf.h"
#include "cache/cache.h"
#include "cache/writes.h"
#include "domain/domain.h"
#include "store/store.h"
#include "base/ban.h"

#define MESSAGE "administrators"       /* the host type, a NUL, and the members */

struct member { struct mk_name_hash name; uint8_t rights; };
_Static_assert(sizeof(struct member) == 17, "members are stored as they are in memory");

enum { C_SCOPE, C_HOST_TYPE, C_MEMBERS };
static const struct mk_column columns[] = {
	[C_SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },    /* "*", so that it stays when a domain goes */
	[C_HOST_TYPE] = { "host_type", MK_TEXT, MK_COL_SORT }, /* "": all of them       */
	[C_MEMBERS] = { "members", MK_BLOB, 0 },
	{ 0 }
};
const struct mk_table mk_rank_table = { .size = sizeof mk_rank_table, .version = 1, .name = "account_rank",
	.columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "host_type", MK_ADDRESS_NONE, NULL },
		{ "members", MK_ADDRESS_KEPT, "hashes of the names that are reserved for administrators" }) };

static struct mk_table_cache *lists;
/* Held while storage is used, so that an older list never replaces a newer one. */
static pthread_mutex_t storing = PTHREAD_MUTEX_INITIALIZER;

static void set_list(struct mk_str host_type, struct mk_str members)
{
	const struct mk_value row[] = { mk_textz("*"), mk_text(host_type), mk_blob(members.p, members.n) };
	struct mk_buf key = { 0 };

	mk_table_cache_put(lists, mk_cache_key(&key, row, 2, false), members.n != 0 ? row : NULL);
	mk_buf_free(&key);
}

struct search { const struct mk_jid *account; const char *host_type; enum mk_rights rank; };

static void search_list(void *arg, const struct mk_value *row)
{
	const struct mk_str type = mk_value_str(&row[C_HOST_TYPE]), members = mk_value_str(&row[C_MEMBERS]);
	const struct member *m = (const struct member *)members.p;
	struct search *s = arg;

	if (members.n == 0 || (type.n != 0 && !mk_str_eqz(type, s->host_type)))
		return;
	const struct mk_name_hash name = mk_name_hash(mk_jid_bare(s->account));
	for (size_t k = 0; k < members.n / sizeof *m; k++)
		if (m[k].rights > s->rank && memcmp(&m[k].name, &name, sizeof name) == 0)
			s->rank = (enum mk_rights)m[k].rights;
}

enum mk_rights mk_account_rank(const struct mk_jid *account)
{
	const struct mk_str name = mk_jid_domain(account);
	const struct mk_domain *d = mk_domain_find_any(name.p, name.n);
	struct search s = { account, d != NULL ? d->type->name : NULL, mk_account_rights(account) };

	if (d != NULL)
		mk_table_cache_get(lists, MK_STR_NONE, search_list, &s);
	return s.rank;
}

/* ---- storage and other nodes ----------------------------------------------------------------- */

int mk_ranks_load(struct mk_store *st)
{
	static const struct mk_table *const tables[] = { &mk_rank_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "ranks",
		.tables = tables, .key_columns = 2 };

	return mk_table_cache_load(&spec, &lists, st) < 0 ? -MK_EAGAIN : 0;
}

static void on_message(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	size_t n = m->bytes.n != 0 ? strnlen(m->bytes.p, m->bytes.n) : 0;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (n < m->bytes.n)
		set_list((struct mk_str){ m->bytes.p, n },
			(struct mk_str){ m->bytes.p + n + 1, m->bytes.n - n - 1 });
}

void mk_ranks_cluster_start(void) { mk_cluster_handle(NULL, MESSAGE, 1, on_message); }

/* 1, 0 if storage has this list already, or -MK_EAGAIN. */
static int store_list(struct mk_store *st, struct mk_str host_type, struct mk_str members)
{
	const struct mk_value row[] = { mk_textz("*"), mk_text(host_type), mk_blob(members.p, members.n) };
	struct mk_row stored;
	enum mk_store_status s = mk_get(st, &mk_rank_table, row, &stored);

	if (s > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	if (s == MK_STORE_OK ? mk_str_eq(mk_value_str(&stored.v[C_MEMBERS]), members) : members.n == 0)
		return 0;
	return mk_put(st, &mk_rank_table, row, MK_ANY) == MK_STORE_OK ? 1 : -MK_EAGAIN;
}

int mk_administrators_store(struct mk_store *st, const char *host_type, const struct mk_administrator *list,
	size_t n)
{
	const struct mk_str type = mk_strz(host_type != NULL ? host_type : "");
	struct mk_buf message = { 0 };
	int r = 0;

	mk_buf_add(&message, type.p, type.n + 1);
	for (size_t k = 0; k < n; k++) {
		const struct member m = { mk_name_hash(mk_jid_bare(list[k].account)),
			(uint8_t)list[k].rights };

		mk_buf_add(&message, &m, sizeof m);
	}
	const struct mk_str members = { message.p + type.n + 1, message.n - type.n - 1 };

	if (st == NULL) {
		set_list(type, members);
	} else {
		pthread_mutex_lock(&storing);
		set_list(type, members);
		r = store_list(st, type, members);
		if (r != 0)
			mk_rights_broadcast(MESSAGE, (struct mk_str){ message.p, message.n });
		pthread_mutex_unlock(&storing);
	}
	mk_buf_free(&message);
	return r < 0 ? r : 0;
}
