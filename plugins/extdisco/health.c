/*
 * extdisco/health.c - tries each STUN and TURN server, with the credentials that clients get
 */
#include <meerkat/probe.h>
#include <meerkat/transport.h>

#include "service.h"
#include "stun.h"

enum { PORT = 3478, TLS_PORT = 5349 };
enum { TRY_ALTERNATE = 300, UNAUTHENTICATED = 401, FORBIDDEN = 403, STALE_NONCE = 438 };

struct client {
	struct mk_check *check;
	const struct service *service;
	const char *subject;
	const char *relayed;                   /* the address of its allocation */
	struct mk_probe *probe;
	uint16_t port;
	bool is_turn, is_udp, has_tls;
	struct stun_credentials credentials;   /* sent once they have a nonce   */
	struct stun_response response;
};

static bool is_type(const struct service *s, const char *type)
{
	return strncmp(s->type, type, 4) == 0 && (s->type[4] == '\0' || mk_streq(s->type + 4, "s"));
}

static void open_probe(struct client *k, const char *host)
{
	k->probe = mk_probe_open(k->check, k->is_udp ? MK_PROBE_UDP : MK_PROBE_TCP, host, k->port);
	if (k->has_tls)
		mk_probe_start_tls(k->probe, k->service->host, NULL);
}

/* False: no response. */
static bool transact(struct client *k, enum stun_method method)
{
	uint8_t request[STUN_MAX], in[STUN_MAX];
	size_t n = stun_write(method, k->credentials.nonce != NULL ? &k->credentials : NULL, k->relayed,
		request);

	mk_probe_send(k->probe, request, n);
	if (!k->is_udp)
		return mk_probe_read(k->probe, in, STUN_HEADER) &&
			stun_body_length(in) <= sizeof in - STUN_HEADER &&
			mk_probe_read(k->probe, in + STUN_HEADER, stun_body_length(in)) &&
			stun_read(request, in, STUN_HEADER + stun_body_length(in), &k->response);
	/* An earlier request may be answered twice. */
	while ((n = mk_probe_receive(k->probe, in, sizeof in)) != 0)
		if (stun_read(request, in, n, &k->response))
			return true;
	return false;
}

/* RFC 8489 9.2.5: the first request only fetches realm and nonce. */
static bool request(struct client *k, enum stun_method method)
{
	struct mk_arena *a = mk_check_arena(k->check);

	for (int attempt = 0; transact(k, method); attempt++) {
		bool is_challenge = k->response.error == STALE_NONCE ||
			(k->response.error == UNAUTHENTICATED && k->credentials.nonce == NULL);

		if (!is_challenge || k->credentials.username == NULL || attempt == 2)
			return true;
		k->credentials.realm = mk_arena_strdup(a, k->response.realm);
		k->credentials.nonce = mk_arena_strdup(a, k->response.nonce);
	}
	return false;
}

static void report(const struct client *k, enum mk_check_status status, const char *advice, const char *text,
	const char *detail)
{
	mk_check_report(k->check, status, k->is_turn ? "turn" : "stun", k->subject, advice, "%s%s", text,
		detail);
}

/* MongooseICE calls its one password `secret`, which invites this mistake. */
static bool takes_secret_as_password(struct client *k)
{
	k->credentials.password = k->service->secret;
	if (!k->is_turn || k->service->secret == NULL || !request(k, STUN_ALLOCATE) || k->response.error != 0)
		return false;
	request(k, STUN_REFRESH);
	return true;
}

static void report_refusal(struct client *k)
{
	if (k->response.error == TRY_ALTERNATE)
		report(k, MK_CHECK_SKIPPED, NULL, "sends its clients to another server", "");
	else if (k->response.error != UNAUTHENTICATED)
		report(k, MK_CHECK_ERROR, "see its log, its quotas and its relay ports", "refuses: ",
			mk_arena_printf(mk_check_arena(k->check), "%d %.100s", k->response.error,
				k->response.reason));
	else if (takes_secret_as_password(k))
		report(k, MK_CHECK_ERROR, "write 'password' in the place of 'secret', and add any 'username'",
			"has one fixed password, as MongooseICE does, and refuses derived ones", "");
	else
		report(k, MK_CHECK_ERROR, k->service->secret != NULL
			? "give it the same secret (coturn: static-auth-secret), and compare the clocks"
			: "set 'secret', or 'username' and 'password', to what it expects",
			"refuses the credentials that clients get", "");
}

static bool is_among(const char *address, struct mk_conf_list networks)
{
	for (uint32_t n = 0; n < networks.n; n++)
		if (mk_address_is_in(address, networks.v[n]))
			return true;
	return false;
}

static bool answers_at(const struct client *k, const char *address)
{
	struct client other = *k;
	bool answers;

	other.credentials.nonce = NULL;
	open_probe(&other, address);
	answers = transact(&other, STUN_BINDING);
	mk_probe_close(other.probe);
	return answers;
}

/* With split DNS, or a name in the other address family, there is nothing to compare with. Behind a load
 * balancer the addresses differ, but the server also answers at its own. */
