/*
 * s2s/s2s.c - talking with other servers (RFC 6120, XEP-0178, 0185, 0198, 0220, 0361, 0368)
 *
 * The descriptor, and what both directions use. Every stanza for a domain that is not here comes to
 * remote.c, by a claim; streams that other servers open come to in.c, by listeners of this kind.
 */
#include "remote.h"
#include "workarounds.h"

#include <meerkat/check.h>

struct mk_jid *domain_read(const char *text)
{
	struct mk_jid *j;

	if (text == NULL || mk_jid_parsez(text, &j) < 0)
		return NULL;
	if (mk_jid_local(j).n != 0 || !mk_jid_is_bare(j))
		mk_jid_unref(&j);
	return j;
}

bool posh_proves(const struct mk_inst *i, const struct mk_link *l, const struct mk_jid *domain,
	const struct mk_posh_answer *a)
{
	const struct mk_link_proof p = { .size = sizeof p, .tls = s2s_of(i)->tls,
		.domain = mk_jid_full(domain), .tlsa = a->certificate, .tlsa_n = a->n, .in_time = true };

	return a->n != 0 && mk_link_proves(l, &p, NULL) == 0;
}

const char *zero_proof(const struct mk_inst *i, const struct mk_link *l, const struct mk_jid *from)
{
	struct mk_str domain = mk_jid_domain(from);
	const struct domain_settings *s = settings_of(i, domain);
	const struct mk_link_proof p = { .size = sizeof p, .tls = s2s_of(i)->tls,
		.domain = mk_arena_strndup(mk_turn_arena(), domain.p, domain.n), .service = "_xmpp-server" };

	if (s == NULL || !s->zero_handshake || mk_claim_is_here(from))
		return NULL;
	for (uint32_t k = 0; k < s->addresses.n; k++)
		if (mk_link_is_from(l, s->addresses.v[k]))
			return "its address";
	return mk_link_proves(l, &p, NULL) == 0 ? "its certificate" : NULL;
}

/* The other server may ask any node of a cluster about a key. */
unsigned dialback_secrets(const struct mk_inst *i, char out[MK_SIGNING_KEYS][KEY_SIZE])
{
	uint8_t keys[MK_SIGNING_KEYS][32];
	unsigned n;

	if (s2s_of(i)->secret[0] != '\0') {
		memcpy(out[0], s2s_of(i)->secret, KEY_SIZE);
		return 1;
	}
	n = mk_server_signing_keys("dialback", keys);
	for (unsigned k = 0; k < n; k++)
		secret_make((struct mk_str){ (const char *)keys[k], sizeof keys[k] }, out[k]);
	return n;
}

struct mk_elem *dialback_new(const char *name, const char *from, const char *to, const char *id,
	const char *type)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), name, NS_DIALBACK);

	mk_elem_set(e, "from", from);
	mk_elem_set(e, "to", to);
	mk_elem_set(e, "id", id);
	mk_elem_set(e, "type", type);
	return e;
}

struct mk_elem *dialback_error(const char *name, const char *from, const char *to, const char *id,
	const char *condition)
{
	struct mk_elem *e = dialback_new(name, from, to, id, "error");
	struct mk_elem *error = mk_elem_add(e, "error", "jabber:client");

	mk_elem_set(error, "type", "cancel");
	mk_elem_add(error, condition, NS_STANZAS);
	return e;
}

struct mk_elem *stream_error(const char *condition)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "error", NS_STREAM);

	mk_elem_add(e, condition, NS_STREAMS);
	return e;
}

/* ---- its life ------------------------------------------------------------------------ */

static int load(struct mk_module *m)
{
	static const struct mk_slot remotes = { .size = sizeof remotes,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct remotes),
		.fini = remotes_end };
	static const struct mk_slot ins = { .size = sizeof ins, .scope = MK_SLOT_WORKER,
		.bytes = sizeof(struct ins), .name = "incoming", .version = 1, .pack = ins_pack,
		.unpack = ins_unpack };
	static const struct mk_slot remote = { .size = sizeof remote,
		.scope = (uint32_t)MK_SLOT_ENTITY | MK_SLOT_KEEPS, .bytes = sizeof(void *),
		.fini = remote_detach, .name = "remote", .version = 3, .pack = remote_pack,
		.unpack = remote_unpack };
	static const struct mk_slot tallies = { .size = sizeof tallies, .scope = MK_SLOT_WORKER, .bytes = 1,
		.name = "tallies", .version = 1, .pack = tallies_pack, .unpack = tallies_unpack };
	int r = mk_slot_register(m, &remotes, &remotes_slot);

	if (r == 0)
		r = mk_slot_register(m, &tallies, &tallies_slot);
	if (r == 0)
		r = mk_slot_register(m, &remote, &remote_slot);
	return r < 0 ? r : mk_slot_register(m, &ins, &ins_slot);
}

