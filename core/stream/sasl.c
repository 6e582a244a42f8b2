/*
 * stream/sasl.c - SASL (RFC 6120 6) and SASL2 (XEP-0388): the exchange
 *
 * One exchange at a time per stream. Mechanisms are plugins (meerkat/auth.h);
 * what blocks runs in a job, and the stream may be gone when it returns: the
 * exchange then has no stream any more and ends quietly. What a client sent is
 * in the exchange's arena, which is wiped, and in that of its element, as is
 * (stream.c).
 */
#include <meerkat/activity.h>
#include <meerkat/move.h>
#include <meerkat/auth.h>
#include <meerkat/certificates.h>
#include <meerkat/login.h>
#include <meerkat/server.h>
#include <meerkat/utf8.h>
#include "stream/sasl.h"

#include <stdlib.h>

#include "account/credential.h"
#include "base/log.h"
#include "base/metric.h"
#include "loop/worker.h"
#include "account/account.h"
#include "account/missing_keys.h"
#include "account/person.h"
#include "domain/region.h"
#include "plugin/workaround.h"
#include "session/credential.h"
#include "store/store.h"
#include "stream/carry.h"
#include "tls/peer.h"
#include "stream/mongooseim.h"
#include "base/ban.h"

/* ---- what is offered ------------------------------------------------------------------ */

static bool any_scram(const struct mk_dispatch *d, enum mk_hash h)
{
	for (uint32_t i = 0; i < d->source_count; i++)
		if (d->sources[i].s->has_scram != NULL &&
		    d->sources[i].s->has_scram(d->sources[i].inst, h))
			return true;
	return (MK_CREDENTIAL_HASHES >> h & 1) && mk_credentials_offer_scram(d);
}

bool mk_origin_may_use_certificate(const char *origin, const char *host, const struct mk_conf_list *sites)
{
	if (origin == NULL)
		return true;
	for (uint32_t k = 0; k < sites->n; k++)
		if (strcmp(sites->v[k], "*") != 0 && mk_origin_eq(sites->v[k], origin))
			return true;
	return host != NULL && mk_origin_eq(mk_arena_printf(mk_turn_arena(), "https://%s", host), origin);
}

void mk_stream_ignore_certificate(struct mk_stream *st)
{
	if (st->login != NULL)
		st->login->ignores_certificate = true;
}

/* What it has shown, or NULL. */
static const struct mk_tls_chain *client_chain(const struct mk_stream *st)
{
	if (st->login != NULL && st->login->ignores_certificate)
		return NULL;
	if (st->link != NULL && st->link->is_apart)
		return mk_apart_chain(st->link);
	return mk_conn_is_secure(st->conn) ? mk_tls_peer(st->conn->tls) : NULL;
}

bool mk_sasl_has_tls(const struct mk_stream *st)
{
	return mk_stream_is_carried(st) ? mk_attempt_has_tls(st) : mk_conn_is_secure(st->conn);
}

static bool has_certificate(const struct mk_stream *st)
{
	return mk_stream_is_carried(st) ? mk_attempt_has_certificate(st) : client_chain(st) != NULL;
}

static bool offered(const struct mk_stream *st, const struct mk_dispatch *d, const struct mk_mech *m)
{
	if ((m->flags & MK_MECH_CERTIFICATE) && !has_certificate(st))
		return false;
	if ((m->flags & MK_MECH_PLAINTEXT) && !mk_stream_may_plain(st))
		return false;
	if ((m->flags & MK_MECH_BINDING) && !mk_sasl_has_tls(st))
		return false;
	if ((m->flags & MK_MECH_SCRAM) && !any_scram(d, (enum mk_hash)m->hash))
		return false;
	return true;
}

/* Whether this kind of login is possible at all on this stream now. */
static bool may_login(const struct mk_stream *st)
{
	return mk_stream_is_encrypted(st) || st->acceptor->plain_without_tls ||
	       st->acceptor->tls_mode != MK_TLS_STARTTLS_REQUIRED;
}

static const char *const binding_types[] = { "tls-server-end-point", "tls-exporter" };

/* Which of them the stream has, as bits. */
static unsigned bindings_of(struct mk_stream *st)
{
	unsigned have = 0;

	for (unsigned i = 0; i < 2 && mk_conn_is_secure(st->conn); i++) {
		struct mk_buf b = { 0 };
		if (mk_tls_binding(st->conn->tls, binding_types[i], &b) >= 0)
			have |= 1u << i;
		mk_buf_free(&b);
	}
	/* MongooseIM has only tls-exporter. */
	return (have & 2) && mk_stream_workaround_at(st, MK_WA_CHANNEL_BINDING) ? 2 : have;
}

/* Without its own type of binding an inline mechanism is of no use. */
static bool is_possible(const struct mk_mech *m, unsigned have)
{
	if (!(m->flags & MK_MECH_INLINE) || !(m->flags & MK_MECH_BINDING))
		return true;
	for (unsigned i = 0; i < 2; i++)
		if (mk_streq(m->binding, binding_types[i]))
			return have >> i & 1;
	return false;
}

static bool lacks_keys(const struct mk_mech *m, uint32_t missing)
{
	return (m->flags & MK_MECH_SCRAM) && (missing >> m->hash & 1);
}

/* A SCRAM for which some accounts have no keys is not listed, if passwords have another way in. A client
 * that asks for it all the same gets it. */
static bool is_withheld(const struct mk_stream *st, const struct mk_dispatch *d, const struct mk_mech *m)
{
	uint32_t missing = m->flags & MK_MECH_SCRAM ? mk_missing_keys(mk_jid_domain(st->domain->jid)) : 0;

	if (!lacks_keys(m, missing))
		return false;
	for (uint32_t i = 0; i < d->mech_count; i++) {
		const struct mk_mech *other = d->mechs[i].m;

		if (((other->flags & MK_MECH_SCRAM) || strcmp(other->name, "PLAIN") == 0) &&
		    !lacks_keys(other, missing) && offered(st, d, other))
			return true;
	}
	return false;
}

/* Clients in browsers try only the strongest mechanism, and have no channel binding to lose. So they see no
 * SCRAM if that would lock out the users of a source. */
static bool browser_needs_plain(const struct mk_stream *st, const struct mk_dispatch *d)
{
	bool is_needed = false;

	if (!mk_stream_is_framed(st) || mk_stream_noted(st, MK_NOTE_NO_BROWSER) != NULL)
		return false;
	for (uint32_t i = 0; i < d->source_count; i++)
		is_needed |= mk_source_needs_plain(d, i);
	for (uint32_t i = 0; is_needed && i < d->mech_count; i++)
		if (strcmp(d->mechs[i].m->name, "PLAIN") == 0)
			return offered(st, d, d->mechs[i].m);
	return false;
}

