/*
 * private - Private XML Storage (XEP-0049): what clients keep on the server for themselves
 *
 * An element for each name and namespace. Requests run in jobs, at the home of the account.
 */
#include <meerkat/cursor.h>
#include <meerkat/plugin.h>
#include <meerkat/quota.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/private.h>

#include "../lib/command-results/command_results.h"
#include "../lib/elements/elements.h"

#define NS      "jabber:iq:private"
#define KEY_MAX 512                    /* of name and namespace                 */

struct private_conf { int64_t max_elements; };

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct private_conf, max_elements, "1000", "1..10000",
		"How many elements an account can keep."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct private_conf, items);

enum { READ, STORED, FULL };
static const struct mk_metric m_read = { sizeof m_read, MK_COUNTER, "read_total",
	"Elements that clients asked for." };
static const struct mk_metric m_stored = { sizeof m_stored, MK_COUNTER, "stored_total",
	"Elements that were stored." };
static const struct mk_metric m_full = { sizeof m_full, MK_COUNTER, "full_total",
	"Elements that were refused, as the account had too many." };
static const struct mk_metric *const metrics[] = { &m_read, &m_stored, &m_full, NULL };

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "element", MK_TEXT, MK_COL_SORT },   /* "NAMESPACE NAME"                      */
	{ "xml", MK_TEXT, 0 },
	{ 0 }
};
enum { C_DOMAIN, C_USER, C_ELEMENT, C_XML, COLUMNS };
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "private",
	.columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH), .feature = "private",
	.addresses = MK_ADDRESSES(
		{ "xml", MK_ADDRESS_KEPT, "another user's private XML" },
		{ "element", MK_ADDRESS_NONE, NULL }) };
static const struct mk_table *const tables[] = { &table, NULL };

static const struct mk_quota quota = { .size = sizeof quota, .name = "elements", .what = "private elements",
	.count_setting = "max_elements", .table = &table };

/* ---- storage --------------------------------------------------------------------------- */

static void key_make(struct mk_arena *a, struct mk_value *key, const struct mk_jid *user,
	const char *name, const char *xmlns)
{
	key[C_DOMAIN] = mk_text(mk_jid_domain(user));
	key[C_USER] = mk_text(mk_jid_local(user));
	key[C_ELEMENT] = mk_textz(mk_arena_printf(a, "%s %s", xmlns, name));
}

static int get(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, const char *name,
	const char *xmlns, struct mk_elem **out)
{
	struct mk_value key[COLUMNS];
	struct mk_row row;
	int r;

	key_make(mk_store_arena(st), key, user, name, xmlns);
	r = mk_store_code(mk_get(st, &table, key, &row));
	if (r == 0 && mk_elem_read(mk_store_arena(st), mk_value_str(&row.v[C_XML]), out) < 0)
		r = -MK_EIO;
	return r;
}

struct batch { const struct mk_write *w; uint32_t n; };

static int write_batch(struct mk_store *st, void *arg)
{
	const struct batch *b = arg;

	return mk_store_code(mk_batch(st, b->w, b->n, NULL));
}

/* Requests and commands both run on the account's home node, so the write needs no undo.
 * before_out, if not NULL, gets the text that each element replaces. */
static int set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *const *e, uint32_t n, struct mk_str *before_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value *rows = mk_arena_alloc(a, n * COLUMNS * sizeof *rows);
	struct mk_write *w = mk_arena_alloc(a, n * sizeof *w);
	struct batch batch = { w, n };
	struct mk_quota_write write = { .size = sizeof write, .write = write_batch, .arg = &batch };
	int r = 0;

	for (uint32_t k = 0; k < n; k++) {
		struct mk_value *row = &rows[k * COLUMNS];
		struct mk_row old;
		key_make(a, row, user, mk_elem_name(e[k]), mk_elem_xmlns(e[k]));
		row[C_XML] = mk_text(mk_elem_write(a, e[k]));
		w[k] = (struct mk_write){ MK_WRITE_PUT, &table, row, MK_ANY };
		r = mk_store_code(mk_get(st, &table, row, &old));
		if (r < 0 && r != -MK_ENOENT)
			return r;
		write.count += r == -MK_ENOENT;
		if (before_out != NULL && r == 0)
			before_out[k] = mk_value_str(&old.v[C_XML]);
	}
	r = mk_quota_store(i, st, &quota, user, &write);
	if (r == -MK_ELIMIT)
		mk_metric_add(i, FULL, 1);
	if (r == 0)
		mk_metric_add(i, STORED, n);
	return r;
}

static int set_one(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e)
{
	return set(i, st, user, &e, 1, NULL);
}

static const struct mk_private_svc service = { sizeof service, get, set_one };

/* ---- requests ----------------------------------------------------------------------------- */

