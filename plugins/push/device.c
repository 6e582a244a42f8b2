#include "device.h"

#include <meerkat/account.h>
#include <meerkat/export.h>
#include <meerkat/person.h>
#include <meerkat/cache.h>
#include <meerkat/status.h>
#include <meerkat/update.h>

#include "../lib/text/text.h"
#include "publish.h"

#define DEVICES_READ 1000
#define ENABLE_MAX   16384             /* bytes of the element                  */

enum { D_DOMAIN, D_USER, D_SERVICE, D_NODE, D_CLIENT, D_ENABLE, D_SINCE, D_ERRORS, D_GENERATION,
	D_CREDENTIAL, D_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "service", MK_TEXT, MK_COL_SORT },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "client", MK_TEXT, 0 },
	{ "enable", MK_TEXT, 0 },                  /* the element               */
	{ "since", MK_INT, 0 },                    /* ms since 1970             */
	{ "errors", MK_INT, 0 },
	{ "generation", MK_INT, MK_COL_NULL },     /* meerkat/account.h; since version 2 */
	{ "credential", MK_INT, MK_COL_NULL },     /* meerkat/credential.h; since version 3 */
	{ 0 }
};
/* Publish options may hold a secret from the app server. */
const struct mk_table device_table = {
	.size = sizeof device_table, .version = 3, .name = "push_device", .columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.traits = MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(D_ENABLE),
	.addresses = MK_ADDRESSES({ "service node client enable", MK_ADDRESS_NONE, NULL }),
};
const struct mk_credential_grants device_grants = { sizeof device_grants, D_CREDENTIAL, &device_table };

void devices_free(struct devices **d)
{
	struct mk_arena *a = *d != NULL ? (*d)->arena : NULL;

	if (a != NULL)
		chats_clear(&(*d)->chats);
	else
		mk_free(*d);
	*d = NULL;
	mk_arena_free(&a);
}

const char *device_service(struct mk_arena *a, const struct mk_elem *e)
{
	const char *text = mk_elem_attr(e, "jid"), *out;
	struct mk_jid *j;

	if (text == NULL || mk_jid_parsez(text, &j) < 0)
		return NULL;
	out = mk_arena_strdup(a, mk_jid_full(j));
	mk_jid_unref(&j);
	return out;
}

const char *device_parse(struct mk_arena *a, const struct mk_elem *enable, struct device *d)
{
	const struct mk_elem *form = mk_elem_child(enable, "x", MK_NS_FORM);

	d->service = device_service(a, enable);
	d->node = mk_elem_attr(enable, "node");
	d->enable = enable;
	if (d->service == NULL || d->node == NULL || *d->node == '\0')
		return "jid and node are required";
	if (form != NULL && !mk_form_is(form, NS_OPTIONS))
		return "the form has to be one of publish-options";
	if (mk_elem_write(a, enable).n > ENABLE_MAX || strlen(d->node) > 1023)
		return "this is too long";
	return payload_check(enable);
}

/* Deletes the devices that a new password or a removal has ended, and returns the others. */
static enum mk_store_status read_all(struct mk_store *st, const struct mk_jid *user, struct mk_rows *rows)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	const struct mk_range all = { .size = sizeof all, .limit = DEVICES_READ };
	struct mk_account_record record = { .size = sizeof record };
	enum mk_store_status s = mk_query(st, &device_table, partition, &all, rows);
	struct mk_row *valid;
	uint32_t n = 0;

	if (s != MK_STORE_OK || rows->n == 0)
		return s;
	mk_person_follow(st, user);
	if (mk_account_record(st, user, &record) < 0)
		return MK_STORE_RETRY;
	valid = mk_arena_alloc(mk_store_arena(st), rows->n * sizeof *valid);
	for (uint32_t k = 0; k < rows->n; k++) {
		const struct mk_value *v = rows->row[k].v;
		const int64_t oldest = v[D_CREDENTIAL].as.i == 0 ? record.clients : record.reset;

		if (mk_generation_of(&v[D_GENERATION], v[D_SINCE].as.i) >= oldest)
			valid[n++] = rows->row[k];
		else
			mk_delete(st, &device_table, v);       /* or else at the next read */
	}
	*rows = (struct mk_rows){ valid, n, false };
	return MK_STORE_OK;
}

/* The same without those whose credential is not valid now. */
static enum mk_store_status read_usable(struct mk_store *st, const struct mk_jid *user, struct mk_rows *rows,
	bool *is_partial_out)
{
	enum mk_store_status s = read_all(st, user, rows);
	struct mk_row *usable;
	uint32_t n = 0;

	if (s != MK_STORE_OK || rows->n == 0)
		return s;
	usable = mk_arena_alloc(mk_store_arena(st), rows->n * sizeof *usable);
	for (uint32_t k = 0; k < rows->n; k++) {
		int r = mk_credential_check(st, user, rows->row[k].v[D_CREDENTIAL].as.i);

		if (r < 0)
			return MK_STORE_RETRY;
		if (r == 1)
			usable[n++] = rows->row[k];
	}
	*is_partial_out = n != rows->n;
	*rows = (struct mk_rows){ usable, n, false };
	return MK_STORE_OK;
}