/* Whether it stands among the mechanisms that a client can choose at first. */
static bool is_listed(const struct mk_stream *st, const struct mk_dispatch *d, const struct mk_mech *m)
{
	return !(m->flags & MK_MECH_INLINE) && offered(st, d, m) && !is_withheld(st, d, m) &&
	       !((m->flags & MK_MECH_SCRAM) && browser_needs_plain(st, d));
}

static bool offers_binding(const struct mk_stream *st, const struct mk_dispatch *d)
{
	for (uint32_t i = 0; i < d->mech_count; i++)
		if ((d->mechs[i].m->flags & MK_MECH_BINDING) && is_listed(st, d, d->mechs[i].m))
			return true;
	return false;
}

static void add_bindings(unsigned have, struct mk_buf *b)
{
	MK_BUF_LIT(b, "<sasl-channel-binding xmlns='" MK_NS_SASL_CB "'>");
	for (size_t i = 0; i < 2; i++)
		if (have >> i & 1) {
			MK_BUF_LIT(b, "<channel-binding type='");
			mk_buf_addz(b, binding_types[i]);
			MK_BUF_LIT(b, "'/>");
		}
	MK_BUF_LIT(b, "</sasl-channel-binding>");
}

/* Those that are listed, or with inst its inline ones. false: there is none. */
static bool add_mechanisms(const struct mk_stream *st, const struct mk_dispatch *d,
	const struct mk_inst *inst, unsigned have, struct mk_buf *b)
{
	size_t before = b->n;

	for (uint32_t i = 0; i < d->mech_count; i++) {
		const struct mk_mech *m = d->mechs[i].m;
		if (inst == NULL ? !is_listed(st, d, m) : d->mechs[i].inst != inst ||
		    !(m->flags & MK_MECH_INLINE) || !is_possible(m, have) || !offered(st, d, m))
			continue;
		if ((m->flags & MK_MECH_MONGOOSEIM) && !mk_stream_workaround_at(st, MK_WA_EXTRA_MECHANISMS))
			continue;
		MK_BUF_LIT(b, "<mechanism>");
		mk_escape_text(b, m->name, strlen(m->name));
		MK_BUF_LIT(b, "</mechanism>");
	}
	return b->n != before;
}

/* What can be asked for in <authenticate/>. */
static void add_inline(const struct mk_stream *st, const struct mk_dispatch *d, uint32_t at,
	unsigned have, struct mk_buf *b)
{
	const struct mk_inline_request *r = &d->inlines[at].r->r;
	const char *name = r->announce != NULL ? r->announce : r->name;
	size_t before = b->n;

	if (!(r->where & MK_INLINE_SASL2) || (r->where & MK_INLINE_SILENT))
		return;
	mk_buf_addc(b, '<');
	mk_buf_addz(b, name);
	MK_BUF_LIT(b, " xmlns='");
	mk_escape_attr(b, r->xmlns, strlen(r->xmlns));
	if (!(r->where & MK_INLINE_MECHANISMS)) {
		MK_BUF_LIT(b, "'/>");
		return;
	}
	MK_BUF_LIT(b, "'>");
	if (!add_mechanisms(st, d, d->inlines[at].inst, have, b)) {
		b->n = before;
		return;
	}
	MK_BUF_LIT(b, "</");
	mk_buf_addz(b, name);
	mk_buf_addc(b, '>');
}

void mk_sasl_features(struct mk_stream *st, struct mk_buf *b)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	size_t before = b->n;

	if (!may_login(st))
		return;
	unsigned have = bindings_of(st);
	if (offers_binding(st, d))
		add_bindings(have, b);
	MK_BUF_LIT(b, "<mechanisms xmlns='" MK_NS_SASL "'>");
	if (!add_mechanisms(st, d, NULL, have, b)) {
		b->n = before;
		return;
	}
	MK_BUF_LIT(b, "</mechanisms>");
	/* XEP-0388: after TLS only, or where TLS ends before us. */
	if (!mk_stream_may_plain(st) ||
	    (mk_stream_workaround_at(st, MK_WA_STRICT_SASL2) && !mk_stream_is_encrypted(st)))
		return;
	MK_BUF_LIT(b, "<authentication xmlns='" MK_NS_SASL2 "'>");
	add_mechanisms(st, d, NULL, have, b);
	MK_BUF_LIT(b, "<inline>");
	for (uint32_t i = 0; i < d->inline_count; i++)
		add_inline(st, d, i, have, b);
	mk_bind2_features(st, b);
	MK_BUF_LIT(b, "</inline>");
	mk_upgrade_features(st, b);
	MK_BUF_LIT(b, "</authentication>");
}

static int by_octets(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void join(struct mk_buf *b, const char **v, size_t n)
{
	qsort(v, n, sizeof *v, by_octets);
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			mk_buf_addc(b, '\x1e');
		mk_buf_addz(b, v[i]);
	}
}

/* XEP-0474 2.1: mechanisms, and the bindings of XEP-0440 if those were sent. */
static struct mk_str offer_string(struct mk_sasl *x, struct mk_stream *st)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	const char **names = mk_arena_alloc(x->arena, (d->mech_count + 1) * sizeof *names);
	struct mk_buf b = { 0 };
	size_t n = 0;

	for (uint32_t i = 0; i < d->mech_count; i++)
		if (is_listed(st, d, d->mechs[i].m)) {
			names[n++] = d->mechs[i].m->name;
			x->binding_offered |= (d->mechs[i].m->flags & MK_MECH_BINDING) != 0;
		}
	join(&b, names, n);
	if (x->binding_offered) {
		const char *types[2];
		n = 0;
		if (x->end_point.p != NULL)
			types[n++] = binding_types[0];
		if (x->exporter.p != NULL)
			types[n++] = binding_types[1];
		mk_buf_addc(&b, '\x1f');
		join(&b, types, n);
	}
	struct mk_str s = { mk_arena_strndup(x->arena, b.p, b.n), b.n };
	mk_buf_free(&b);
	return s;
}

/* ---- the mechanism's side ------------------------------------------------------------------ */

void *mk_sasl_state(struct mk_sasl *x) { return x->state; }
struct mk_arena *mk_sasl_arena(struct mk_sasl *x) { return x->arena; }
struct mk_str mk_sasl_domain(const struct mk_sasl *x) { return x->domain; }
bool mk_sasl_binding_offered(const struct mk_sasl *x) { return x->binding_offered; }
struct mk_str mk_sasl_offer_string(struct mk_sasl *x) { return x->offer; }

const struct mk_elem *mk_sasl_request(const struct mk_sasl *x) { return x->request; }

struct mk_elem *mk_sasl_answer(struct mk_sasl *x, const char *name, const char *xmlns)
{
	if (x->answers == NULL)
		x->answers = mk_elem_new(x->arena, "answers", MK_NS_SASL2);
	return mk_elem_add(x->answers, name, xmlns);
}

