/*
 * admin/code.c - a second factor for administrators who log in with a password
 *
 * A secret for an authenticator app, kept for an account or for admin@DOMAIN. Over HTTP each
 * password then needs a code, or the grant issued for one. In the menus of clients the password
 * came with the login, so a session needs a code before it can run commands there. In jobs, except
 * for the hook.
 */
#include "admin.h"

#include <meerkat/account.h>
#include <meerkat/export.h>
#include <meerkat/rate.h>
#include <meerkat/rights.h>
#include <pthread.h>

#include "../lib/command-results/command_results.h"
#include "../lib/qr/qr.h"
#include "../lib/totp/totp.h"

#define TRIES 20                       /* codes that an account may enter in a minute */
#define SECRET_MAX 128                 /* letters of a prepared secret          */
#define CALLS 256                      /* sessions that have given a code; the oldest goes */

enum { C_SECRET = 2 };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "secret", MK_TEXT, 0 },      /* base32                                */
	{ 0 }
};
const struct mk_table admin_code_table = { .size = sizeof admin_code_table, .version = 1,
	.name = "admin_code", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_SECRET),
	.addresses = MK_ADDRESSES({ "secret", MK_ADDRESS_NONE, NULL }) };

#define KEY(jid) { mk_text(mk_jid_domain(jid)), mk_text(mk_jid_local(jid)) }

/* Reads the user's TOTP secret. MK_AUTH_UNKNOWN if there is none. */
static enum mk_auth_answer secret_of(struct mk_store *st, const struct mk_jid *who, const char **secret_out)
{
	const struct mk_value key[] = KEY(who);
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &admin_code_table, key, &row);

	if (s == MK_STORE_OK)
		*secret_out = mk_arena_strndup(mk_store_arena(st), mk_value_str(&row.v[2]).p,
			mk_value_str(&row.v[2]).n);
	return s == MK_STORE_OK ? MK_AUTH_YES : s == MK_STORE_NOTFOUND ? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
}

enum mk_auth_answer admin_code(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
	const struct mk_jid *who, const char *code, const char **grant_out)
{
	const char *secret;
	enum mk_auth_answer has = secret_of(st, who, &secret);

	if (has != MK_AUTH_YES)
		return has == MK_AUTH_UNKNOWN ? MK_AUTH_YES : has;
	if (code == NULL)
		return MK_AUTH_UNKNOWN;
	if (!totp_check(a, secret, mk_jid_full(who), code, grant_out))
		return MK_AUTH_NO;
	if (*grant_out != NULL)
		totp_share_use(i, code);
	return MK_AUTH_YES;
}

/* ---- sessions that have given a code --------------------------------------------------------- */

static struct { pthread_mutex_t lock; struct mk_jid *jid[CALLS]; uint32_t next; } given =
	{ .lock = PTHREAD_MUTEX_INITIALIZER };

static bool has_given(const struct mk_jid *session)
{
	bool has = false;

	pthread_mutex_lock(&given.lock);
	for (uint32_t k = 0; k < CALLS && !has; k++)
		has = given.jid[k] != NULL && mk_jid_eq(given.jid[k], session);
	pthread_mutex_unlock(&given.lock);
	return has;
}

static void note_given(const struct mk_jid *session)
{
	pthread_mutex_lock(&given.lock);
	mk_jid_unref(&given.jid[given.next]);
	given.jid[given.next] = mk_jid_ref(session);
	given.next = (given.next + 1) % CALLS;
	pthread_mutex_unlock(&given.lock);
}

/* Forget the code: the next session with this resource may belong to somebody who knows only the
 * password. */
static void on_close(struct mk_inst *, const struct mk_ev_session *ev)
{
	const struct mk_jid *jid = mk_session_jid(ev->session);

	pthread_mutex_lock(&given.lock);
	for (uint32_t k = 0; k < CALLS; k++)
		if (given.jid[k] != NULL && mk_jid_eq(given.jid[k], jid))
			mk_jid_unref(&given.jid[k]);
	pthread_mutex_unlock(&given.lock);
}

/* A code of the old secret counts no longer. */
static void on_changed(struct mk_inst *, const struct mk_rights_change *c)
{
	if (c->reason != MK_CHANGE_CREDENTIALS)
		return;
	pthread_mutex_lock(&given.lock);
	for (uint32_t k = 0; k < CALLS; k++)
		if (given.jid[k] != NULL && mk_jid_bare_eq(given.jid[k], c->who))
			mk_jid_unref(&given.jid[k]);
	pthread_mutex_unlock(&given.lock);
}

