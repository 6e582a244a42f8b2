/*
 * certificates/own.c - certificates that users have added to their accounts (XEP-0257)
 *
 * A row is one certificate under the name that its user gave it. One that is revoked keeps its row under a
 * name that nobody can give, since an authority may have signed it, too. A session that a certificate has
 * opened knows which one (slot), so that it ends with it.
 */
#include "certificates.h"

#include <meerkat/compact.h>
#include <meerkat/async.h>
#include <meerkat/account.h>
#include <meerkat/credential.h>
#include <meerkat/person.h>
#include <meerkat/rights.h>
#include <meerkat/svc/client-certificates.h>

#include "../../plugins/lib/text/encode.h"

#define CERTIFICATES_MAX 50            /* of an account                     */
#define BYTES_MAX 16384                /* of a certificate                  */
#define NAME_MAX_BYTES 256

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "name", MK_TEXT, MK_COL_SORT },
	{ "what", MK_INT, 0 },                 /* enum own                          */
	{ "certificate", MK_BLOB, 0 },         /* DER                               */
	{ "generation", MK_INT, MK_COL_NULL }, /* meerkat/account.h; since version 2 */
	{ 0 }
};
enum { COL_NAME = 2, COL_WHAT, COL_DER, COL_GENERATION, COLS };
const struct mk_table own_table = { .size = sizeof own_table, .version = 2, .name = "certificate",
	.columns = columns, .flags = MK_TABLE_OWNED, .traits = MK_TRAIT_SURVIVES_ERASE,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS),
	.addresses = MK_ADDRESSES({ "name certificate", MK_ADDRESS_NONE, NULL }) };

/* A row of version 1 does not tell its age, and is taken to be from this lifetime of the name. */
static bool has_ended(const struct mk_value *v, const struct mk_account_record *record)
{
	int64_t generation = v[COL_GENERATION].type == MK_INT ? v[COL_GENERATION].as.i : record->lifetime;

	return generation < (v[COL_WHAT].as.i == OWN_REVOKED ? record->lifetime : record->credentials);
}

/* The rows that have not ended. Deletes the others, so that their names are free. */
static enum mk_store_status read_all(struct mk_store *st, const struct mk_jid *user, struct mk_rows *rows)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_range all = { .size = sizeof all, .limit = 10000 };
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows stored = { 0 };
	struct mk_row *valid;
	uint32_t n = 0;

	if (mk_query(st, &own_table, partition, &all, &stored) > MK_STORE_NOTFOUND ||
	    (stored.n != 0 && mk_account_record(st, user, &record) < 0))
		return MK_STORE_RETRY;
	valid = mk_arena_alloc(mk_store_arena(st), (stored.n + 1) * sizeof *valid);
	for (uint32_t k = 0; k < stored.n; k++)
		if (!has_ended(stored.row[k].v, &record))
			valid[n++] = stored.row[k];
		else if (mk_delete(st, &own_table, stored.row[k].v) > MK_STORE_NOTFOUND)
			return MK_STORE_RETRY;
	*rows = (struct mk_rows){ valid, n, false };
	return MK_STORE_OK;
}

int own_find(struct mk_store *st, const struct mk_jid *user, struct mk_str der, enum own *out)
{
	struct mk_rows rows;

	*out = OWN_NONE;
	if (read_all(st, user, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	for (uint32_t i = 0; i < rows.n; i++)
		if (mk_str_eq(mk_value_str(&rows.row[i].v[COL_DER]), der) && *out != OWN_REVOKED)
			*out = (enum own)rows.row[i].v[COL_WHAT].as.i;
	return 0;
}

/* ---- sessions ------------------------------------------------------------------------------- */

static uint32_t slot;
struct shown { char print[X509_PRINT]; bool may_manage; };

const char *own_note(struct mk_arena *a, struct mk_str der, enum own what)
{
	char print[X509_PRINT];

	x509_print(der, print);
	return mk_arena_printf(a, "%c%s", what == OWN_NO_MANAGEMENT ? '-' : '+', print);
}

/* A session has the limits of the login that has opened it, or resumed it last. */
static void on_login(struct mk_inst *, const struct mk_ev_session *ev)
{
	struct mk_stream *st = mk_session_stream(ev->session);
	const char *note = st != NULL ? mk_stream_noted(st, OWN_NOTE) : NULL;
	struct shown *s;

	if (note == NULL || strlen(note) != X509_PRINT) {
		if (st != NULL && mk_session_slot_peek(ev->session, slot) != NULL)
			mk_session_slot_clear(ev->session, slot);
		return;
	}
	s = mk_session_slot(ev->session, slot);
	s->may_manage = note[0] == '+';
	memcpy(s->print, note + 1, X509_PRINT);
}

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *data,
	struct mk_pack *p)
{
	const struct shown *shown = data;

	mk_pack_int(p, shown->may_manage);
	mk_pack_str(p, mk_strz(shown->print));
	return 0;
}

static int unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct shown *shown = data;

	shown->may_manage = mk_unpack_int(u, 0, 1);
	struct mk_str print = mk_unpack_str(u);
	if (print.n != X509_PRINT - 1)
		return -MK_EINVAL;
	memcpy(shown->print, print.p, print.n);
	return 0;
}