void mk_sasl_note(struct mk_sasl *x, const char *name, const char *text)
{
	struct mk_elem *note;

	if (x->notes == NULL)
		x->notes = mk_elem_new(x->arena, "notes", MK_NS_SASL2);
	note = mk_elem_add(x->notes, "note", NULL);
	mk_elem_set_str(note, "name", mk_strz(name));
	mk_elem_set_str(note, "text", mk_strz(text));
}

/* Where the session will begin. */
static void hand_notes(struct mk_stream *st, const struct mk_elem *notes)
{
	for (struct mk_elem *e = notes != NULL ? mk_elem_first(notes) : NULL; e != NULL; e = mk_elem_next(e))
		if (mk_elem_attr(e, "name") != NULL && mk_elem_attr(e, "text") != NULL)
			mk_stream_note(st, mk_elem_attr(e, "name"), mk_elem_attr(e, "text"));
}

const struct mk_elem *mk_stream_authenticate(const struct mk_stream *st)
{
	return st->login->sasl2;
}

void mk_sasl_say(struct mk_sasl *x, struct mk_str data)
{
	x->say.p = mk_arena_strndup(x->arena, data.p, data.n);
	x->say.n = data.n;
	x->said = true;
}

int mk_sasl_user(struct mk_sasl *x, const struct mk_jid *bare)
{
	if (bare->local_n == 0 || !mk_str_eq(mk_jid_domain(bare), x->domain))
		return -MK_EJID;
	if (x->user != NULL)
		mk_jid_unref(&x->user);
	x->user = mk_jid_to_bare(bare);
	return 0;
}

/* Only the stream's domain counts, as in mk_sasl_user. */
static void set_named(struct mk_sasl *x, const struct mk_jid *j)
{
	if (j->local_n == 0 || !mk_str_eq(mk_jid_domain(j), x->domain))
		return;
	mk_jid_unref(&x->named);
	x->named = mk_jid_to_bare(j);
}

void mk_sasl_claim(struct mk_sasl *x, const struct mk_jid *bare)
{
	if (mk_has_regions())
		set_named(x, bare);
	x->claimed = mk_arena_strdup(x->arena, mk_jid_full(bare));
}

enum mk_sasl_result mk_sasl_fail(struct mk_sasl *x, const char *condition)
{
	x->condition = condition;
	return MK_SASL_FAIL;
}

int mk_sasl_binding(struct mk_sasl *x, const char *type, struct mk_str *out)
{
	const struct mk_str *s = strcmp(type, "tls-exporter") == 0 ? &x->exporter
	                       : strcmp(type, "tls-server-end-point") == 0 ? &x->end_point : NULL;

	if (s == NULL || s->p == NULL)
		return -MK_ENOENT;
	*out = *s;
	return 0;
}

int mk_sasl_certificate(const struct mk_sasl *x, unsigned at, struct mk_str *der_out)
{
	for (unsigned i = 0; x->certificates != NULL && x->certificates[i].n != 0; i++)
		if (i == at) {
			*der_out = x->certificates[i];
			return 0;
		}
	return -MK_ENOENT;
}

/* ---- the exchange ---------------------------------------------------------------------------- */

static void exchange_free(struct mk_sasl *x)
{
	struct mk_arena *a = x->arena;

	if (x->inst != NULL) {         /* not if another node did it            */
		if (x->mech->end != NULL)
			x->mech->end(x->inst, x->state);
		mk_inst_leave(x->inst);
	}
	if (x->user != NULL)
		mk_jid_unref(&x->user);
	mk_jid_unref(&x->named);
	mk_arena_wipe(a);
	mk_arena_free(&a);
}

void mk_sasl_drop(struct mk_stream *st)
{
	struct mk_login *l = st->login;
	struct mk_sasl *x = l != NULL ? l->sasl : NULL;

	if (x == NULL)
		return;
	mk_upgrade_drop(st);
	l->sasl = NULL;
	l->sasl2 = NULL;
	x->stream = NULL;
	if (!x->in_job)
		exchange_free(x);
}

static const char *ns_of(const struct mk_sasl *x) { return x->sasl2 ? MK_NS_SASL2 : MK_NS_SASL; }

static void say_failure(struct mk_stream *st, const char *xmlns, const char *condition,
	const char *text)
{
	struct mk_elem *f = mk_elem_new(&mk_self->turn, "failure", xmlns);

	mk_elem_add(f, condition, MK_NS_SASL);
	if (text != NULL)
		mk_elem_add_text(f, "text", NULL, mk_strz(text));
	mk_stream_write(st, f);
}

/*
 * What an attempt counts towards auth_attempts, in thirds. One that can't have
 * tried a password counts little: slixmpp up to 1.8 first tries each -PLUS
 * mechanism with a binding that TLS 1.3 does not have, then each without it in
 * a way that RFC 5802 6 forbids us to accept, and only then logs in.
 */
enum { WHOLE_ATTEMPT = 3 };
static unsigned weight(const char *condition)
{
	static const char *const light[] = { "malformed-request", "invalid-mechanism",
		"incorrect-encoding", "encryption-required", "aborted", "temporary-auth-failure", NULL };

	for (const char *const *c = light; *c != NULL; c++)
		if (strcmp(*c, condition) == 0)
			return 1;
	return WHOLE_ATTEMPT;
}

/* A note by which the mechanism explains a failure (plugins/HOOKS.md), or NULL. */
static const char *noted(const struct mk_sasl *x, const char *name)
{
	const struct mk_elem *notes = x != NULL ? x->notes : NULL;

	for (struct mk_elem *e = notes != NULL ? mk_elem_first(notes) : NULL; e != NULL; e = mk_elem_next(e))
		if (mk_streq(mk_elem_attr(e, "name"), name))
			return mk_elem_attr(e, "text");
	return NULL;
}

/* Who the client said it is, or NULL. An invalid name is shortened, so that the log line keeps its end. */
static const char *claimed_name(const struct mk_sasl *x)
{
	enum { INVALID_NAME_MAX = 256 };
	const char *name = noted(x, "invalid-name");

	if (x == NULL || x->claimed != NULL)
		return x != NULL ? x->claimed : NULL;
	if (name == NULL)
		return x->user != NULL ? mk_jid_full(x->user) : NULL;
	if (strlen(name) <= INVALID_NAME_MAX)
		return name;
	return mk_arena_printf(x->arena, "%.*s...", (int)mk_utf8_cut(mk_strz(name), INVALID_NAME_MAX).n,
		name);
}

static const char *reason_of_condition(const char *condition)
{
	static const struct { const char *condition, *reason; } reasons[] = {
		{ "aborted", "the client aborted the login" },
		{ "account-disabled", "the account is suspended" },
		{ "credentials-expired", "the credentials have expired" },
		{ "encryption-required", "the client has not started TLS" },
		{ "incorrect-encoding", "invalid base64" },
		{ "invalid-authzid", "the client asks for another identity than its own" },
		{ "invalid-mechanism", "the mechanism is not offered" },
		{ "malformed-request", "malformed message" },
		{ "mechanism-too-weak", "the mechanism is too weak" },
		{ "temporary-auth-failure", "the credentials cannot be checked now" },
	};

	for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++)
		if (strcmp(reasons[i].condition, condition) == 0)
			return reasons[i].reason;
	return "the credentials were not accepted";
}

