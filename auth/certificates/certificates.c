/*
 * certificates.c - login by the certificate that a client has shown to TLS (SASL EXTERNAL, XEP-0178 2,
 * XEP-0257)
 *
 * TLS has proved that the client has the key. Here it is found out whose certificate it is: an authority
 * of the settings has signed it for the user's address, the user has added it to the account, or another
 * source knows it. All of that runs in jobs.
 */
#include <meerkat/check.h>
#include <pthread.h>
#include <sys/stat.h>

#include <meerkat/auth.h>
#include <meerkat/person.h>
#include <meerkat/workaround.h>

#include "certificates.h"

enum users { EXISTING, EVERYBODY };
struct conf {
	const char *ca_file, *crl_file, *name_prefix, *name_suffix;
	bool common_name, additions;
	int users;
};

static struct mk_workaround wa_authzid = MK_WORKAROUND("certificates.authzid", 0,
	"Without `common_name`, a client must name an address if, and only if, its certificate has "
	"several.");
static struct mk_workaround *const workarounds[] = { &wa_authzid, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, "shared",
		"File of CA certificates that may sign the certificates of users. Not set: users add "
		"theirs to their accounts, and no others count."),
	MK_CONF_FIELD(struct conf, crl_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, "shared",
		"File of lists of revoked certificates (PEM), signed by those of ca_file."),
	MK_CONF_B(struct conf, common_name, "no",
		"Whether a certificate without an XMPP address is that of the user in its common name."),
	MK_CONF_STR(struct conf, name_prefix, "", "With common_name: what the user name has before it."),
	MK_CONF_STR(struct conf, name_suffix, "", "With common_name: what the user name has after it."),
	MK_CONF_FIELD(struct conf, additions, bool, MK_CONF_BOOL, 0, "yes", NULL,
		"Whether users may add certificates to their accounts, signed by whomever (XEP-0257)."),
	MK_CONF_E(struct conf, users, "existing", "existing|everybody",
		"existing: the sources in auth tell who has an account. everybody: whoever has a "
		"certificate; then name certificates in auth."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_LOGINS, M_REFUSED };

/* ---- authorities -------------------------------------------------------------------------- */

/* Used to detect that a file was replaced. */
struct version { struct timespec changed; ino_t inode; off_t size; };

struct state {
	pthread_rwlock_t lock;         /* held for reading while trust is used  */
	struct trust *trust;           /* NULL: there is none                   */
	const struct conf *of;         /* its settings; only for comparison     */
	struct version ca, crl;
};

static struct version version_of(const char *path)
{
	struct stat s;

	if (path == NULL || stat(path, &s) < 0)
		return (struct version){ 0 };
	return (struct version){ s.st_mtim, s.st_ino, s.st_size };
}

static bool is_same(const struct version *a, const struct version *b)
{
	return a->changed.tv_sec == b->changed.tv_sec && a->changed.tv_nsec == b->changed.tv_nsec &&
		a->inode == b->inode && a->size == b->size;
}

/* Reads the files again if they are others. What can't be read leaves nobody to trust: a list of revoked
 * certificates that is missing must not let them in. */
static void renew(struct mk_inst *i, struct mk_arena *a, const struct conf *c)
{
	struct state *s = mk_inst_data(i);
	struct version ca = version_of(c->ca_file), crl = version_of(c->crl_file);
	const char *why = NULL;

	pthread_rwlock_rdlock(&s->lock);
	bool is_old = s->of != c || !is_same(&ca, &s->ca) || !is_same(&crl, &s->crl);
	pthread_rwlock_unlock(&s->lock);
	if (!is_old)
		return;
	struct trust *fresh = trust_new(a, c->ca_file, c->crl_file, &why);
	pthread_rwlock_wrlock(&s->lock);
	trust_free(&s->trust);
	s->trust = fresh;
	s->of = c;
	s->ca = ca;
	s->crl = crl;
	pthread_rwlock_unlock(&s->lock);
	if (fresh == NULL)
		mk_log(i, MK_ERROR, "no certificate is trusted until these files can be read", "reason=%s",
			why);
}