static int start(struct mk_inst *i)
{
	static const struct mk_claim elsewhere = { .size = sizeof elsewhere, .host = MK_CLAIM_ELSEWHERE,
		.stanza = remote_stanza };
	const struct settings *c = mk_inst_conf(i);
	const struct mk_link_tls_conf conf = { .size = sizeof conf, .trusted = c->trusted,
		.alpn = "xmpp-server", .judges_later = true };
	struct s2s *s = mk_alloc(sizeof *s);
	int r = mk_link_tls_new(i, &conf, &s->tls);

	if (r == 0) {
		if (c->secret != NULL)
			secret_make(mk_strz(c->secret), s->secret);
		mk_inst_set_data(i, s);
		r = mk_service_offer(i, MK_DRAIN, 1, &drain);
	}
	if (r == 0)
		r = s2s_health_start(i);
	if (r == 0)
		r = blocked_start(i);
	if (r == 0)
		r = mk_claim_open(i, &elsewhere);
	if (r < 0) {
		mk_link_tls_free(&s->tls);
		mk_free(s);
	}
	return r;
}

static void stop(struct mk_inst *i)
{
	struct s2s *s = mk_inst_data(i);

	mk_link_tls_free(&s->tls);
	explicit_bzero(s, sizeof *s);
	mk_free(s);
	records_free();
	tallies_free();
	credits_free();
}

static const struct mk_metric metric[] = {
	[M_OUT] = { sizeof *metric, MK_GAUGE, "streams_out", "Streams to other servers." },
	[M_IN] = { sizeof *metric, MK_GAUGE, "streams_in", "Streams that other servers have opened." },
	[M_SENT] = { sizeof *metric, MK_COUNTER, "sent_total", "Stanzas sent to other servers." },
	[M_RECEIVED] = { sizeof *metric, MK_COUNTER, "received_total", "Stanzas from other servers." },
	[M_RETURNED] = { sizeof *metric, MK_COUNTER, "returned_total",
		"Stanzas that went back to their senders, as the other server could not be reached." },
	[M_REFUSED] = { sizeof *metric, MK_COUNTER, "refused_total",
		"What other servers were not allowed to do." },
	[M_UNASKED] = { sizeof *metric, MK_COUNTER, "unasked_total",
		"Dialback keys that nobody was asked about: their senders had shown too many wrong ones." },
};
static const struct mk_metric *const metrics[] = { &metric[M_OUT], &metric[M_IN], &metric[M_SENT],
	&metric[M_RECEIVED], &metric[M_RETURNED], &metric[M_REFUSED], &metric[M_UNASKED], NULL };

static const char *const needs[] = { "?svc:names/1", "?svc:posh/1", NULL };
static const char *const alpn[] = { "xmpp-server", NULL };
static const struct mk_transport transport = { .size = sizeof transport, .conf = &listener_schema,
	.alpn = alpn, .accepted = in_accepted, .has_starttls = true, .asks_certificate = true };

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct settings *s = conf;
	bool has_places = false, needs_dns = false;

	for (uint32_t k = 0; k < s->domains.n; k++) {
		const struct domain_settings *d = s->domains.v[k].values;

		has_places |= d->connect.n != 0 || d->zero_handshake;
		needs_dns |= d->connect.n == 0 && !d->zero_handshake;
	}
	if (needs_dns || !has_places)
		mk_require_plugin(r, "names", "only domains with 'connect' can be reached");
	/* A peer with a fixed place may answer by our own connection (XEP-0288). */
	if (!has_places)
		mk_require_listener(r, "s2s", "other servers can't connect, and most can't answer");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = s2s_health };

MK_PLUGIN(s2s, "s2s", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Talks with other servers", .license = "BSD-2-Clause", .needs = needs, .conf = &schema,
	.workarounds = workarounds, .tables = blocked_tables,
	.check = settings_check, .transport = &transport, .metrics = metrics, .commands = commands,
	.load = load, .start = start, .stop = stop, .checks = &checks)