/* Whether some people of the domain can use this mechanism only with a device password. For PLAIN, a source
 * that checks passwords itself rules that out: it may call a user unknown after it has tried her password. */
static bool expects_device_password(const struct mk_sasl *x, const char *condition)
{
	bool has_links = false, needs_plain = false, checks_plain = false;

	if (x == NULL || x->mech == NULL || x->claimed == NULL || strcmp(condition, "not-authorized") != 0 ||
	    noted(x, "protocol-error") != NULL)
		return false;
	const struct mk_dispatch *d = mk_dispatch(x->stream->domain->type);

	for (uint32_t i = 0; i < d->source_count; i++) {
		const struct mk_source *s = d->sources[i].s;

		has_links |= (s->flags & MK_SOURCE_LINKS) != 0;
		needs_plain |= mk_source_needs_plain(d, i);
		checks_plain |= s->plain != NULL || s->plain_typed != NULL;
	}
	return mk_credentials_are_for_apps(d) && (x->mech->flags & MK_MECH_SCRAM ? has_links || needs_plain
		: has_links && !checks_plain && strcmp(x->mech->name, "PLAIN") == 0);
}

/* Only a device password could have fitted. Nobody can guess one, so the attempt must lead to no ban. */
static bool lacks_device_password(const struct mk_sasl *x, const char *condition)
{
	return expects_device_password(x, condition) &&
	       (x->heard == MK_AUTH_UNKNOWN || (x->heard == MK_AUTH_NO && (x->mech->flags & MK_MECH_SCRAM)));
}

/* Why the claimed user is not let in, for the log alone: a client does not learn who has an
 * account (S-08). */
static const char *reason(const struct mk_sasl *x, const char *condition)
{
	const char *given = noted(x, "protocol-error");

	if (given != NULL || (given = noted(x, "failure-reason")) != NULL)
		return given;
	if (noted(x, "invalid-name") != NULL && strcmp(condition, "not-authorized") == 0)
		return "invalid user name";
	if (x == NULL || x->claimed == NULL || strcmp(condition, "not-authorized") != 0)
		return reason_of_condition(condition);
	if (x->mech->flags & MK_MECH_INLINE)
		return "no such token";
	if (lacks_device_password(x, condition))
		return "not a device password of this name";
	if (x->heard == MK_AUTH_UNKNOWN)
		return "no such account";
	if (x->mech->flags & MK_MECH_SCRAM)
		return x->heard == MK_AUTH_NO ? "no keys for this mechanism" : "wrong password";
	if (x->mech->flags & MK_MECH_BINDING)
		return "wrong password or channel binding";
	return x->mech->flags & MK_MECH_PLAINTEXT ? "wrong password" : reason_of_condition(condition);
}

static enum mk_login_failure failure_of(const struct mk_sasl *x, const char *condition)
{
	if (strcmp(condition, "aborted") == 0)
		return MK_LOGIN_ABORTED;
	if (strcmp(condition, "account-disabled") == 0)
		return MK_LOGIN_SUSPENDED;
	if (strcmp(condition, "temporary-auth-failure") == 0)
		return MK_LOGIN_UNAVAILABLE;
	if (weight(condition) != WHOLE_ATTEMPT || strcmp(condition, "mechanism-too-weak") == 0 ||
	    noted(x, "protocol-error") != NULL || lacks_device_password(x, condition))
		return MK_LOGIN_PROTOCOL;
	if (noted(x, "invalid-name") != NULL)
		return MK_LOGIN_NO_ACCOUNT;
	/* For tokens and certificates, MK_AUTH_UNKNOWN only means that no source knows them. */
	return x != NULL && x->claimed != NULL && x->heard == MK_AUTH_UNKNOWN &&
	       !(x->mech->flags & (MK_MECH_INLINE | MK_MECH_CERTIFICATE))
		? MK_LOGIN_NO_ACCOUNT : MK_LOGIN_CREDENTIALS;
}

static void raise_failed(const struct mk_stream *st, const char *xmlns, const char *condition,
	const char *mechanism)
{
	const struct mk_sasl *x = st->login->sasl;
	struct mk_ev_login ev = { .size = sizeof ev, .reason = (uint16_t)failure_of(x, condition),
		.domain = mk_jid_domain(st->domain->jid), .mechanism = mechanism,
		.protocol = strcmp(xmlns, MK_NS_SASL2) == 0 ? "sasl2" : "sasl",
		.address = mk_stream_remote(st), .condition = condition };

	ev.name = claimed_name(x);
	if (x != NULL)
		ev.mechanism = x->mech != NULL ? x->mech->name : NULL;
	mk_raise_login_failed(&ev);
}

static void check_attempts(struct mk_stream *st)
{
	if (st->login->attempts >= WHOLE_ATTEMPT * mk_limits()->auth_attempts)
		mk_stream_fail(st, "policy-violation", "too many failed attempts");
}

/* Monal disables the account at any <failure/>, until its user enables it. Gajim and Dino, which send no
 * <user-agent/>, stop reconnecting. After a stream error, all three reconnect. */
static bool gives_up_at_failure(const struct mk_stream *st)
{
	const struct mk_elem *request = st->login->sasl2;
	const struct mk_elem *agent = request != NULL ? mk_elem_child(request, "user-agent", NULL) : NULL;

	if (!mk_stream_workaround_at(st, MK_WA_LOGIN_RETRY))
		return false;
	if (agent == NULL)
		return request != NULL;
	return mk_str_eqz(mk_elem_child_text(agent, "software", NULL), "Monal IM");
}

/* The attempt failed; the stream may try again, a few times (6.4.5). mechanism: what the client asked for,
 * if no exchange has begun. */
static void fail_saying(struct mk_stream *st, const char *xmlns, const char *condition,
	const char *text, const char *mechanism)
{
	static _Thread_local struct mk_log_crowd crowd;
	static const char msg[] = "authentication failed";
	static _Atomic uint32_t metric;
	const struct mk_sasl *x = st->login->sasl;
	const char *user = claimed_name(x);
	bool ends_stream = failure_of(x, condition) == MK_LOGIN_UNAVAILABLE && gives_up_at_failure(st);
	uint32_t id = atomic_load(&metric);

	if (id == 0) {
		id = mk_metric_id("meerkat_auth_failures_total", "Failed authentications.",
			MK_COUNTER, "");
		atomic_store(&metric, id);
	}
	mk_metric_bump(id, 1);
	mk_failure_count(MK_FAILED_SASL, condition);
	if (mk_log_may(&crowd, MK_INFO, msg))
		mk_log(NULL, MK_INFO, msg, "condition=%s remote=%s domain=%s user=%s reason=%s",
			condition, mk_stream_remote(st), mk_jid_full(st->domain->jid),
			user != NULL ? user : "", reason(x, condition));
	raise_failed(st, xmlns, condition, mechanism);
	/* The same for every name (S-08). */
	if (text == NULL && expects_device_password(x, condition))
		text = "An app needs a device password, not your company password. "
			"Add a device on your account page.";
	mk_sasl_drop(st);
	if (ends_stream) {
		mk_stream_fail(st, "resource-constraint",
			text != NULL ? text : "The login can't be checked now. Try again later.");
		return;
	}
	say_failure(st, xmlns, condition, text);
	st->login->attempts = (uint16_t)(st->login->attempts + weight(condition));
	check_attempts(st);
}