/* Returns NULL if a trusted CA has signed the chain, or else the reason. */
static const char *signature_fault(struct mk_inst *i, struct mk_arena *a, const struct mk_str *chain)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	const char *why;

	if (c->ca_file == NULL)
		return "the user has not added it to the account";
	renew(i, a, c);
	pthread_rwlock_rdlock(&s->lock);
	why = s->trust != NULL ? trust_fault(a, s->trust, chain) : "no authority is trusted now";
	pthread_rwlock_unlock(&s->lock);
	return why;
}

/* ---- whose it is ---------------------------------------------------------------------------- */

struct login {
	struct mk_inst *inst;
	struct mk_sasl *sasl;
	struct mk_store *store;
	struct mk_arena *arena;
	struct mk_str *chain;          /* ends with n 0                         */
	struct x509_names names;
	struct mk_jid *user;           /* NULL: not known yet                   */
};

/* Parses text as a bare account address of the login's domain; NULL if it is not one. */
static struct mk_jid *own_address(const struct login *l, struct mk_str text)
{
	struct mk_jid *j = NULL, *bare = NULL;

	if (mk_jid_parse(text, &j) < 0)
		return NULL;
	if (mk_jid_local(j).n != 0 && mk_str_eq(mk_jid_domain(j), mk_sasl_domain(l->sasl)))
		bare = mk_jid_to_bare(j);
	mk_jid_unref(&j);
	return bare;
}

/* The certificate's address; NULL if it has none or several (XEP-0178 2, 11). */
static struct mk_jid *only_address(const struct login *l)
{
	struct mk_jid *found = NULL;

	for (unsigned x = 0; x < l->names.n; x++) {
		struct mk_jid *j = own_address(l, mk_strz(l->names.address[x]));
		bool is_another = j != NULL && found != NULL && !mk_jid_bare_eq(j, found);
		if (found == NULL) {
			found = j;
			continue;
		}
		mk_jid_unref(&j);
		if (is_another) {
			mk_jid_unref(&found);
			return NULL;
		}
	}
	return found;
}

static struct mk_jid *common_name(const struct login *l)
{
	const struct conf *c = mk_inst_conf(l->inst);
	struct mk_jid *j = NULL;

	if (!c->common_name || l->names.n != 0 || l->names.common_name == NULL)
		return NULL;
	if (strchr(l->names.common_name, '@') != NULL)
		return own_address(l, mk_strz(l->names.common_name));
	if (mk_jid_make(mk_strz(l->names.common_name), mk_sasl_domain(l->sasl), MK_STR_NONE, &j) < 0)
		return NULL;
	return j;
}

/* The account that the common name stands for, or NULL. */
static struct mk_jid *common_account(const struct login *l)
{
	const struct conf *c = mk_inst_conf(l->inst);
	struct mk_jid *name = common_name(l), *j = NULL;
	const char *user;

	if (name == NULL)
		return NULL;
	user = mk_arena_printf(l->arena, "%s%.*s%s", c->name_prefix, (int)mk_jid_local(name).n,
		mk_jid_local(name).p, c->name_suffix);
	mk_jid_unref(&name);
	return mk_jid_make(mk_strz(user), mk_sasl_domain(l->sasl), MK_STR_NONE, &j) == 0 ? j : NULL;
}

/* Whom the client wants to be, or NULL. It may name its common name without prefix and suffix. */
static struct mk_jid *wanted_user(const struct login *l, struct mk_str authzid)
{
	struct mk_jid *user = authzid.n != 0 ? own_address(l, authzid) : only_address(l);
	struct mk_jid *name = common_name(l);

	if (name != NULL && (authzid.n == 0 || (user != NULL && mk_jid_bare_eq(user, name)))) {
		mk_jid_unref(&user);
		user = common_account(l);
	}
	mk_jid_unref(&name);
	return user;
}