static int on_get(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_elem *asked = mk_elem_first(mk_iq_payload(r));
	struct mk_elem *q = mk_elem_new(mk_iq_arena(r), "query", NS), *found;
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	int err = get(i, st, user, mk_elem_name(asked), mk_elem_xmlns(asked), &found);

	mk_jid_unref(&user);
	if (err < 0 && err != -MK_ENOENT)
		return err;
	mk_metric_add(i, READ, 1);
	/* An element that was never stored is returned empty. */
	mk_elem_adopt(q, mk_elem_copy(mk_iq_arena(r), err == 0 ? found : asked));
	mk_iq_result(r, q);
	return 0;
}

struct change {
	struct mk_store *st;
	const struct mk_jid *user;
	const struct mk_elem *e;
	struct mk_str before;
};

static bool tell_watcher(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_private_watch_svc *w = fns;
	const struct change *c = arg;
	struct mk_elem *before = NULL;

	if (w->replaced == NULL) {
		w->changed(giver, c->st, c->user, c->e);
		return true;
	}
	if (c->before.n != 0 && mk_elem_read(mk_store_arena(c->st), c->before, &before) < 0)
		before = NULL;
	w->replaced(giver, c->st, c->user, c->e, before);
	return true;
}

/* What a client or an operator stores; watchers are told. */
static int set_and_tell(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *const *e, uint32_t n)
{
	struct mk_str *before = mk_arena_alloc(mk_store_arena(st), n * sizeof *before);
	int err = set(i, st, user, e, n, before);

	for (uint32_t k = 0; k < n && err == 0; k++) {
		struct change c = { st, user, e[k], before[k] };
		mk_service_each(i, mk_jid_domain(user), "private-watch", 1, tell_watcher, &c);
	}
	return err;
}

static int on_set(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	const struct mk_elem **e;
	uint32_t n = count_children(mk_iq_payload(r));
	int err;

	e = mk_arena_alloc(mk_iq_arena(r), n * sizeof *e);
	n = 0;
	for (const struct mk_elem *c = mk_elem_first(mk_iq_payload(r)); c != NULL; c = mk_elem_next(c))
		e[n++] = c;
	err = set_and_tell(i, st, user, e, n);
	mk_jid_unref(&user);
	if (err == -MK_ELIMIT)
		mk_quota_refuse_iq(i, &quota, r);
	else if (err == 0)
		mk_iq_result(r, NULL);
	return err == -MK_ELIMIT ? 0 : err;
}

/* 2.2: each element has a namespace of its own; a get has one. */
static uint16_t fault(const struct mk_iq_req *r)
{
	const struct mk_elem *first = mk_elem_first(mk_iq_payload(r));
	uint32_t n = 0;

	if (first == NULL)
		return mk_iq_is_set(r) ? MK_ERR_NOT_ACCEPTABLE : MK_ERR_BAD_REQUEST;
	for (const struct mk_elem *c = first; c != NULL; c = mk_elem_next(c), n++)
		if (mk_streq(mk_elem_xmlns(c), NS) || *mk_elem_xmlns(c) == '\0' ||
		    strlen(mk_elem_xmlns(c)) + strlen(mk_elem_name(c)) > KEY_MAX || n == 1000)
			return MK_ERR_NOT_ACCEPTABLE;
	return n > 1 && !mk_iq_is_set(r) ? MK_ERR_NOT_ACCEPTABLE : 0;
}

static enum mk_verdict on_request(struct mk_inst *, struct mk_iq_req *r)
{
	uint16_t error = mk_jid_bare_eq(mk_iq_from(r), mk_iq_to(r)) ? fault(r) : MK_ERR_FORBIDDEN;

	if (error == 0)
		return mk_iq_job(r, mk_iq_is_set(r) ? on_set : on_get);
	mk_iq_error(r, error, NULL);
	return MK_DONE;
}

static const struct mk_iq iq = { .size = sizeof iq, .xmlns = NS, .name = "query", .fn = on_request,
	.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_ACCOUNT | MK_IQ_OTHERS };

/* ---- to and from another server (XEP-0227 4.6) ------------------------------------------------- */

static int portable_write(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_cursor c = { .table = &table, .partition = partition };
	bool is_open = false;

	MK_EACH_ROW(row, st, &c) {
		struct mk_elem *e;

		if (!is_open)
			mk_portable_open(p, mk_elem_new(mk_store_arena(st), "query", NS));
		is_open = true;
		if (mk_elem_read(mk_store_arena(st), mk_value_str(&row->v[C_XML]), &e) == 0)
			mk_portable_put(p, e);
	}
	if (is_open)
		mk_portable_close(p);
	return mk_store_code(c.status);
}