static void fail(struct mk_stream *st, const char *xmlns, const char *condition)
{
	fail_saying(st, xmlns, condition, NULL, NULL);
}

void mk_sasl_refuse(struct mk_stream *st, const char *condition, const char *reason)
{
	if (reason != NULL)
		mk_sasl_note(st->login->sasl, "failure-reason", reason);
	fail(st, ns_of(st->login->sasl), condition);
}

void mk_sasl_failed_at_home(struct mk_stream *st, uint16_t attempts)
{
	mk_sasl_drop(st);
	if (attempts > st->login->attempts)
		st->login->attempts = attempts;
	check_attempts(st);
}

/* Told only to who has proved to be the user (S-08). */
static void fail_suspended(struct mk_stream *st, const char *xmlns, const struct mk_jid *user)
{
	char *reason = mk_suspended_reason(user);

	fail_saying(st, xmlns, "account-disabled", reason, NULL);
	mk_free(reason);
}

/* An element with base64 in it, or nothing. */
static void say(struct mk_stream *st, const char *name, const char *xmlns, struct mk_str base64)
{
	struct mk_buf *b = &mk_self->scratch;

	mk_buf_clear(b);
	mk_buf_addc(b, '<');
	mk_buf_addz(b, name);
	MK_BUF_LIT(b, " xmlns='");
	mk_buf_addz(b, xmlns);
	if (base64.n == 0) {
		MK_BUF_LIT(b, "'/>");
	} else {
		MK_BUF_LIT(b, "'>");
		mk_buf_add(b, base64.p, base64.n);
		MK_BUF_LIT(b, "</");
		mk_buf_addz(b, name);
		mk_buf_addc(b, '>');
	}
	mk_stream_put(st, b->p, b->n);
}

static struct mk_str encoded(const struct mk_sasl *x)
{
	char *b = mk_arena_alloc(&mk_self->turn, 4 * ((x->say.n + 2) / 3) + 1);
	size_t n = mk_base64_encode(b, x->say.p, x->say.n);

	return (struct mk_str){ b, n };
}

struct mk_str mk_sasl_additional(struct mk_stream *st)
{
	const struct mk_sasl *x = st->login->sasl;

	return x != NULL && x->said ? encoded(x) : MK_STR_NONE;
}

void mk_sasl_said(struct mk_stream *st)
{
	st->login->sasl->said = false;
}

void mk_sasl_add_answers(struct mk_stream *st, struct mk_elem *success)
{
	struct mk_elem *from = st->login->sasl->answers, *e;

	while (from != NULL && (e = mk_elem_first(from)) != NULL) {
		mk_elem_remove(from, e);
		mk_elem_adopt(success, e);
	}
}

/* Suspended or revoked while the stream moved here, where nobody could find it to end it. */
static bool is_too_late(struct mk_stream *st)
{
	bool is_moving = mk_account_is_moving(st->jid);

	mk_credential_recheck(st->jid, mk_stream_credential(st));
	if (!is_moving && !mk_account_is_suspended(st->jid))
		return false;
	mk_stream_fail(st, is_moving ? "reset" : "not-authorized", NULL);
	return true;
}

/* At home: the classic <success/>, then the client restarts the stream. */
static void classic_success(struct mk_stream *st)
{
	if (is_too_late(st))
		return;
	struct mk_str more = mk_sasl_additional(st);

	if (more.n == 0 && st->login->sasl != NULL && st->login->sasl->said)
		more = MK_STR("=");
	say(st, "success", MK_NS_SASL, more);
	mk_sasl_drop(st);
	st->phase = MK_PHASE_HEADER;
	st->flags &= (uint16_t)~MK_ST_HEADER_SENT;
	mk_stream_unblock(st);
}

static void sasl2_success(struct mk_stream *st)
{
	if (is_too_late(st))
		return;
	st->flags |= MK_ST_SASL2;
	if (!st->login->sasl->has_password || !mk_upgrade_begin(st))
		mk_sasl2_finish(st);
}

/* ---- on two nodes ------------------------------------------------------------------------ */

struct mk_elem *mk_sasl_add_request(struct mk_elem *parent, const struct mk_elem *request)
{
	struct mk_elem *copy = mk_elem_add(parent, request->name, request->xmlns);

	for (struct mk_elem *c = mk_elem_first(request); c != NULL; c = mk_elem_next(c))
		if (!mk_elem_is(c, "initial-response", MK_NS_SASL2))
			mk_elem_adopt(copy, mk_elem_copy(parent->arena, c));
	return copy;
}

void mk_sasl_hand_over(const struct mk_stream *st, struct mk_elem *e)
{
	const struct mk_sasl *x = st->login->sasl;

	if (x->said)
		mk_elem_set_str(e, "said", encoded(x));
	if (x->has_password)
		mk_elem_set(e, "password", "known");
	if (x->answers != NULL)
		mk_elem_adopt(e, mk_elem_copy(e->arena, x->answers));
	if (x->notes != NULL)
		mk_elem_adopt(e, mk_elem_copy(e->arena, x->notes));
	if (x->sasl2)
		mk_sasl_add_request(e, st->login->sasl2);
}

/* Gives st the finished exchange that e describes. */
static struct mk_sasl *exchange_read(struct mk_stream *st, const struct mk_elem *e)
{
	const struct mk_elem *notes = mk_elem_child(e, "notes", MK_NS_SASL2);
	const struct mk_elem *request = mk_elem_child(e, "authenticate", MK_NS_SASL2);
	const struct mk_elem *answers = mk_elem_child(e, "answers", MK_NS_SASL2);
	const char *said = mk_elem_attr(e, "said");
	void *extra;
	struct mk_arena *a = mk_arena_new_with(sizeof(struct mk_sasl), &extra);
	struct mk_sasl *x = extra;

