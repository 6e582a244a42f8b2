/*
 * mam/prefs.c - whose messages a user wants kept (XEP-0441)
 *
 * Read from storage when first needed, then in memory at the user's home worker: in
 * a slot of the open entity, or, of one who is away, in the cache of the
 * worker, for a minute. That an entry is there also means that the account exists.
 */
#include <meerkat/cache.h>
#include <meerkat/reads.h>
#include <meerkat/svc/adhoc.h>
#include <meerkat/svc/roster.h>

#include "mam.h"

#define CACHE     "prefs"
#define TEXT_MAX  (64u << 10)          /* of one list                           */

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "dflt", MK_INT, 0 },                 /* enum prefs_default            */
	{ "always", MK_TEXT, 0 },              /* JIDs, one a line              */
	{ "never", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table archive_prefs = { .size = sizeof archive_prefs, .version = 1,
	.name = "archive_prefs", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "always never", MK_ADDRESS_KEPT, "another user's preferences" }) };

#define CONFIGURE "urn:xmpp:mam#configure"

static const char *const words[] = { "always", "never", "roster" };

const char *prefs_word(const struct prefs *p) { return words[p->dflt]; }

struct prefs prefs_in_effect(const struct mk_inst *i, const struct prefs *p)
{
	struct prefs in_effect = *p;

	if (!p->is_chosen)
		in_effect.dflt = (uint8_t)((const struct mam_conf *)mk_inst_conf(i))->dflt;
	return in_effect;
}

/* ---- in memory ---------------------------------------------------------------------- */

static uint32_t entity_slot;

void prefs_clear(struct prefs *p)
{
	mk_free(p->always);
	mk_free(p->never);
	memset(p, 0, sizeof *p);
}

static void entity_fini(void *data) { prefs_clear(data); }

static void cached_free(void *p)
{
	prefs_clear(p);
	mk_free(p);
}

int prefs_load(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = sizeof(struct prefs),
		.fini = entity_fini };

	return mk_slot_register(m, &of_entity, &entity_slot);
}

static bool is_here(const struct mk_entity *e)
{
	return e != NULL && mk_entity_sessions(e) != NULL;
}

const struct prefs *prefs_peek(const struct mk_inst *i, const struct mk_entity *e,
	const struct mk_jid *account)
{
	void *cached;

	if (is_here(e))
		return mk_entity_slot_peek(e, entity_slot);
	return mk_cache_get(i, CACHE, mk_jid_bare(account), &cached) ? cached : NULL;
}

uint64_t prefs_ticket(const struct mk_inst *i, const struct mk_jid *account)
{
	return mk_cache_ticket(i, CACHE, mk_jid_bare(account));
}

void prefs_put(struct mk_inst *i, const struct mk_jid *account, struct prefs *p, uint64_t ticket)
{
	struct mk_entity *e = mk_entity_find(account);

	if (ticket != prefs_ticket(i, account))
		return;
	struct prefs *kept = is_here(e) ? mk_entity_slot(e, entity_slot) : mk_alloc(sizeof *kept);
	prefs_clear(kept);
	*kept = *p;
	if (!is_here(e) && !mk_cache_put(i, CACHE, mk_jid_bare(account), kept,
	    sizeof *p + mk_strz(p->always).n + mk_strz(p->never).n, ticket))
		cached_free(kept);
	memset(p, 0, sizeof *p);
}

static void forget_slots(struct mk_inst *i, struct mk_entity *e, bool is_named)
{
	(void)i, (void)is_named;
	room_prefs_forget(e);
	if (mk_entity_slot_peek(e, entity_slot) != NULL)
		mk_entity_slot_clear(e, entity_slot);
}

void prefs_forget(struct mk_inst *i, const struct mk_jid *account)
{
	mk_cache_remove(i, CACHE, mk_jid_bare(account));
}

/* ---- in storage --------------------------------------------------------------------- */

static char *list_of(const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	return s.n != 0 ? mk_strndup(s.p, s.n) : NULL;
}