int own_load(struct mk_module *m)
{
	static const struct mk_slot shown = { .size = sizeof shown, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct shown), .name = "shown", .version = 1, .pack = pack,
		.unpack = unpack };

	return mk_slot_register(m, &shown, &slot);
}

static bool is_certificate_session(struct mk_inst *, const struct mk_session *s)
{
	return mk_session_slot_peek(s, slot) != NULL;
}

int own_mark_sessions(struct mk_inst *i)
{
	static const struct mk_client_certificates_svc svc = { sizeof svc, is_certificate_session };
	int r = mk_on_session_open(i, MK_PRIO_ROUTE, on_login);

	if (r == 0)
		r = mk_on_session_resumed(i, MK_PRIO_GUARD, on_login);
	return r < 0 ? r : mk_service_offer(i, "client-certificates", 1, &svc);
}

/* Ends the sessions that logged in with this certificate. */
static void end_sessions(const struct mk_entity *e, const char *print)
{
	struct mk_session *found[64], *s;
	unsigned n = 0;

	for (s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL && n < 64; s = mk_session_next(s)) {
		const struct shown *shown = mk_session_slot_peek(s, slot);
		if (shown != NULL && strcmp(shown->print, print) == 0)
			found[n++] = mk_session_ref(s);
	}
	while (n > 0) {
		mk_session_end(found[--n], "not-authorized", "the certificate was revoked");
		mk_session_unref(&found[n]);
	}
}

/* ---- a node that was away ------------------------------------------------------------------- */

struct check { struct mk_session *session; struct mk_jid *user; char print[X509_PRINT]; bool is_revoked; };

static struct mk_str revoked_name(struct mk_arena *a, const char *print)
{
	return mk_strz(mk_arena_printf(a, "\x01%s", print));
}