int admin_code_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_changed, admin_setter_revoke };
	int r = mk_rights_watch(i, &watcher);

	if (r == 0)
		r = totp_start(i);
	if (r == 0)
		r = mk_on_session_close(i, MK_PRIO_LAST, on_close);
	if (r == 0)
		mk_inst_set_data(i, mk_rate_new_shared("admin/codes"));
	return r;
}

void admin_code_stop(struct mk_inst *i)
{
	mk_rate_free(&(struct mk_rate *){ mk_inst_data(i) });
	for (uint32_t k = 0; k < CALLS; k++)
		mk_jid_unref(&given.jid[k]);
}

bool admin_lacks_code(struct mk_inst *, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st)
{
	struct mk_jid *who;
	enum mk_auth_answer has;
	const char *secret;

	if (has_given(h->from(c)))
		return false;
	who = mk_jid_to_bare(h->from(c));
	has = secret_of(st, who, &secret);
	mk_jid_unref(&who);
	if (has == MK_AUTH_LATER)
		h->fail(c, MK_ERR_RESOURCE_CONSTRAINT, "Storage does not answer.");
	else if (has != MK_AUTH_UNKNOWN)
		h->fail(c, MK_ERR_FORBIDDEN, "First enter a code of your authenticator app: there is a "
			"command for it in this menu.");
	return has != MK_AUTH_UNKNOWN;
}

int run_code(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	struct mk_str given_code = h->value(c, "code", 0);
	const char *code = mk_arena_strndup(h->arena(c), given_code.n != 0 ? given_code.p : "", given_code.n);
	enum mk_auth_answer is;
	const char *grant;
	struct mk_jid *who;
	struct mk_elem *x;

	if (h->stage(c) == 0) {
		x = h->form(c, "Enter a code", "Then this client can administer until it logs out.");
		mk_elem_add(h->field(x, "code", "text-single", "Code of your authenticator app", NULL),
			"required", NULL);
		h->go_on(c, MK_ADHOC_COMPLETE);
		return 0;
	}
	who = mk_jid_to_bare(h->from(c));
	if (!mk_rate_take(mk_inst_data(i), mk_jid_full(who), TRIES, 60000, mk_now_usec() / 1000)) {
		mk_jid_unref(&who);
		return h->fail(c, MK_ERR_RESOURCE_CONSTRAINT, "Too many codes. Try again in a minute.");
	}
	is = admin_code(i, st, h->arena(c), who, code, &grant);
	mk_jid_unref(&who);
	if (is == MK_AUTH_YES)
		note_given(h->from(c));
	return is == MK_AUTH_YES ? 0 : is == MK_AUTH_LATER
		? h->fail(c, MK_ERR_RESOURCE_CONSTRAINT, "Storage does not answer.")
		: h->fail(c, MK_ERR_FORBIDDEN, "The code is wrong, or was used already.");
}

/* ---- commands --------------------------------------------------------------------------------- */

static int check_address(struct mk_cmd *c, const struct mk_jid *who)
{
	if (mk_jid_local(who).n == 0 || !mk_jid_is_bare(who))
		return mk_cmd_fail(c, -MK_EJID, "expected user@domain: %s", mk_jid_full(who));
	if (mk_domain_type(who) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %.*s",
			(int)mk_jid_domain(who).n, mk_jid_domain(who).p);
	return 0;
}

/* The URI that apps read from a QR code, "otpauth://totp/Meerkat:NAME?...". The name is only for display. */
static const char *url_of(struct mk_arena *a, const struct mk_jid *who, const char *secret)
{
	char *name = mk_arena_strdup(a, mk_jid_full(who));

	for (char *p = name; (p = strpbrk(p, "%?#&+")) != NULL; )
		*p = '_';
	return mk_arena_printf(a, "otpauth://totp/Meerkat:%s?secret=%s&issuer=Meerkat", name, secret);
}

static int run_prepare(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *who = mk_cmd_arg_jid(c, "jid");
	struct mk_arena *a = mk_store_arena(st);
	const char *secret = totp_new(a), *url = url_of(a, who, secret);
	int r = check_address(c, who);

	if (r < 0)
		return r;
	mk_cmd_str(c, "secret", secret);
	mk_cmd_str(c, "url", url);
	if (mk_cmd_flag(c, "svg"))
		mk_cmd_str(c, "svg", qr_draw(a, url, QR_SVG));
	return 0;
}