	x->arena = a;
	x->stream = st;
	x->sasl2 = request != NULL;
	x->has_password = mk_elem_attr(e, "password") != NULL;
	if (said != NULL) {
		char *data = mk_arena_alloc(a, strlen(said) + 4);
		int n = mk_base64_decode(data, said, strlen(said));
		x->say = (struct mk_str){ data, n > 0 ? (size_t)n : 0 };
		x->said = true;
	}
	if (answers != NULL)
		x->answers = mk_elem_copy(a, answers);
	if (notes != NULL)
		x->notes = mk_elem_copy(a, notes);
	st->login->sasl = x;
	st->login->sasl2 = request != NULL ? mk_elem_copy(a, request) : NULL;
	return x;
}

void mk_sasl_take_over(struct mk_stream *st, const struct mk_elem *e)
{
	const struct mk_sasl *x = exchange_read(st, e);

	hand_notes(st, x->notes);
	if (x->sasl2)
		sasl2_success(st);
	else
		classic_success(st);
}

/* The client has proved to be x->user. Returns as finished() does. */
static bool admit(struct mk_stream *st, struct mk_sasl *x)
{
	if (mk_carry_login(st, true))
		return false;
	if (mk_account_is_suspended(x->user) || mk_login_is_denied(x->user)) {
		fail_suspended(st, ns_of(x), x->user);
		return false;
	}
	/* A client can hold an exchange open, with keys that a password reset replaces meanwhile. */
	if (mk_account_is_moving(x->user) || (x->began != 0 && mk_account_ended_since(x->user, x->began))) {
		fail(st, ns_of(x), "temporary-auth-failure");
		return false;
	}
	if (mk_carry_redirect(st))
		return false;
	/* There is no further step: the rest of the login needs no password. */
	if (x->data.n != 0)
		explicit_bzero((char *)x->data.p, x->data.n);
	/* Whose the stream is: set here, once, and by nobody else (S-06). */
	mk_assert(st->jid == NULL);
	st->jid = mk_jid_ref(x->user);
	if (x->mech == NULL || !(x->mech->flags & MK_MECH_ANONYMOUS))
		mk_account_used(x->user);
	hand_notes(st, x->notes);
	return true;
}

/* SCRAM shows only at its end which of an account's passwords the client has. */
static bool may_be_saved_scram(const struct mk_sasl *x)
{
	return (x->mech->flags & MK_MECH_SCRAM) && x->claimed != NULL &&
	       mk_credentials_are_enabled(mk_sasl_domain(x));
}

bool mk_sasl_takes_only_saved(const struct mk_sasl *x) { return x->takes_only_saved; }

/* RFC 4616 2: the password follows the last NUL. */
static bool is_saved_plain(const struct mk_sasl *x)
{
	const char *end = x->data.p + x->data.n, *nul = memrchr(x->data.p, '\0', x->data.n);

	return strcmp(x->mech->name, "PLAIN") == 0 && x->claimed != NULL && nul != NULL &&
	       mk_login_is_saved(mk_sasl_domain(x), (struct mk_str){ nul + 1, (size_t)(end - nul - 1) });
}

/* Whether the secret is one that nobody can guess, or may still turn out so. r is the last step's result. */
static bool is_saved(const struct mk_sasl *x, enum mk_sasl_result r)
{
	return r != MK_SASL_FAIL && (x->has_saved_secret ||
		(may_be_saved_scram(x) && (r != MK_SASL_OK || noted(x, MK_NOTE_CREDENTIAL) != NULL)));
}

static const char *mechanism_for_guards(const struct mk_sasl *x, enum mk_sasl_result r)
{
	return is_saved(x, r) ? MK_LOGIN_SAVED : x->mech->name;
}

/* The condition is a temporary one, so that clients keep their passwords. */
static bool refuses_address(struct mk_stream *st, enum mk_sasl_result r)
{
	struct mk_sasl *x = st->login->sasl;

	if ((!x->takes_only_saved || is_saved(x, r)) &&
	    mk_login_wait(mk_stream_remote(st), mechanism_for_guards(x, r), claimed_name(x)) == 0)
		return false;
	mk_sasl_note(x, "failure-reason", "the address is banned");
	fail_saying(st, ns_of(x), "temporary-auth-failure",
		"Logins are blocked after too many failures. Try again later.", NULL);
	return true;
}

/* true: authenticated, and the caller's last act is go_home(st). */
static bool finished(struct mk_stream *st, enum mk_sasl_result r)
{
	struct mk_sasl *x = st->login->sasl;
	const char *xmlns = ns_of(x);

	if (refuses_address(st, r) || (r != MK_SASL_OK && mk_carry_login(st, false)))
		return false;
	switch (r) {
	case MK_SASL_CONTINUE:
		say(st, "challenge", xmlns, encoded(x));
		x->said = false;
		return false;
	case MK_SASL_OK:
		mk_assert(x->user != NULL);
		/* XEP-0388 2.2: the stream's 'from', if it had one, must agree. */
		if (st->login->from != NULL && !atomic_load(&st->domain->type->strips_from) && (x->sasl2 ||
		    (mk_stream_workaround_at(st, MK_WA_STRICT_STREAMS) &&
		     strchr(st->login->from, '@') != NULL))) {
			struct mk_jid *j = NULL;
			bool ok = mk_jid_parsez(st->login->from, &j) == 0 && mk_jid_bare_eq(j, x->user);
			mk_jid_unref(&j);
			if (!ok && x->sasl2)
				fail(st, xmlns, "invalid-authzid");
			else if (!ok)
				mk_stream_fail(st, "invalid-from", NULL);
			if (!ok)
				return false;
		}
		x->has_password = (x->mech->flags & MK_MECH_SCRAM) && noted(x, MK_NOTE_CREDENTIAL) == NULL;
		mk_login_succeeded(mk_stream_remote(st), mechanism_for_guards(x, r), claimed_name(x));
		return admit(st, x);
	case MK_SASL_FAIL:
	case MK_SASL_JOB:
		fail(st, xmlns, x->condition != NULL ? x->condition : "not-authorized");
		break;
	}
	return false;
}

/* Its worker may be another's from here on: nothing may touch st after. */
static void go_home(struct mk_stream *st)
{
	mk_stream_go_home(st, st->login->sasl->sasl2 ? sasl2_success : classic_success);
}

static bool refuses_logins(struct mk_stream *st)
{
	if (!mk_logins_are_refused())
		return false;
	mk_sasl_refuse(st, "temporary-auth-failure", "this node may have missed changes to accounts");
	return true;
}

void mk_sasl_take_verified(struct mk_stream *st, const struct mk_elem *e, const struct mk_jid *account)
{
	struct mk_sasl *x;

	mk_sasl_drop(st);
	x = exchange_read(st, e);
	x->user = mk_jid_ref(account);
	if (!refuses_logins(st) && admit(st, x))
		go_home(st);
}

/* Of a later step there may be none: then the first one's counts. */
static void note_answer(struct mk_sasl *x)
{
	enum mk_auth_answer a = mk_account_heard();

	if (a != MK_AUTH_YES)
		x->heard = a;
}