static int portable_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *query, struct mk_portable *p)
{
	int r = 0;

	for (const struct mk_elem *e = mk_elem_first(query); e != NULL && (r == 0 || r == -MK_ELIMIT);
	     e = mk_elem_next(e)) {
		r = 0;
		if (mk_streq(mk_elem_xmlns(e), NS) || *mk_elem_xmlns(e) == '\0' ||
		    strlen(mk_elem_xmlns(e)) + strlen(mk_elem_name(e)) > KEY_MAX) {
			mk_portable_left(p, 1, "the element has no namespace of its own, or too long a one");
			continue;
		}
		/* A change has to reach the copies that the first import has made, as of bookmarks. */
		if (!mk_portable_is_trial(p))
			r = mk_portable_is_sync(p) ? set_and_tell(i, st, user, &e, 1)
				: set_one(i, st, user, e);
		if (r == 0)
			mk_portable_took(p, 1);
		else if (r == -MK_ELIMIT)
			mk_portable_left(p, 1, "the account keeps too many (max_elements)");
	}
	return r == -MK_ELIMIT ? 0 : r;
}

/* To watchers, which keep copies, it is as if a client had emptied the element. */
static int portable_remove(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *query, struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value key[COLUMNS];
	int r = 0;

	for (const struct mk_elem *e = mk_elem_first(query); e != NULL && r == 0; e = mk_elem_next(e)) {
		const struct mk_elem *empty = mk_elem_new(a, mk_elem_name(e), mk_elem_xmlns(e));
		struct change c = { st, user, empty, mk_elem_write(a, e) };
		struct mk_elem *now = NULL;

		mk_portable_took(p, 1);
		if (mk_portable_is_trial(p))
			continue;
		mk_service_each(i, mk_jid_domain(user), "private-watch", 1, tell_watcher, &c);
		r = get(i, st, user, mk_elem_name(e), mk_elem_xmlns(e), &now);
		key_make(a, key, user, mk_elem_name(e), mk_elem_xmlns(e));
		/* A watcher may have put there what only its other copies had. */
		if (r == 0 && (mk_elem_first(now) == NULL || mk_str_eq(mk_elem_write(a, now), c.before)))
			r = mk_store_failure(mk_delete(st, &table, key));
		r = r == -MK_ENOENT ? 0 : r;
	}
	return r;
}

static const struct mk_portable_takes takes[] = { { "query", NS, 1 }, { 0 } };
static const struct mk_portable_svc portable = { .size = sizeof portable, .what = "private data",
	.takes = takes, .write = portable_write, .read = portable_read, .remove = portable_remove,
	.tables = "private" };

/* ---- commands -------------------------------------------------------------------------------- */

static int run_get(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_elem *e;
	struct mk_str text;
	int r;

	if (user == NULL)
		return -MK_EINVAL;
	r = get(i, st, user, mk_cmd_arg(c, "name"), mk_cmd_arg(c, "namespace"), &e);
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "%s keeps no such element", mk_jid_full(user));
	if (r < 0)
		return cmd_no_storage(c);
	text = mk_elem_write(mk_store_arena(st), e);
	mk_cmd_text(c, "%.*s", (int)text.n, text.p);
	return 0;
}

static int run_set(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_elem *e = NULL;
	char text[MK_QUOTA_TEXT];
	int r;

	if (user == NULL)
		return -MK_EINVAL;
	if (mk_elem_read(mk_store_arena(st), mk_strz(mk_cmd_arg(c, "element")), &e) < 0 ||
	    *mk_elem_xmlns(e) == '\0' || strlen(mk_elem_xmlns(e)) + strlen(mk_elem_name(e)) > KEY_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "this is no XML element with a namespace");
	r = set_and_tell(i, st, user, (const struct mk_elem *[]){ e }, 1);
	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "%s", mk_quota_text(i, &quota, text));
	if (r < 0)
		return cmd_no_storage(c);
	return 0;
}

static const struct mk_arg get_args[] = { { "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "name", MK_ARG_TEXT, false, "the element's name" },
	{ "namespace", MK_ARG_TEXT, false, "its namespace" }, { 0 } };
static const struct mk_arg set_args[] = { { "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "element", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "an XML element with a namespace" }, { 0 } };
static const struct mk_command command_get = { .size = sizeof command_get, .name = "private get",
	.rest = "GET /accounts/{user}/private", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Shows what a user's clients keep on the server.", .args = get_args, .run = run_get };
static const struct mk_command command_set = { .size = sizeof command_set, .name = "private set",
	.rest = "PUT /accounts/{user}/private", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Stores an element for a user's clients.", .args = set_args, .run = run_set };
static const struct mk_command *const commands[] = { &command_get, &command_set, NULL };

/* ---- life ------------------------------------------------------------------------------------- */

static int start(struct mk_inst *i)
{
	int r = mk_iq_handle(i, &iq);

	if (r == 0)
		r = mk_quota_add(i, &quota);
	if (r == 0)
		r = mk_service_offer(i, "private", 1, &service);
	if (r == 0)
		r = mk_service_offer(i, "portable", 1, &portable);
	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, NS);
}

static const char *const gives[] = { "svc:private/1", NULL };

MK_PLUGIN(private, "private", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Lets clients keep data of their own on the server (XEP-0049).", .gives = gives,
	.conf = &schema, .tables = tables, .metrics = metrics, .commands = commands, .start = start)