/* MongooseIM demands an authzid if the certificate has several addresses, and refuses one if it has one. */
static bool breaks_mongooseims_rule(const struct login *l, struct mk_str authzid)
{
	const struct conf *c = mk_inst_conf(l->inst);

	return mk_workaround(l->inst, &wa_authzid) && !c->common_name &&
	       (authzid.n != 0 ? l->names.n == 1 : l->names.n > 1);
}

/* Whether the certificate itself is for the user. */
static bool is_named(const struct login *l)
{
	struct mk_jid *j;
	bool is = false;

	for (unsigned x = 0; x < l->names.n && !is; x++) {
		j = own_address(l, mk_strz(l->names.address[x]));
		is = j != NULL && mk_jid_bare_eq(j, l->user);
		mk_jid_unref(&j);
	}
	j = is ? NULL : common_account(l);
	is |= j != NULL && mk_jid_bare_eq(j, l->user);
	mk_jid_unref(&j);
	return is;
}

/* ---- whether it counts ------------------------------------------------------------------------ */

/* MK_AUTH_NO: *why_out tells the reason. */
static enum mk_auth_answer judge(const struct login *l, enum own *what, const char **why_out)
{
	const struct conf *c = mk_inst_conf(l->inst);
	struct mk_str der = l->chain[0];
	enum mk_auth_answer a;

	if (own_find(l->store, l->user, der, what) < 0)
		return MK_AUTH_LATER;
	*why_out = "the user has revoked it";
	if (*what == OWN_REVOKED)
		return MK_AUTH_NO;
	*why_out = x509_time_fault(der);
	if (*why_out != NULL)
		return MK_AUTH_NO;
	if (*what != OWN_NONE && c->additions)
		return MK_AUTH_YES;
	a = mk_account_certificate(l->store, l->user, der);
	if (a == MK_AUTH_YES || a == MK_AUTH_LATER || a == MK_AUTH_ELSEWHERE)
		return a;
	*why_out = signature_fault(l->inst, l->arena, l->chain);
	if (*why_out == NULL && !is_named(l))
		*why_out = "it is for another address";
	return *why_out == NULL ? MK_AUTH_YES : MK_AUTH_NO;
}

static enum mk_sasl_result refuse(const struct login *l, const char *condition, const char *why)
{
	mk_metric_add(l->inst, M_REFUSED, 1);
	if (why != NULL) {
		mk_log(l->inst, MK_INFO, "a certificate is refused", "user=%s reason=%s",
			l->user != NULL ? mk_jid_full(l->user) : "", why);
		mk_sasl_note(l->sasl, "failure-reason",
			mk_arena_printf(l->arena, "the certificate is refused: %s", why));
	}
	return mk_sasl_fail(l->sasl, condition);
}

static enum mk_sasl_result let_in(const struct login *l)
{
	const struct conf *c = mk_inst_conf(l->inst);
	const char *why = "it is for another address";
	enum own what = OWN_NONE;
	enum mk_auth_answer a = judge(l, &what, &why);

	if (a == MK_AUTH_YES && c->users == EXISTING) {
		a = mk_account_exists(l->store, l->user);
		why = "there is no such account";
	}
	if (a == MK_AUTH_ELSEWHERE)
		return MK_SASL_JOB;
	if (a == MK_AUTH_LATER)
		return refuse(l, "temporary-auth-failure", NULL);
	if (a != MK_AUTH_YES || mk_sasl_user(l->sasl, l->user) < 0)
		return refuse(l, "not-authorized", why);
	mk_sasl_note(l->sasl, OWN_NOTE, own_note(l->arena, l->chain[0], what));
	mk_sasl_note(l->sasl, MK_NOTE_NO_TOKEN, "yes");
	mk_metric_add(l->inst, M_LOGINS, 1);
	return MK_SASL_OK;
}