/* After the mechanism's success: checks that the account's owner has not left, and sets x->result. Without a
 * store it returns false if that takes a job. */
static bool check_person(struct mk_sasl *x, struct mk_store *store)
{
	const char *credential = noted(x, MK_NOTE_CREDENTIAL);
	struct mk_person_login l = { .user = x->user, .mech = x->mech,
		.is_saved = (x->mech->flags & MK_MECH_INLINE) || noted(x, MK_NOTE_SAVED_LOGIN) != NULL ||
			(credential != NULL && mk_credential_is_listed(strtoll(credential, NULL, 10))) };

	if (!mk_person_admit(store, &l))
		return false;
	x->result = l.condition != NULL ? mk_sasl_fail(x, l.condition) : MK_SASL_OK;
	if (l.condition != NULL)
		mk_sasl_note(x, "failure-reason", l.reason);
	else if (l.login_ms != 0)
		mk_sasl_note(x, MK_NOTE_REAL_LOGIN, mk_arena_printf(x->arena, "%lld", (long long)l.login_ms));
	return true;
}

static void person_run(struct mk_job *j, void *thread_data)
{
	check_person(MK_CONTAINER(j, struct mk_sasl, job), thread_data);
	mk_store_job_end(thread_data);
}

/* A local account must not queue behind the logins that wait for an outside source. */
static void local_person_run(struct mk_job *j, void *thread_data)
{
	struct mk_sasl *x = MK_CONTAINER(j, struct mk_sasl, job);

	x->result = MK_SASL_OK;
	if (mk_person_is_local(thread_data, x->user) == MK_AUTH_YES) {
		j->run = person_run;           /* tells awaits_person that she is checked */
		check_person(x, thread_data);
	}
	mk_store_job_end(thread_data);
}

static void job_done(struct mk_job *j);

/* True if a job for check_person has started: first for a local account, then on the source's threads. */
static bool awaits_person(struct mk_sasl *x, enum mk_sasl_result r)
{
	if (!mk_has_outside_sources || r != MK_SASL_OK || x->job.run == person_run ||
	    (x->mech->flags & MK_MECH_ANONYMOUS) || check_person(x, NULL))
		return false;
	struct mk_inst *source = mk_outside_source(mk_dispatch(x->stream->domain->type));
	const bool may_be_local = source != NULL && source->has_own_pool && x->job.run != local_person_run;

	x->move.inst = source != NULL && !may_be_local && mk_inst_enter(source) ? source : NULL;
	x->in_job = true;
	x->job.run = may_be_local ? local_person_run : person_run;
	x->job.done = job_done;
	mk_pool_submit((x->move.inst != NULL ? source : x->inst)->pool, &x->job);
	return true;
}

static void job_run(struct mk_job *j, void *thread_data)
{
	struct mk_sasl *x = MK_CONTAINER(j, struct mk_sasl, job);

	struct mk_inst *before = x->move.inst;

	mk_account_step_begin(x->move);
	mk_account_heard();            /* forgets the answer to this thread's last job */
	mk_login_was_no_guess();
	mk_login_found_new_password();
	x->result = x->mech->step_stored(x->inst, x, x->data, thread_data);
	if (mk_login_found_new_password())
		x->began = mk_now_usec();      /* it has ended only the logins before it */
	if (mk_login_was_no_guess())
		mk_sasl_note(x, "protocol-error", "a well signed token that is not valid");
	x->move = mk_account_step_end();
	note_answer(x);
	if (before != NULL)
		mk_inst_leave(before);
	mk_store_job_end(thread_data);
}

static void job_done(struct mk_job *j)
{
	struct mk_sasl *x = MK_CONTAINER(j, struct mk_sasl, job);
	struct mk_stream *st = x->stream;

	if (x->move.inst != NULL) {
		if (st != NULL && x->result == MK_SASL_JOB) {
			mk_pool_submit(x->move.inst->pool, &x->job);
			return;
		}
		mk_inst_leave(x->move.inst);
		x->move.inst = NULL;
	}
	x->in_job = false;
	if (st == NULL) {
		exchange_free(x);
		return;
	}
	if (awaits_person(x, x->result))
		return;
	st->busy++;
	if (finished(st, x->result)) {
		st->busy--;
		go_home(st);
		return;
	}
	if (st->phase == MK_PHASE_OPEN && !mk_entry_is_waiting(st))
		mk_stream_unblock(st);
	mk_stream_leave(st);
}

static void step(struct mk_stream *st, struct mk_str data, bool has_data)
{
	struct mk_sasl *x = st->login->sasl;

	if (refuses_logins(st))
		return;
	x->data.p = mk_arena_strndup(x->arena, data.p, data.n);
	x->data.n = data.n;
	x->has_data = has_data;
	x->steps_with_data += has_data;
	if (mk_carry_login(st, false))
		return;
	x->takes_only_saved = may_be_saved_scram(x) &&
		mk_login_wait(mk_stream_remote(st), x->mech->name, claimed_name(x)) != 0;
	mk_account_heard();
	enum mk_sasl_result r = x->mech->step(x->inst, x, x->data, has_data);
	note_answer(x);
	x->has_saved_secret = is_saved_plain(x);
	if (r != MK_SASL_JOB || x->mech->step_stored == NULL) {
		if (awaits_person(x, r))
			mk_stream_block(st);
		else if (finished(st, r))
			go_home(st);   /* within a data callback: the move waits for its end */
		return;
	}
	if (refuses_address(st, r) || mk_carry_login(st, false))
		return;
	x->in_job = true;
	x->job.run = job_run;
	x->job.done = job_done;
	mk_stream_block(st);
	mk_pool_submit(x->inst->pool, &x->job);
}

static void fetch_binding(struct mk_sasl *x, struct mk_stream *st, const char *type,
	struct mk_str *out)
{
	struct mk_buf b = { 0 };

	if (mk_tls_binding(st->conn->tls, type, &b) >= 0) {
		out->p = mk_arena_strndup(x->arena, b.p, b.n);
		out->n = b.n;
	}
	mk_buf_free(&b);
}

/* Copies: the stream may end before the exchange does. */
static void fetch_certificates(struct mk_sasl *x, const struct mk_stream *st)
{
	const struct mk_tls_chain *c = client_chain(st);
	unsigned n = 0;

	while (mk_tls_chain_at(c, n).n != 0)
		n++;
	x->certificates = mk_arena_alloc(x->arena, (n + 1) * sizeof *x->certificates);
	for (unsigned i = 0; i < n; i++) {
		struct mk_str der = mk_tls_chain_at(c, i);
		x->certificates[i] = (struct mk_str){ mk_arena_strndup(x->arena, der.p, der.n), der.n };
	}
}