enum mk_store_status prefs_read(struct mk_store *st, const struct mk_jid *account,
	struct prefs *out)
{
	const struct owner o = owner_of(account);
	struct mk_value key[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &archive_prefs, key, &row);

	memset(out, 0, sizeof *out);
	if (s == MK_STORE_NOTFOUND)
		return MK_STORE_OK;
	if (s != MK_STORE_OK)
		return s;
	out->is_chosen = true;
	out->dflt = row.v[2].as.i == PREFS_NEVER || row.v[2].as.i == PREFS_ROSTER
		? (uint8_t)row.v[2].as.i : PREFS_ALWAYS;
	out->always = list_of(&row.v[3]);
	out->never = list_of(&row.v[4]);
	return MK_STORE_OK;
}

enum mk_store_status prefs_write(struct mk_store *st, const struct mk_jid *account,
	const struct prefs *p)
{
	const struct owner o = owner_of(account);
	struct mk_value row[] = { mk_text(o.domain), mk_text(o.user),
		mk_int(p->dflt), mk_textz(p->always != NULL ? p->always : ""),
		mk_textz(p->never != NULL ? p->never : "") };

	return mk_put(st, &archive_prefs, row, MK_ANY);
}

/* ---- reading them with an archive query ------------------------------------------------ */

void prefs_preload_begin(struct mk_inst *i, struct prefs_preload *l, const struct mk_session *s)
{
	l->inst = prefs_peek(i, mk_session_entity(s), mk_session_jid(s)) == NULL ? i : NULL;
	l->ticket = l->inst != NULL ? prefs_ticket(i, mk_session_jid(s)) : 0;
}

void prefs_preload_read(struct prefs_preload *l, struct mk_store *st, const struct mk_jid *account)
{
	if (l->inst != NULL)
		l->is_read = prefs_read(st, account, &l->p) == MK_STORE_OK;
}

void prefs_preload_end(struct prefs_preload *l, const struct mk_session *s)
{
	if (l->is_read && mk_session_is_open(s))
		prefs_put(l->inst, mk_session_jid(s), &l->p, l->ticket);
	prefs_clear(&l->p);
}

/* ---- matching (XEP-0441 2.3) ----------------------------------------------------------- */

static bool line_is(const char *line, size_t n, struct mk_str jid)
{
	return jid.n == n && memcmp(line, jid.p, n) == 0;
}

static bool list_has(const char *list, const struct mk_jid *j)
{
	const char *end;

	for (; list != NULL && (end = strchr(list, '\n')) != NULL; list = end + 1) {
		size_t n = (size_t)(end - list);
		/* One with a resource is compared as it is, a bare one with the bare. */
		if (line_is(list, n, mk_strz(mk_jid_full(j))) || line_is(list, n, mk_jid_bare(j)))
			return true;
	}
	return false;
}

int prefs_want(const struct prefs *p, const struct mk_jid *other)
{
	if (p->never != NULL && list_has(p->never, other))
		return 0;
	if (p->always != NULL && list_has(p->always, other))
		return 1;
	return p->dflt == PREFS_ALWAYS ? 1 : p->dflt == PREFS_NEVER ? 0 : -1;
}

/* ---- asking and changing ---------------------------------------------------------------- */

static void list_add(struct mk_elem *prefs, const char *name, const char *list)
{
	struct mk_elem *e = mk_elem_add(prefs, name, NULL);
	const char *end;

	for (; list != NULL && (end = strchr(list, '\n')) != NULL; list = end + 1)
		mk_elem_add_text(e, "jid", NULL, (struct mk_str){ list, (size_t)(end - list) });
}

struct mk_elem *prefs_elem(struct mk_arena *a, const char *xmlns, const struct prefs *p)
{
	struct mk_elem *e = mk_elem_new(a, "prefs", xmlns);

	mk_elem_set(e, "default", words[p->dflt]);
	list_add(e, "always", p->always);
	list_add(e, "never", p->never);
	return e;
}

