/*
 * names - finds the servers of other domains (RFC 6120 3.2, XEP-0368, RFC 7673)
 *
 * Offers "svc:names/1". One thread asks DNS for all workers (loop.c); what it finds comes back to
 * the caller's worker.
 */
#include "names.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#define PORT 5269                      /* of a domain that is an address        */

static struct loop *loop;              /* there is one instance                 */

/* ---- the service ------------------------------------------------------------------- */

struct caller {
	void (*done)(struct mk_inst *asker, const struct mk_names_answer *a, void *data);
	void *data;
};

static void release(void *answer)
{
	const struct mk_names_answer *a = answer;

	answer_free(&a);
}

static void told(struct mk_inst *asker, void *answer, void *data)
{
	struct caller c = *(struct caller *)data;
	struct mk_arena *arena;

	mk_free(data);
	if (answer != NULL) {
		c.done(asker, answer, c.data);
		return;
	}
	struct mk_names_answer *a = answer_new(&arena);
	a->status = MK_NAMES_STOPPED;
	a->why = "Who asked stops.";
	c.done(asker, a, c.data);
	release(a);
}

/* Returns the address if domain is an IP literal, such as "192.0.2.1", "2001:db8::1" or
 * "[2001:db8::1]"; or NULL. */
static const char *address_of(struct mk_arena *a, struct mk_str domain)
{
	bool has_brackets = domain.n > 2 && domain.p[0] == '[' && domain.p[domain.n - 1] == ']';
	const char *text = mk_arena_strndup(a, domain.p + has_brackets, domain.n - 2 * has_brackets);
	uint8_t ip[16];

	return inet_pton(AF_INET6, text, ip) == 1 || (!has_brackets && inet_pton(AF_INET, text, ip) == 1)
		? text : NULL;
}

static void find(struct mk_inst *, struct mk_inst *asker, struct mk_str domain, const char *service,
	void (*done)(struct mk_inst *asker, const struct mk_names_answer *a, void *data), void *data)
{
	struct caller *c = mk_alloc(sizeof *c);
	struct mk_wait *w = mk_wait_begin(asker, told, c, release);
	struct mk_names_answer *a;
	struct mk_names_place *place;
	const struct mk_names_place **places;
	struct mk_arena *arena;
	const char *address;
	char ascii[254];

	*c = (struct caller){ done, data };
	address = address_of(mk_turn_arena(), domain);
	if (address == NULL && mk_domain_ascii(domain, ascii) > 0) {
		loop_ask(loop, service, ascii, w);
		return;
	}
	a = answer_new(&arena);
	a->status = MK_NAMES_NO_DOMAIN;
	a->why = "DNS can't have such a name.";
	if (address != NULL) {
		places = mk_arena_alloc(arena, sizeof *places);
		places[0] = place = mk_arena_alloc(arena, sizeof *place);
		place->address = mk_arena_strdup(arena, address);
		place->port = PORT;
		a->status = MK_NAMES_FOUND;
		a->why = "The domain is an address.";
		a->n = 1;
		a->place = places;
	}
	mk_wait_end(&w, a);
}

/* ---- settings ---------------------------------------------------------------------- */