/* What mechanisms may ask about the client's connection, and what was offered on it. */
static void fetch_connection(struct mk_sasl *x, struct mk_stream *st)
{
	if (mk_stream_is_carried(st)) {
		mk_attempt_read(st, x);
		return;
	}
	if (mk_conn_is_secure(st->conn)) {
		fetch_binding(x, st, "tls-exporter", &x->exporter);
		if (x->exporter.p == NULL || !mk_stream_workaround_at(st, MK_WA_CHANNEL_BINDING))
			fetch_binding(x, st, "tls-server-end-point", &x->end_point);
	}
	if (x->mech->flags & MK_MECH_CERTIFICATE)
		fetch_certificates(x, st);
	x->offer = offer_string(x, st);
}

/* With SASL2 only the header's 'from' can log in, so its home region is known before the first step. */
static void name_by_header(struct mk_sasl *x, const char *from)
{
	struct mk_jid *j = NULL;

	if (from != NULL && mk_has_regions() && mk_jid_parsez(from, &j) == 0)
		set_named(x, j);
	mk_jid_unref(&j);
}

/* Base64 of an element's text; "=" is empty data (6.4.2). -MK_EINVAL. */
static int decode(const struct mk_elem *e, bool equals_sign, struct mk_str *out)
{
	struct mk_str t = mk_elem_text(e);
	char *b;
	int n;

	/* Many encoders end their output with a line break. */
	while (t.n != 0 && t.p[t.n - 1] == '\n')
		t.n--;
	if (equals_sign && mk_str_eqz(t, "=")) {
		*out = (struct mk_str){ "", 0 };
		return 0;
	}
	b = mk_arena_alloc(e->arena, 3 * (t.n / 4) + 4);
	n = mk_base64_decode(b, t.p, t.n);
	if (n < 0)
		return n;
	*out = (struct mk_str){ b, (size_t)n };
	return 0;
}

/* MongooseIM looks at <user-agent/> before the credentials. */
static bool refuses_agent(struct mk_stream *st, const struct mk_elem *request, const char *mechanism)
{
	enum mk_agent_fault fault = mk_stream_workaround_at(st, MK_WA_STRICT_SASL2)
		? mk_mongooseim_agent_fault(request) : MK_AGENT_FINE;

	if (fault == MK_AGENT_INVALID)
		mk_stream_fail(st, "policy-violation", "the id of a user agent is a UUID of version 4");
	else if (fault == MK_AGENT_MISSING)
		fail_saying(st, MK_NS_SASL2, "malformed-request", "A token needs the id of a user agent.",
			mechanism);
	return fault != MK_AGENT_FINE;
}

static void begin(struct mk_stream *st, const struct mk_elem *e, bool sasl2)
{
	const char *xmlns = sasl2 ? MK_NS_SASL2 : MK_NS_SASL;
	const char *name = mk_elem_attr(e, "mechanism");
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	const struct mk_elem *initial = sasl2 ? mk_elem_child(e, "initial-response", MK_NS_SASL2) : e;
	struct mk_str data = MK_STR_NONE;
	bool has_data = false;
	uint32_t i;

	if (name == NULL) {
		fail(st, xmlns, "invalid-mechanism");
		return;
	}
	if (!may_login(st) || (sasl2 && !mk_stream_may_plain(st))) {
		fail_saying(st, xmlns, "encryption-required", NULL, name);
		return;
	}
	for (i = 0; i < d->mech_count; i++)
		if (strcmp(d->mechs[i].m->name, name) == 0)
			break;
	if (i == d->mech_count || ((d->mechs[i].m->flags & MK_MECH_INLINE) && !sasl2)) {
		fail_saying(st, xmlns, "invalid-mechanism", NULL, name);
		return;
	}
	if (!offered(st, d, d->mechs[i].m)) {
		fail_saying(st, xmlns, (d->mechs[i].m->flags & (MK_MECH_PLAINTEXT | MK_MECH_BINDING)) &&
			!mk_stream_is_encrypted(st) ? "encryption-required" : "invalid-mechanism",
			NULL, name);
		return;
	}
	if (sasl2 && refuses_agent(st, e, name))
		return;
	if (initial != NULL && (sasl2 || mk_elem_text(e).n != 0)) {
		has_data = true;
		if (decode(initial, !sasl2, &data) < 0) {
			fail_saying(st, xmlns, "incorrect-encoding", NULL, name);
			return;
		}
	}
	if (!mk_inst_enter(d->mechs[i].inst)) {
		fail_saying(st, xmlns, "temporary-auth-failure", NULL, name);
		return;
	}

	void *extra;
	struct mk_arena *a = mk_arena_new_with(sizeof(struct mk_sasl), &extra);
	struct mk_sasl *x = extra;
	x->arena = a;
	x->stream = st;
	x->began = mk_now_usec();
	x->inst = d->mechs[i].inst;
	x->mech = d->mechs[i].m;
	x->sasl2 = sasl2;
	x->domain = mk_jid_domain(st->domain->jid);
	if (x->mech->state_bytes != 0)
		x->state = mk_arena_alloc(a, x->mech->state_bytes);
	fetch_connection(x, st);
	if (sasl2 && !atomic_load(&st->domain->type->strips_from))
		name_by_header(x, st->login->from);
	st->login->sasl = x;
	x->request = st->login->sasl2 = sasl2 ? mk_elem_copy(a, e) : NULL;
	step(st, data, has_data);
}

bool mk_sasl_element(struct mk_stream *st, const struct mk_elem *e)
{
	bool sasl2 = mk_streq(e->xmlns, MK_NS_SASL2);

	if (!sasl2 && !mk_streq(e->xmlns, MK_NS_SASL))
		return false;
	if (sasl2 && st->login != NULL && st->login->upgrade != NULL) {
		mk_upgrade_element(st, e);
		return true;
	}
	if (st->jid != NULL || st->domain == NULL)
		return false;          /* once is enough: the caller refuses it     */
	if (strcmp(e->name, sasl2 ? "authenticate" : "auth") == 0) {
		/* A second one ends the first (6.4.2). */
		if (st->login->sasl != NULL && st->login->sasl->is_carried)
			mk_entry_drop(st);
		mk_sasl_drop(st);
		begin(st, e, sasl2);
		return true;
	}
	if (st->login->sasl != NULL && st->login->sasl->is_carried) {
		if (!mk_entry_continue(st, e))
			mk_sasl_home_is_unreachable(st);
		return true;
	}
	if (strcmp(e->name, "abort") == 0) {
		fail(st, sasl2 ? MK_NS_SASL2 : MK_NS_SASL, "aborted");
		return true;
	}
	if (strcmp(e->name, "response") == 0) {
		struct mk_str data;
		if (st->login->sasl == NULL || st->login->sasl->sasl2 != sasl2)
			fail(st, sasl2 ? MK_NS_SASL2 : MK_NS_SASL, "malformed-request");
		else if (decode(e, !sasl2, &data) < 0)
			fail(st, ns_of(st->login->sasl), "incorrect-encoding");
		else
			step(st, data, true);
		return true;
	}
	return false;
}