static bool look_up(struct mk_inst *, struct mk_store *st, void *data)
{
	struct check *c = data;
	const struct mk_value key[] = { mk_text(mk_jid_domain(c->user)), mk_text(mk_jid_local(c->user)),
		mk_text(revoked_name(mk_store_arena(st), c->print)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &own_table, key, &row);

	c->is_revoked = s == MK_STORE_OK;
	return s <= MK_STORE_NOTFOUND;
}

static void looked_up(struct mk_inst *, void *data)
{
	struct check *c = data;

	if (c->is_revoked && mk_session_is_open(c->session))
		mk_session_end(c->session, "not-authorized", "the certificate was revoked");
	mk_session_unref(&c->session);
	mk_jid_unref(&c->user);
	mk_free(c);
}

static void check_one(struct mk_inst *i, struct mk_session *s, void *)
{
	const struct shown *shown = mk_session_slot_peek(s, slot);
	struct check *c;

	if (shown == NULL || shown->print[0] == '\0')
		return;
	c = mk_alloc(sizeof *c);
	c->session = mk_session_ref(s);
	c->user = mk_jid_ref(mk_session_jid(s));
	memcpy(c->print, shown->print, sizeof c->print);
	mk_job_retried(i, look_up, looked_up, c);
}

/* Meanwhile a certificate may have been revoked on another node, which could not reach its sessions. */
static void has_missed(struct mk_inst *i, struct mk_str)
{
	if (mk_worker_here() == 0)
		mk_sessions_visit(i, check_one, NULL, NULL);
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Decodes base64, which clients break into lines. Empty if it is invalid. */
static struct mk_str decoded(struct mk_arena *a, struct mk_str text)
{
	char *raw;
	int raw_n;

	if (text.n > 2 * BYTES_MAX)
		return MK_STR_NONE;
	raw = mk_arena_alloc(a, 3 * (text.n / 4) + 1);
	raw_n = mk_base64_decode_lines(raw, text.p, text.n);
	return raw_n > 0 ? (struct mk_str){ raw, (size_t)raw_n } : MK_STR_NONE;
}

static struct mk_str child_text(const struct mk_elem *e, const char *name)
{
	const struct mk_elem *c = mk_elem_child(e, name, NS_SASLCERT);

	return c != NULL ? mk_elem_text(c) : MK_STR_NONE;
}

static int refuse(struct mk_iq_req *r, uint16_t error, const char *text)
{
	mk_iq_error(r, error, text);
	return 0;
}

/* 2.1 */
static int append(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_elem *e = mk_iq_payload(r);
	struct mk_str name = child_text(e, "name"), der = decoded(mk_iq_arena(r), child_text(e, "x509cert"));
	bool is_limited = mk_elem_child(e, "no-cert-management", NS_SASLCERT) != NULL;
	const struct mk_jid *user = mk_iq_to(r);
	struct mk_account_record record = { .size = sizeof record };
	struct x509_names names;
	struct mk_rows rows;

	if (name.n == 0 || name.n > NAME_MAX_BYTES)
		return refuse(r, MK_ERR_BAD_REQUEST, "The certificate needs a name.");
	if (der.n == 0 || !x509_read(mk_iq_arena(r), der, &names))
		return refuse(r, MK_ERR_BAD_REQUEST, "This is no certificate.");
	const char *late = x509_time_fault(der);
	if (late != NULL)
		return refuse(r, MK_ERR_NOT_ACCEPTABLE, late);
	if (mk_account_record(st, user, &record) < 0 || read_all(st, user, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (rows.n >= CERTIFICATES_MAX)
		return refuse(r, MK_ERR_RESOURCE_CONSTRAINT, "You have too many certificates.");
	for (uint32_t x = 0; x < rows.n; x++)
		if (mk_str_eq(mk_value_str(&rows.row[x].v[COL_DER]), der))
			return refuse(r, MK_ERR_CONFLICT, "This certificate is there, or was revoked.");
	struct mk_value row[COLS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_text(name), mk_int(is_limited ? OWN_NO_MANAGEMENT : OWN_FULL), mk_blob(der.p, der.n),
		mk_int(record.generation) };
	switch (mk_put(st, &own_table, row, MK_NEW)) {
	case MK_STORE_OK: mk_iq_result(r, NULL); return 0;
	case MK_STORE_CONFLICT: return refuse(r, MK_ERR_CONFLICT, "You have a certificate of this name.");
	default: return -MK_EAGAIN;
	}
}

/* 2.2 */
static int list(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_arena *a = mk_iq_arena(r);
	struct mk_elem *items = mk_elem_new(a, "items", NS_SASLCERT);
	struct mk_rows rows;

	if (read_all(st, mk_iq_to(r), &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	for (uint32_t x = 0; x < rows.n; x++) {
		const struct mk_value *v = rows.row[x].v;
		struct mk_str der = mk_value_str(&v[COL_DER]);
		if (v[COL_WHAT].as.i == OWN_REVOKED)
			continue;
		struct mk_elem *item = mk_elem_add(items, "item", NS_SASLCERT);
		mk_elem_add_text(item, "name", NS_SASLCERT, mk_value_str(&v[COL_NAME]));
		mk_elem_add_text(item, "x509cert", NS_SASLCERT, base64_str(a, der.p, der.n));
		if (v[COL_WHAT].as.i == OWN_NO_MANAGEMENT)
			mk_elem_add(item, "no-cert-management", NS_SASLCERT);
	}
	mk_iq_result(r, items);
	return 0;
}

/* The row of a name that the client gives; *s_out: what became of it. */
static bool find_named(struct mk_iq_req *r, struct mk_store *st, struct mk_value key[3], struct mk_row *row,
	enum mk_store_status *s_out)
{
	const struct mk_jid *user = mk_iq_to(r);

	key[0] = mk_text(mk_jid_domain(user));
	key[1] = mk_text(mk_jid_local(user));
	key[2] = mk_text(child_text(mk_iq_payload(r), "name"));
	*s_out = mk_get(st, &own_table, key, row);
	return *s_out == MK_STORE_OK && row->v[COL_WHAT].as.i != OWN_REVOKED;
}

static int not_found(struct mk_iq_req *r, enum mk_store_status s)
{
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND
		? refuse(r, MK_ERR_ITEM_NOT_FOUND, "You have no certificate of this name.") : -MK_EAGAIN;
}

/* 2.3 */
static int disable(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	enum mk_store_status s;
	struct mk_value key[3];
	struct mk_row row;

	if (!find_named(r, st, key, &row, &s))
		return not_found(r, s);
	s = mk_delete(st, &own_table, key);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	mk_iq_result(r, NULL);
	return 0;
}

/* 2.4: the row is kept, under a name that no client can send. */
static int revoke(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	char *print = mk_arena_alloc(mk_iq_arena(r), X509_PRINT);
	enum mk_store_status s;
	struct mk_value key[3], gone[COLS];
	struct mk_row row;

	if (!find_named(r, st, key, &row, &s))
		return not_found(r, s);
	x509_print(mk_value_str(&row.v[COL_DER]), print);
	memcpy(gone, row.v, sizeof gone);
	gone[COL_NAME] = mk_text(revoked_name(mk_iq_arena(r), print));
	gone[COL_WHAT] = mk_int(OWN_REVOKED);
	const struct mk_write w[] = { { MK_WRITE_DELETE, &own_table, key, 0 },
		{ MK_WRITE_PUT, &own_table, gone, MK_ANY } };
	if (mk_batch(st, w, 2, NULL) != MK_STORE_OK)
		return -MK_EAGAIN;
	*mk_iq_data(r) = print;
	return 0;
}

static void revoked(struct mk_inst *, struct mk_iq_req *r, int err)
{
	const char *print = *mk_iq_data(r);
	const struct mk_entity *e = mk_iq_entity(r);

	if (err < 0 || print == NULL)
		return;
	print = mk_arena_strdup(mk_turn_arena(), print);
	mk_iq_result(r, NULL);
	end_sessions(e, print);
}

/* Security considerations: nobody may have changed the certificate on its way. */
static bool may_change(struct mk_iq_req *r)
{
	struct mk_session *s = mk_iq_session(r);
	const struct shown *shown = s != NULL ? mk_session_slot_peek(s, slot) : NULL;

	if (shown != NULL && !shown->may_manage)
		mk_iq_error(r, MK_ERR_FORBIDDEN, "This certificate may not manage certificates.");
	else if (mk_iq_credential(r) != 0)
		mk_iq_error(r, MK_ERR_FORBIDDEN, MK_CREDENTIAL_FORBIDDEN);
	else if (s == NULL || !mk_session_is_encrypted(s))
		mk_iq_error(r, MK_ERR_POLICY_VIOLATION, "This needs a connection with TLS.");
	else
		return true;
	return false;
}

/* Security considerations: XEP-0077 does not ask for the old password, so a stolen certificate would take
 * over the account. */
static enum mk_verdict guard_password(struct mk_inst *, struct mk_ev_stanza *ev)
{
	if (ev->session == NULL || mk_session_slot_peek(ev->session, slot) == NULL ||
	    !mk_str_eq(mk_jid_domain(ev->to), mk_jid_domain(ev->from)))
		return MK_NEXT;
	const struct mk_elem *query = mk_stanza_child(ev->stanza, "query", "jabber:iq:register");

	if (query == NULL || mk_elem_child(query, "password", NULL) == NULL)
		return MK_NEXT;
	return mk_ev_refuse(ev, MK_ERR_NOT_AUTHORIZED, "Log in with your password to change it.");
}

static enum mk_verdict on_append(struct mk_inst *, struct mk_iq_req *r)
{
	return may_change(r) ? mk_iq_job(r, append) : MK_DONE;
}

static enum mk_verdict on_disable(struct mk_inst *, struct mk_iq_req *r)
{
	return may_change(r) ? mk_iq_job(r, disable) : MK_DONE;
}

static enum mk_verdict on_revoke(struct mk_inst *, struct mk_iq_req *r)
{
	return may_change(r) ? mk_iq_job_then(r, revoke, revoked) : MK_DONE;
}

int own_start(struct mk_inst *i)
{
	static const struct mk_iq requests[] = {
		{ sizeof(struct mk_iq), MK_IQ_SET | MK_IQ_ACCOUNT, NS_SASLCERT, "append", on_append, NULL },
		{ sizeof(struct mk_iq), MK_IQ_GET | MK_IQ_ACCOUNT, NS_SASLCERT, "items", NULL, list },
		{ sizeof(struct mk_iq), MK_IQ_SET | MK_IQ_ACCOUNT, NS_SASLCERT, "disable", on_disable, NULL },
		{ sizeof(struct mk_iq), MK_IQ_SET | MK_IQ_ACCOUNT, NS_SASLCERT, "revoke", on_revoke, NULL },
	};
	int r = mk_on_stanza_in(i, MK_PRIO_GUARD, MK_M_IQ, guard_password);

	if (r == 0)
		r = mk_cluster_cache(i, "revoked", has_missed);
	for (size_t x = 0; x < sizeof requests / sizeof *requests && r == 0; x++)
		r = mk_iq_handle(i, &requests[x]);
	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_HOST, NS_SASLCERT);
}