#define ITEM(f, type, kind, dflt, range, doc) \
	MK_CONF_FIELD(struct settings, f, type, kind, MK_CONF_RELOAD, dflt, range, doc)
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, resolver, struct mk_conf_list, MK_CONF_LIST,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, NULL,
		"DNS servers that resolve names, 192.0.2.1 or 192.0.2.1:53; without, those of "
		"resolv_conf."),
	ITEM(resolv_conf, const char *, MK_CONF_FILE, NULL, NULL,
		"File that names the DNS servers; without, /etc/resolv.conf."),
	ITEM(hosts, const char *, MK_CONF_FILE, NULL, NULL,
		"File with addresses that count before those in DNS; without, /etc/hosts."),
	ITEM(dnssec, bool, MK_CONF_BOOL, "yes", NULL,
		"Whether answers are checked. The resolver has to pass signatures on."),
	ITEM(trust_anchor, const char *, MK_CONF_FILE, NULL, NULL,
		"Where DNSSEC begins: a file with DS or DNSKEY records; without, the system's for the root."),
	ITEM(unsigned_zones, struct mk_conf_list, MK_CONF_LIST, NULL, MK_SYNTAX_HOST,
		"Private zones that DNSSEC does not check, besides internal, test, home.arpa and the like."),
	ITEM(timeout, int64_t, MK_CONF_DURATION, "10s", "100ms..2m", "Time to find a server."),
	ITEM(max_lookups, int64_t, MK_CONF_INT, "200", "1..10000",
		"Domains that are looked up at once; more wait."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

bool resolver_read(const char *text, char out[RESOLVER_SIZE])
{
	const char *end = strchr(text, ']'), *colon = strrchr(text, ':'), *port = NULL;
	char address[INET6_ADDRSTRLEN];
	uint8_t ip[16];
	size_t n = strlen(text);
	int64_t number = 53;

	if (text[0] == '[' && end != NULL) {
		port = end[1] == ':' ? end + 2 : end[1] == '\0' ? NULL : "";
		n = (size_t)(end - ++text);
	} else if (colon != NULL && strchr(text, ':') == colon) {
		port = colon + 1;
		n = (size_t)(colon - text);
	}
	if (n >= sizeof address || (port != NULL && mk_parse_int(mk_strz(port), 1, 65535, &number) < 0))
		return false;
	memcpy(address, text, n);
	address[n] = '\0';
	snprintf(out, RESOLVER_SIZE, "%s@%d", address, (int)number);
	return inet_pton(AF_INET, address, ip) == 1 || inet_pton(AF_INET6, address, ip) == 1;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);
	char out[RESOLVER_SIZE];

	for (uint32_t k = 0; k < s->resolver.n; k++) {
		if (resolver_read(s->resolver.v[k], out))
			continue;
		mk_conf_refuse(v, d, "resolver", "'%s' is not an IP address, with or without a port",
			s->resolver.v[k]);
		return -MK_EINVAL;
	}
	return 0;
}

/* ---- life -------------------------------------------------------------------------- */

static void forget(struct mk_inst *i) { loop_renew(loop, mk_inst_conf(i)); }

static void refresh(struct mk_inst *i, struct mk_store *)
{
	loop_refresh(loop, mk_inst_conf(i));
}

static int reload(struct mk_inst *, const void *conf, struct mk_diag *d)
{
	int r = loop_renew(loop, conf);

	if (r < 0)
		mk_diag_add(d, "names: the resolver can't be set up with these settings; see the log");
	return r;
}

static int start(struct mk_inst *i)
{
	static const struct mk_names_svc svc = { .size = sizeof svc, .find = find, .keep = answer_keep,
		.free = answer_free, .forget = forget };
	const struct settings *s = mk_inst_conf(i);
	int r = mk_every(i, REFRESH_MS, refresh);

	if (r == 0)
		r = loop_start(i, s, &loop);
	if (resolver_lacks_anchor(s))
		mk_log(i, MK_NOTICE, "no key for DNSSEC: set trust_anchor, or install dns-root-data", NULL);
	return r < 0 ? r : mk_service_offer(i, "names", 1, &svc);
}

static void stop(struct mk_inst *)
{
	loop_stop(&loop);
}

static const struct mk_metric lookups = { sizeof lookups, MK_COUNTER, "lookups_total",
	"Domains that were looked up." };
static const struct mk_metric failed = { sizeof failed, MK_COUNTER, "failed_total",
	"Lookups without an answer, or with a forged one." };
static const struct mk_metric seconds = { sizeof seconds, MK_HISTOGRAM, "lookup_seconds",
	"Time to find the servers of a domain." };
static const struct mk_metric *const metrics[] = { &lookups, &failed, &seconds, NULL };
static const char *const gives[] = { "svc:names/1", NULL };

MK_PLUGIN(names, "names", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Finds the servers of other domains by DNS, with DNSSEC.", .license = "BSD-2-Clause",
	.gives = gives, .conf = &schema, .check = check, .metrics = metrics, .start = start,
	.reload = reload, .stop = stop, .checks = &names_checks)