/* One more, prepared, in a line of its own; 0 or what to answer. n: bytes so far. */
static uint16_t list_put(char **list, size_t *n, struct mk_str jid)
{
	struct mk_jid *j;
	size_t more;

	if (mk_jid_parse(jid, &j) < 0)
		return MK_ERR_JID_MALFORMED;
	more = strlen(mk_jid_full(j));
	if (*n + more + 2 > TEXT_MAX) {
		mk_jid_unref(&j);
		return MK_ERR_POLICY_VIOLATION;
	}
	*list = mk_realloc(*list, *n + more + 2);
	memcpy(*list + *n, mk_jid_full(j), more);
	memcpy(*list + *n + more, "\n", 2);
	*n += more + 1;
	mk_jid_unref(&j);
	return 0;
}

static uint16_t list_read(const struct mk_elem *prefs, const char *name, char **out)
{
	const struct mk_elem *list = mk_elem_child(prefs, name, mk_elem_xmlns(prefs));
	uint16_t error = 0;
	size_t n = 0;

	for (struct mk_elem *c = list != NULL ? mk_elem_first(list) : NULL; c != NULL && error == 0;
	     c = mk_elem_next(c))
		if (mk_elem_is(c, "jid", mk_elem_xmlns(prefs)))
			error = list_put(out, &n, mk_elem_text(c));
	return error;
}

/* 0, or what to answer. */
static uint16_t dflt_read(struct mk_inst *i, struct mk_str word, uint8_t *out)
{
	struct mk_inst *roster;

	for (uint8_t k = 0; k < 3; k++)
		if (mk_str_eqz(word, words[k])) {
			*out = k;
			return k == PREFS_ROSTER && mk_service_get(i, "roster", 1, &roster) == NULL
				? MK_ERR_FEATURE_NOT_IMPLEMENTED : 0;
		}
	return MK_ERR_BAD_REQUEST;
}

uint16_t prefs_parse(struct mk_inst *i, const struct mk_elem *e, struct prefs *out)
{
	uint16_t error = dflt_read(i, mk_strz(mk_elem_attr(e, "default")), &out->dflt);

	out->is_chosen = true;
	if (error == 0)
		error = list_read(e, "always", &out->always);
	if (error == 0)
		error = list_read(e, "never", &out->never);
	if (error != 0)
		prefs_clear(out);
	return error;
}

/* The answer to r. */
static struct mk_elem *answer(struct mk_iq_req *r, const struct prefs *p)
{
	return prefs_elem(mk_iq_arena(r), mk_elem_xmlns(mk_iq_payload(r)), p);
}

struct change { struct prefs p; };     /* of the request's arena                */

static int job_get(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct prefs p;

	if (prefs_read(st, mk_iq_to(r), &p) != MK_STORE_OK)
		return -MK_EIO;
	p = prefs_in_effect(i, &p);
	mk_iq_result(r, answer(r, &p));
	prefs_clear(&p);
	return 0;
}

static int job_set(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct change *c = *mk_iq_data(r);

	(void)i;
	return prefs_write(st, mk_iq_to(r), &c->p) == MK_STORE_OK ? 0 : -MK_EIO;
}

static void set_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct change *c = *mk_iq_data(r);
	struct mk_elem *e = answer(r, &c->p);

	(void)i;
	prefs_clear(&c->p);
	if (err == 0)
		mk_iq_result(r, e);
}

enum mk_verdict on_prefs(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mam_conf *conf = mk_inst_conf(i);
	const struct mk_elem *e = mk_iq_payload(r);
	struct change *c;
	uint16_t error;

	if (!conf->preferences || !mk_jid_bare_eq(mk_iq_from(r), mk_iq_to(r))) {
		mk_iq_error(r, conf->preferences ? MK_ERR_FORBIDDEN : MK_ERR_FEATURE_NOT_IMPLEMENTED,
			NULL);
		return MK_DONE;
	}
	if (!mk_iq_is_set(r))
		return mk_iq_job(r, job_get);
	c = mk_arena_alloc(mk_iq_arena(r), sizeof *c);
	*mk_iq_data(r) = c;
	error = prefs_parse(i, e, &c->p);
	if (error != 0) {
		mk_iq_error(r, error, NULL);
		return MK_DONE;
	}
	return mk_iq_job_then(r, job_set, set_done);
}