static bool is_foreign(const struct client *k, const char *relayed)
{
	const char *reached = mk_probe_address(k->probe);

	return mk_probe_is_public(reached) &&
		(strchr(reached, ':') == NULL) == (strchr(relayed, ':') == NULL) &&
		!mk_streq(reached, relayed) && !is_among(relayed, k->service->relay_addresses) &&
		!is_among(relayed, mk_probe_addresses(k->check, k->service->host)) && !answers_at(k, relayed);
}

/* coturn translates its public address to the private one before it applies denied-peer-ip. A relay on
 * loopback serves no call, and is refused by default. */
static bool refuses_itself(struct client *k)
{
	return !mk_address_is_in(k->relayed, "127.0.0.0/8") && request(k, STUN_CREATE_PERMISSION) &&
		k->response.error == FORBIDDEN;
}

static void report_allocation(struct client *k)
{
	const char *relayed = k->relayed;

	if (mk_probe_is_public(mk_probe_address(k->probe)) && !mk_probe_is_public(relayed))
		report(k, MK_CHECK_WARNING, "tell it its public address (coturn: external-ip)",
			"relays at an address that the internet can't reach: ", relayed);
	else if (is_foreign(k, relayed))
		report(k, MK_CHECK_WARNING, "correct its public address (coturn: external-ip) and restart "
			"it; if the address is right, add it to the service's relay_addresses",
			"the relay's address is not an address of its host, and does not answer: ", relayed);
	else if (k->credentials.nonce == NULL)
		report(k, MK_CHECK_WARNING, "let it ask for them (coturn: use-auth-secret)",
			"relays for anybody, without credentials", "");
	else if (refuses_itself(k))
		report(k, MK_CHECK_WARNING, "allow that address (coturn: external-ip=PUBLIC/PRIVATE behind "
			"NAT, else allowed-peer-ip) and restart it",
			"refuses its own address, so calls fail if both sides need the relay: ", relayed);
	else
		report(k, MK_CHECK_OK, NULL, "has allocated a relay at ", relayed);
}

static void converse(struct client *k)
{
	if (!request(k, k->is_turn ? STUN_ALLOCATE : STUN_BINDING)) {
		const char *error = mk_probe_error(k->probe);

		report(k, MK_CHECK_ERROR, *mk_probe_address(k->probe) == '\0'
			? "make its name resolve in DNS, or correct extdisco.services"
			: "start it and open its port, or correct extdisco.services",
			"can't be used: ", error != NULL ? error : "the port speaks another protocol");
	} else if (k->response.error != 0) {
		report_refusal(k);
	} else if (k->is_turn) {
		k->relayed = mk_arena_strdup(mk_check_arena(k->check), k->response.relayed);
		report_allocation(k);
		request(k, STUN_REFRESH);
	} else {
		report(k, MK_CHECK_OK, NULL, "sees this server at ", k->response.mapped);
	}
}

static void try_service(struct mk_check *c, const struct service *s, int64_t valid_ms)
{
	struct mk_arena *a = mk_check_arena(c);
	bool has_tls = s->type[4] == 's';
	struct client k = { .check = c, .service = s, .is_turn = is_type(s, "turn"),
		.has_tls = has_tls, .port = has_tls ? TLS_PORT : PORT,
		.is_udp = s->transport != NULL ? mk_streq(s->transport, "udp") : !has_tls,
		.credentials = { .username = s->username, .password = s->password } };

	if (s->port != 0)
		k.port = (uint16_t)s->port;
	k.subject = mk_arena_printf(a, "%s %s port %u", s->host, k.is_udp ? "udp" : "tcp", k.port);
	if (has_tls && k.is_udp) {
		report(&k, MK_CHECK_SKIPPED, NULL, "DTLS is not tested", "");
		return;
	}
	if (s->secret != NULL)
		service_credentials(a, s->secret, s->username != NULL ? s->username : "check",
			(mk_wall_ms() + valid_ms) / 1000, &k.credentials.username, &k.credentials.password);
	open_probe(&k, s->host);
	converse(&k);
	mk_probe_close(k.probe);
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	const struct extdisco_conf *conf = mk_inst_conf(i);
	bool has_turn = false;

	for (uint32_t n = 0; n < conf->services.n; n++) {
		const struct service *s = conf->services.v[n].values;

		has_turn |= is_type(s, "turn");
		if (mk_check_may_probe(c) && (is_type(s, "stun") || is_type(s, "turn")))
			try_service(c, s, conf->valid);
	}
	if (!has_turn)
		mk_check_report(c, MK_CHECK_SKIPPED, "turn", mk_inst_type(i),
			"install meerkat-turn, or add one to extdisco.services",
			"there is no TURN server, so calls fail between many networks");
}

static void requirements(struct mk_requirements *r, const void *settings)
{
	const struct extdisco_conf *conf = settings;

	for (uint32_t n = 0; n < conf->services.n; n++) {
		const struct service *s = conf->services.v[n].values;

		if (is_type(s, "turn") && s->secret == NULL && s->password == NULL)
			mk_require_warn(r, "services", "set 'secret', or 'username' and 'password'",
				"service '%s' has no credentials, so clients get no relay",
				conf->services.v[n].name);
	}
}

const struct mk_checks extdisco_checks = { .size = sizeof extdisco_checks, .requirements = requirements,
	.health = health };