/* A prepared secret counts only once the app has shown that it works, so that nobody locks himself out. */
static int check_prepared(struct mk_inst *i, struct mk_cmd *c, struct mk_arena *a, const char **grant_out)
{
	const char *secret = mk_cmd_arg(c, "secret"), *code = mk_cmd_arg(c, "code");

	if (secret == NULL && code == NULL)
		return 0;
	if (secret == NULL || code == NULL || strlen(secret) > SECRET_MAX || totp_key(a, secret).n == 0)
		return mk_cmd_fail(c, -MK_EINVAL, "expected the secret of 'admin code-prepare', and a code");
	if (!totp_check(a, secret, mk_cmd_arg(c, "jid"), code, grant_out) || *grant_out == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "the code is wrong or was used already; "
			"check the clocks of the phone and the server");
	totp_share_use(i, code);
	return 0;
}

static int run_make(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *who = mk_cmd_arg_jid(c, "jid");
	struct mk_arena *a = mk_store_arena(st);
	const char *prepared = mk_cmd_arg(c, "secret"), *grant = NULL;
	const char *secret = prepared != NULL ? prepared : totp_new(a);
	const struct mk_value row[] = { mk_text(mk_jid_domain(who)), mk_text(mk_jid_local(who)),
		mk_textz(secret) };
	int r = check_address(c, who);

	if (r == 0)
		r = check_prepared(i, c, a, &grant);
	if (r < 0)
		return r;
	if (mk_put(st, &admin_code_table, row, MK_ANY) != MK_STORE_OK)
		return cmd_no_storage(c);
	mk_rights_changed(who, MK_CHANGE_CREDENTIALS);
	mk_cmd_str(c, "secret", secret);
	mk_cmd_str(c, "url", url_of(a, who, secret));
	if (grant != NULL)
		mk_cmd_str(c, "grant", grant);
	return 0;
}

static int run_status(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *secret;
	enum mk_auth_answer has = secret_of(st, mk_cmd_arg_jid(c, "jid"), &secret);

	if (has == MK_AUTH_LATER)
		return cmd_no_storage(c);
	mk_cmd_bool(c, "enabled", has == MK_AUTH_YES);
	return 0;
}

static int run_remove(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *who = mk_cmd_arg_jid(c, "jid");
	const struct mk_value key[] = KEY(who);
	const char *secret;
	enum mk_auth_answer has = secret_of(st, who, &secret);

	if (has == MK_AUTH_UNKNOWN)
		return mk_cmd_fail(c, -MK_ENOENT, "%s needs no code", mk_jid_full(who));
	/* The secret goes only once its sessions have ended. The second call ends those opened meanwhile. */
	if (has != MK_AUTH_YES || mk_account_end_second_factor(st, who) < 0 ||
	    mk_delete(st, &admin_code_table, key) > MK_STORE_NOTFOUND ||
	    mk_account_end_second_factor(st, who) < 0)
		return cmd_no_storage(c);
	return 0;
}

#define JID_ARG { "jid", MK_ARG_JID, false, "the account, or admin@DOMAIN for the password of a domain" }
static const struct mk_arg args[] = { JID_ARG, { 0 } };
static const struct mk_arg make_args[] = { JID_ARG,
	{ "secret", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "that of 'admin code-prepare'; default: a new one" },
	{ "code", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "what the app shows for that secret" }, { 0 } };
static const struct mk_arg prepare_args[] = { JID_ARG,
	{ "svg", MK_ARG_FLAG, true, "also give the URL as a QR code in SVG" }, { 0 } };
const struct mk_command admin_command_code = { .size = sizeof admin_command_code, .name = "admin code",
	.rest = "PUT /accounts/{jid}/admin-code", .who = MK_CMD_FOR_DOMAIN | MK_CMD_NO_TOKEN,
	.doc = "Makes a secret for an authenticator app. From then on whoever administers something with "
		"this password needs a code, too.",
	.args = make_args, .run = run_make, .result = "secret, url, grant" };
const struct mk_command admin_command_code_prepare = { .size = sizeof admin_command_code_prepare,
	.name = "admin code-prepare", .rest = "POST /accounts/{jid}/admin-code/prepare",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_NO_TOKEN,
	.doc = "Makes a secret for an authenticator app, which counts only after 'admin code' has got it.",
	.args = prepare_args, .run = run_prepare, .result = "secret, url, svg" };
const struct mk_command admin_command_code_status = { .size = sizeof admin_command_code_status,
	.name = "admin code-status", .rest = "GET /accounts/{jid}/admin-code", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Tells whether an administrator has a second factor.",
	.args = args, .run = run_status, .result = "enabled:bool" };
const struct mk_command admin_command_code_remove = { .size = sizeof admin_command_code_remove,
	.name = "admin code-remove", .rest = "DELETE /accounts/{jid}/admin-code",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_NO_TOKEN,
	.doc = "From then on the password is enough again.", .args = args, .run = run_remove };