/* ---- by a command (2.2) -------------------------------------------------------------------- */

static void list_show(struct mk_elem *field, const char *list)
{
	const char *end;

	for (; list != NULL && (end = strchr(list, '\n')) != NULL; list = end + 1)
		mk_form_add_value(field, (struct mk_str){ list, (size_t)(end - list) });
}

static void form_make(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct prefs *p)
{
	static const char *const labels[] = { "Everybody", "Nobody", "Contacts" };
	struct mk_elem *x = h->form(c, "Message archive", "Whose messages do you want to archive?"), *f;

	h->field(x, "FORM_TYPE", "hidden", NULL, CONFIGURE);
	f = h->field(x, "default", "list-single", "In general", words[p->dflt]);
	for (int k = 0; k < 3; k++)
		mk_form_add_option(f, labels[k], words[k]);
	list_show(h->field(x, "always", "jid-multi", "Always archive messages with these "
		"addresses", NULL), p->always);
	list_show(h->field(x, "never", "jid-multi", "Never archive messages with these addresses",
		NULL), p->never);
	h->go_on(c, MK_ADHOC_COMPLETE);
}

/* A list that is not there is empty: clients leave out what has no value. */
static uint16_t field_read(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *var,
	char **out)
{
	uint16_t error = 0;
	struct mk_str v;
	size_t n = 0;

	for (uint32_t k = 0; error == 0 && (v = h->value(c, var, k)).p != NULL; k++)
		if (v.n != 0)
			error = list_put(out, &n, v);
	return error;
}

static int configure(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	const struct mk_jid *account = h->to(c);
	struct prefs p = { 0 };
	uint16_t error;
	int err = 0;

	if (h->stage(c) == 0) {
		if (prefs_read(st, account, &p) != MK_STORE_OK)
			return -MK_EIO;
		p = prefs_in_effect(i, &p);
		form_make(h, c, &p);
		prefs_clear(&p);
		return 0;
	}
	error = dflt_read(i, h->value(c, "default", 0), &p.dflt);
	if (error == 0)
		error = field_read(h, c, "always", &p.always);
	if (error == 0)
		error = field_read(h, c, "never", &p.never);
	if (error != 0)
		err = h->fail(c, error, error == MK_ERR_JID_MALFORMED ? "This is not an address." : NULL);
	else if (prefs_write(st, account, &p) != MK_STORE_OK)
		err = -MK_EIO;
	else
		h->note(c, MK_ADHOC_INFO, "Your settings are stored.");
	prefs_clear(&p);
	return err;
}

static bool may_configure(struct mk_inst *i, const struct mk_jid *asker)
{
	const struct mam_conf *conf = mk_inst_conf(i);

	(void)asker;
	return conf->preferences;
}

int prefs_start(struct mk_inst *i)
{
	static const struct mk_adhoc_command command[] = { { .where = MK_ADHOC_ACCOUNT,
		.node = CONFIGURE, .name = "Message archive", .may = may_configure, .run = configure } };
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(command);
	static const struct mk_table *const cached[] = { &archive_prefs, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .flags = MK_CACHE_AT_HOME,
		.name = CACHE, .max_bytes = 8 << 20, .max_entries = 4096, .max_age_ms = 60 * 1000,
		.free = cached_free, .tables = cached, .entity_forgotten = forget_slots };
	int r = mk_cache_add(i, &cache);

	if (r >= 0)
		r = mk_read_at_login(&archive_prefs);
	return r < 0 ? r : mk_service_offer(i, "adhoc-commands", 1, &commands);
}