int devices_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct devices **out)
{
	struct mk_arena *a;
	struct devices *d;
	struct mk_rows rows;
	bool is_partial = false;

	if (read_usable(st, user, &rows, &is_partial) != MK_STORE_OK)
		return -MK_EIO;
	if (rows.n == 0 && !is_partial) {
		*out = mk_alloc(sizeof **out);
		return 0;
	}
	a = mk_arena_new();
	d = mk_arena_alloc(a, sizeof *d);
	d->arena = a;
	d->is_partial = is_partial;
	d->v = mk_arena_alloc(a, rows.n * sizeof *d->v + 1);
	for (uint32_t n = 0; n < rows.n; n++) {
		const struct mk_value *v = rows.row[n].v;
		struct mk_elem *enable;
		if (mk_elem_read(a, mk_value_str(&v[D_ENABLE]), &enable) == 0)
			d->v[d->n++] = (struct device){ value_text(a, &v[D_SERVICE]),
				value_text(a, &v[D_NODE]),
				value_text(a, &v[D_CLIENT]), enable, v[D_ERRORS].as.i, v[D_SINCE].as.i,
				v[D_CREDENTIAL].as.i };
	}
	if (d->n != 0 && chats_load(i, st, a, user, &d->chats) < 0) {
		devices_free(&d);
		return -MK_EIO;
	}
	*out = d;
	return 0;
}

int device_exists(struct mk_store *st, const struct mk_jid *client)
{
	struct mk_rows rows;

	if (read_usable(st, client, &rows, &(bool){ false }) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t n = 0; n < rows.n; n++)
		if (mk_str_eq(mk_value_str(&rows.row[n].v[D_CLIENT]), mk_jid_resource(client)))
			return 1;
	return 0;
}

static bool is_of(const struct mk_value *row, const char *service, const char *node)
{
	return mk_str_eqz(mk_value_str(&row[D_SERVICE]), service) &&
	       (node == NULL || mk_str_eqz(mk_value_str(&row[D_NODE]), node));
}

int device_has_room(struct mk_store *st, const struct mk_jid *user, const struct device *d, int64_t max)
{
	struct mk_rows rows;

	if (read_all(st, user, &rows) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t n = 0; n < rows.n; n++)
		if (is_of(rows.row[n].v, d->service, d->node))
			return -MK_EEXIST;
	return rows.n < max ? 0 : -MK_ELIMIT;
}

static bool has_same_request(const struct mk_value *stored, const struct mk_value *row)
{
	return stored[D_ERRORS].as.i == 0 && stored[D_CREDENTIAL].as.i == row[D_CREDENTIAL].as.i &&
	       mk_str_eq(mk_value_str(&stored[D_CLIENT]), mk_value_str(&row[D_CLIENT])) &&
	       mk_str_eq(mk_value_str(&stored[D_ENABLE]), mk_value_str(&row[D_ENABLE]));
}

struct mk_str device_stored_token(struct mk_store *st, const struct mk_row *row)
{
	struct mk_elem *enable;

	return mk_elem_read(mk_store_arena(st), mk_value_str(&row->v[D_ENABLE]), &enable) == 0
		? token_of(enable) : MK_STR_NONE;
}

static int note_token(struct mk_store *st, const struct mk_jid *user, const struct device *d,
	const struct mk_rows *rows)
{
	struct mk_str *tokens = mk_arena_alloc(mk_store_arena(st), (rows->n + 1) * sizeof *tokens);
	uint32_t n = 1;

	if ((tokens[0] = token_of(d->enable)).n == 0)
		return 0;
	for (uint32_t k = 0; k < rows->n; k++)
		n += (tokens[n] = device_stored_token(st, &rows->row[k])).n != 0;
	return tokens_note(st, user, tokens, n);
}