/* data is the authorization identity, and may be empty. */
static enum mk_sasl_result step_stored(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	struct login l = { .inst = i, .sasl = x, .store = st, .arena = mk_store_arena(st) };
	enum mk_sasl_result r;
	unsigned n = 0;
	struct mk_str der;

	while (mk_sasl_certificate(x, n, &der) == 0)
		n++;
	l.chain = mk_arena_alloc(l.arena, (n + 1) * sizeof *l.chain);
	for (unsigned k = 0; k < n; k++)
		mk_sasl_certificate(x, k, &l.chain[k]);
	if (n == 0 || !x509_read(l.arena, l.chain[0], &l.names))
		return refuse(&l, "not-authorized", "it can't be read");
	if (breaks_mongooseims_rule(&l, data))
		return refuse(&l, "invalid-authzid", "the client has to name an address if, and only if, the "
			"certificate has several");
	l.user = wanted_user(&l, data);
	if (l.user == NULL)
		return data.n != 0 || l.names.n != 0
			? refuse(&l, "invalid-authzid", "the client does not say which of its addresses it "
				"wants")
			: refuse(&l, "not-authorized", "it has no address, and the client names none");
	mk_sasl_claim(x, l.user);
	r = let_in(&l);
	mk_jid_unref(&l.user);
	return r;
}

static enum mk_sasl_result step(struct mk_inst *, struct mk_sasl *x, struct mk_str, bool has_data)
{
	if (has_data)
		return MK_SASL_JOB;
	/* An empty challenge asks for the initial response (RFC 4422 5.1). */
	mk_sasl_say(x, MK_STR(""));
	return MK_SASL_CONTINUE;
}

/* ---- the source ------------------------------------------------------------------------------- */

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *, const struct mk_jid *)
{
	return ((const struct conf *)mk_inst_conf(i))->users == EVERYBODY ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static bool has_scram(struct mk_inst *, enum mk_hash) { return false; }

static const struct mk_source source = { .size = sizeof source, .name = "certificates", .exists = exists,
	.has_scram = has_scram };

/* ---- the plugin --------------------------------------------------------------------------------- */

static const struct mk_mech mech = { .size = sizeof mech, .flags = MK_MECH_CERTIFICATE, .name = "EXTERNAL",
	.strength = 300, .step = step, .step_stored = step_stored };

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	struct mk_arena *a;
	struct trust *t;
	const char *why;
	int r = 0;

	if (c->ca_file == NULL) {
		if (c->crl_file == NULL && c->additions)
			return 0;
		mk_conf_refuse(v, d, "ca_file", "is needed for certificates that users have not added "
			"themselves");
		return -MK_EINVAL;
	}
	a = mk_arena_new();
	t = trust_new(a, c->ca_file, c->crl_file, &why);
	if (t == NULL) {
		mk_conf_refuse(v, d, "ca_file", "%s", why);
		r = -MK_EINVAL;
	}
	trust_free(&t);
	mk_arena_free(&a);
	return r;
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	trust_free(&s->trust);
	pthread_rwlock_destroy(&s->lock);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_alloc(sizeof *s);
	int r;

	pthread_rwlock_init(&s->lock, NULL);
	mk_inst_set_data(i, s);
	r = mk_mech_add(i, &mech);
	if (r == 0)
		r = mk_source_add(i, &source);
	if (r == 0)
		r = own_mark_sessions(i);
	if (r == 0 && c->additions)
		r = own_start(i);
	if (r < 0) {
		stop(i);
		mk_inst_set_data(i, NULL);
	}
	return r;
}

static const struct mk_metric
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Logins by a certificate." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total", "Logins refused." };
static const struct mk_metric *const metrics[] = { [M_LOGINS] = &logins, [M_REFUSED] = &refused, NULL };
static const struct mk_table *const tables[] = { &own_table, NULL };
static const char *const gives[] = { "svc:client-certificates/1", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_listener_with(r, "client_certificates", "nobody can log in with a certificate");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(certificates, "certificates",
	.version = "1.0",
	.summary = "Login by a certificate (SASL EXTERNAL, XEP-0178), which users can manage (XEP-0257)",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.gives = gives,
	.conf = &schema,
	.tables = tables,
	.metrics = metrics,
	.check = check,
	.workarounds = workarounds,
	.load = own_load,
	.start = start,
	.stop = stop,
	.checks = &checks)