int device_enable(struct mk_store *st, const struct mk_jid *user, const struct device *d, int64_t max)
{
	struct mk_value row[D_COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(d->service), mk_textz(d->node), mk_textz(d->client),
		mk_text(mk_elem_write(mk_store_arena(st), d->enable)), mk_int(mk_wall_ms()), mk_int(0) };
	struct mk_account_record record = { .size = sizeof record };
	const struct mk_value *first = NULL;
	struct mk_rows rows;
	bool is_new = true, is_same = false;

	if (mk_account_record(st, user, &record) < 0 || read_all(st, user, &rows) != MK_STORE_OK)
		return -MK_EIO;
	row[D_GENERATION] = mk_int(record.generation);
	row[D_CREDENTIAL] = mk_credential_value(d->credential);
	for (uint32_t n = 0; n < rows.n; n++) {
		if (is_of(rows.row[n].v, d->service, d->node)) {
			is_new = false;
			is_same = has_same_request(rows.row[n].v, row);
		}
		if (first == NULL || rows.row[n].v[D_SINCE].as.i < first[D_SINCE].as.i)
			first = rows.row[n].v;
	}
	if (!is_same && note_token(st, user, d, &rows) < 0)
		return -MK_EIO;
	if (is_new && first != NULL && rows.n >= max &&
	    mk_store_failure(mk_delete(st, &device_table, first)) < 0)
		return -MK_EIO;
	/* Most clients repeat the same request at each login, which other nodes need not hear of. */
	mk_cache_bypass(st, is_same);
	enum mk_store_status s = mk_put(st, &device_table, row, MK_ANY);
	mk_cache_bypass(st, false);
	return mk_store_failure(s);
}

int device_disable(struct mk_store *st, const struct mk_jid *user, const char *service, const char *node)
{
	struct mk_rows rows;
	int r = mk_store_failure(read_all(st, user, &rows));

	for (uint32_t n = 0; r == 0 && n < rows.n; n++)
		if (is_of(rows.row[n].v, service, node))
			r = mk_store_failure(mk_delete(st, &device_table, rows.row[n].v));
	return r;
}

int device_disable_token(struct mk_store *st, const struct mk_jid *user, struct mk_str token)
{
	struct mk_rows rows;
	int r = mk_store_failure(read_all(st, user, &rows));

	for (uint32_t n = 0; r == 0 && n < rows.n; n++)
		if (mk_str_eq(device_stored_token(st, &rows.row[n]), token))
			r = mk_store_failure(mk_delete(st, &device_table, rows.row[n].v));
	return r;
}

/* Gives a device this generation, unless it has been disabled meanwhile. */
static int renew(struct mk_store *st, const struct mk_jid *user, struct mk_row found, int64_t generation)
{
	struct mk_value row[D_COLUMNS];
	enum mk_store_status s = MK_STORE_OK;

	MK_UPDATE(&device_table, mk_jid_domain(user), mk_jid_local(user), s == MK_STORE_CONFLICT) {
		if (s == MK_STORE_CONFLICT && (s = mk_get(st, &device_table, row, &found)) != MK_STORE_OK)
			break;
		memcpy(row, found.v, sizeof row);
		row[D_GENERATION] = mk_int(generation);
		s = mk_put(st, &device_table, row, found.version);
	}
	return s == MK_STORE_CONFLICT ? -MK_EAGAIN : mk_store_failure(s);
}

int device_disable_others(struct mk_store *st, const struct mk_jid *user, struct mk_str client)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows rows;
	bool has_kept = false, has_deleted = false, has_failed = false;

	if (mk_account_record(st, user, &record) < 0 || read_all(st, user, &rows) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t n = 0; n < rows.n; n++) {
		const struct mk_value *v = rows.row[n].v;

		if (mk_str_eq(mk_value_str(&v[D_CLIENT]), client)) {
			has_failed |= renew(st, user, rows.row[n], record.generation) < 0;
			has_kept = true;
		} else if (v[D_CREDENTIAL].as.i == 0) {
			has_failed |= mk_store_failure(mk_delete(st, &device_table, v)) < 0;
			has_deleted = true;
		}
	}
	return has_failed ? -MK_EIO : has_deleted && !has_kept;
}

int device_is_newer(struct mk_store *st, const struct mk_jid *user, const char *service, const char *node,
	int64_t ms)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(service), mk_textz(node) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &device_table, key, &row);

	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	return mk_value_str(&row.v[D_CLIENT]).n != 0 && row.v[D_SINCE].as.i > ms;
}

int64_t device_count_error(struct mk_store *st, const struct mk_jid *user, const char *service,
	const char *node, bool is_error)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(service), mk_textz(node) };
	struct mk_value row[D_COLUMNS];
	struct mk_row found;
	enum mk_store_status s = MK_STORE_OK;
	int64_t before = 0;

	MK_UPDATE(&device_table, mk_jid_domain(user), mk_jid_local(user), s == MK_STORE_CONFLICT) {
		if (mk_get(st, &device_table, key, &found) != MK_STORE_OK)
			return -1;
		memcpy(row, found.v, sizeof row);
		before = row[D_ERRORS].as.i;
		row[D_ERRORS] = mk_int(is_error ? before + 1 : 0);
		s = is_error || before != 0 ? mk_put(st, &device_table, row, found.version) : MK_STORE_OK;
	}
	return before;
}
