/*
 * options.c - the command line of meerkat-bench
 *
 * One table describes each option for the reader of the command line and
 * for --help. Strings are borrowed from argv. Main thread.
 */
#include "bench.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum kind { FLAG, TEXT, COUNT, INT, REAL, PIDS, TARGET, SETTING, PART };

#define AT(f) offsetof(struct options, f)

static const struct {
	const char *name;
	enum kind kind;
	size_t at;
	const char *arg;
	const char *help;
} table[] = {
	{ "connect", TARGET, AT(connect), "HOST[:PORT]",
	  "server; may be repeated, sessions are dealt out in turn (127.0.0.1)" },
	{ "domain", TEXT, AT(domain), "NAME", "the served domain (localhost)" },
	{ "mate-domain", TEXT, AT(mate_domain), "NAME",
	  "chat: that of the second user of each pair, at the second --connect" },
	{ "user-format", TEXT, AT(user_format), "FORMAT", "user names (user%d)" },
	{ "password-format", TEXT, AT(password_format), "FORMAT", "passwords (pass%d)" },
	{ "first-user", COUNT, AT(first_user), "N", "number of the first user (1)" },
	{ "users", COUNT, AT(users), "N", "login: accounts taken in turn (concurrency)" },
	{ "resource", TEXT, AT(resource), "NAME", "resource to ask for (server's choice)" },
	{ "mech", TEXT, AT(mech), "NAME", "PLAIN, SCRAM-SHA-1 or SCRAM-SHA-256 (PLAIN)" },
	{ "starttls", FLAG, AT(starttls), NULL, "secure the stream by STARTTLS" },
	{ "direct-tls", FLAG, AT(direct_tls), NULL, "TLS from the first byte (XEP-0368)" },
	{ "websocket", TEXT, AT(websocket), "PATH", "WebSocket (RFC 7395) at this path, not TCP" },
	{ "bosh", TEXT, AT(bosh), "PATH", "BOSH (XEP-0124) at this path, not TCP" },
	{ "tls-priority", TEXT, AT(tls_priority), "STRING", "GnuTLS priority string" },
	{ "tls-resume", FLAG, AT(tls_resume), NULL, "resume TLS sessions" },
	{ "forget-tls", FLAG, AT(forget_tls), NULL,
	  "idle: free the TLS state of clients that have logged in; they read nothing more" },
	{ "verify", FLAG, AT(verify), NULL, "check the server's certificate" },
	{ "no-verify", FLAG, 0, NULL, "don't check it (default)" },
	{ "ca", TEXT, AT(ca), "FILE", "trusted certificates for --verify (system's)" },
	{ "source-range", TEXT, AT(source_range), "A-B|none",
	  "local IPv4 addresses (127.0.1.1-127.0.1.250 to loopback)" },
	{ "send-buffer", COUNT, AT(send_buffer), "BYTES", "SO_SNDBUF of each socket (the system's)" },
	{ "rate", REAL, AT(rate), "N", "logins, in chat and muc messages, started per second" },
	{ "concurrency", COUNT, AT(concurrency), "N", "logins under way at once (64)" },
	{ "timeout", REAL, AT(timeout), "S", "seconds a login may take (30)" },
	{ "presence", FLAG, AT(presence), NULL, "send initial presence (idle, chat, muc)" },
	{ "no-presence", FLAG, AT(no_presence), NULL, "send none (login)" },
	{ "sm", FLAG, AT(sm), NULL, "enable stream management (XEP-0198)" },
	{ "sm-every", COUNT, AT(sm_every), "K", "request an ack each K stanzas (10)" },
	{ "sm-resume", FLAG, AT(sm_resume), NULL, "ask for a resumable stream" },
	{ "modern", FLAG, AT(modern), NULL, "login: by SASL 2, with all that a client of today asks for" },
	{ "sessions", COUNT, AT(sessions), "N", "idle: sessions to hold (--to, or 1000)" },
	{ "from", COUNT, AT(from), "N", "idle: memory growth counts from here (a quarter)" },
	{ "to", COUNT, AT(to), "N", "idle: to here (--sessions)" },
	{ "hold", REAL, AT(hold), "S", "idle: seconds to stay when all are in (5)" },
	{ "settle", REAL, AT(settle), "S", "rest before measuring (1)" },
	{ "pairs", COUNT, AT(pairs), "P", "chat, archive, offline: pairs of users (100; archive 1)" },
	{ "window", COUNT, AT(window), "W", "chat, muc: messages per pair or occupant (1);\n"
	  "                               pep: items per publisher" },
	{ "echo", TEXT, AT(echo), "ADDRESS",
	  "chat: --pairs users write to this address, which sends all back" },
	{ "bytes", COUNT, AT(bytes), "B", "chat, muc: bytes of a body (100); pep: of a title" },
	{ "bare", FLAG, AT(bare), NULL, "chat: send to bare JIDs" },
	{ "rooms", COUNT, AT(rooms), "R", "muc: rooms (10)" },
	{ "occupants", COUNT, AT(occupants), "N", "muc: occupants of each (50)" },
	{ "churn", COUNT, AT(churn), "K", "muc: of each room, who come and go; nobody talks;\n"
	  "                               presence: who come and go (10)" },
	{ "speakers", COUNT, AT(speakers), "K", "muc: of each room, who talk (all)" },
	{ "quiet", FLAG, AT(quiet), NULL, "muc: broadcast presence of moderators only;\n"
	  "                               scenario: no progress line" },
	{ "service", TEXT, AT(service), "NAME", "muc, scenario: where rooms are (conference.DOMAIN)" },
	{ "messages", COUNT, AT(messages), "N", "chat, muc: stop after N deliveries, not after\n"
	  "                               --seconds; offline: so many (500 of a pair)" },
	{ "publishers", COUNT, AT(publishers), "P", "pep: users who publish (1)" },
	{ "contacts", COUNT, AT(contacts), "N", "pep, presence: contacts of each (100)" },
	{ "archive", COUNT, AT(archive), "N", "archive: messages that archives hold (100000)" },
	{ "page", COUNT, AT(page), "N", "archive: results of a query (50)" },
	{ "seconds", REAL, AT(seconds), "T", "not idle: length of the measurement (10)" },
	{ "warmup", REAL, AT(warmup), "S", "not idle: seconds before it (1)" },
	{ "logins", COUNT, AT(logins), "N", "login: stop after N, not after --seconds" },
	{ "set", SETTING, AT(set), "NAME=VALUE", "scenario: override a variable; may be repeated" },
	{ "part", PART, AT(part), "K/N", "scenario: run the K-th of N shares of the users" },
	{ "setup-only", FLAG, AT(setup_only), NULL, "scenario: only create accounts, contacts and rooms" },
	{ "skip-setup", FLAG, AT(skip_setup), NULL, "scenario: they exist from an earlier run" },
	{ "account-command", TEXT, AT(account_command), "CMD",
	  "scenario: creates $BENCH_USER@$BENCH_DOMAIN with $BENCH_PASSWORD\n"
	  "                               (in-band registration)" },
	{ "import-command", TEXT, AT(import_command), "CMD",
	  "scenario: imports accounts and rosters (XEP-0227) from its stdin" },
	{ "domain-command", TEXT, AT(domain_command), "CMD", "scenario: creates $BENCH_DOMAIN" },
	{ "light-service", TEXT, AT(light_service), "NAME", "scenario: MUC Light rooms (muclight.DOMAIN)" },
	{ "series", TEXT, AT(series), "FILE", "scenario: write a line of JSON each second; - is stdout" },
	{ "html", TEXT, AT(html), "FILE", "scenario: write a report with plots" },
	{ "server-pid", PIDS, AT(server_pid), "PID[,PID]", "processes to measure" },
	{ "pin", INT, AT(pin), "CPU", "run on this CPU only" },
	{ "json", FLAG, AT(json), NULL, "result as a JSON object" },
	{ "help", FLAG, AT(help), NULL, "this text" },
	{ "version", FLAG, AT(version), NULL, "the version" },
};

#define N_OPTIONS (sizeof(table) / sizeof(table[0]))
_Static_assert(N_OPTIONS <= sizeof(((struct options *)0)->is_given), "is_given is too short");

bool options_given(const struct options *o, const char *name)
{
	for (size_t i = 0; i < N_OPTIONS; i++) {
		if (strcmp(table[i].name, name) == 0)
			return o->is_given[i];
	}
	return false;
}

int options_name(const char *format, unsigned int n, char *out, size_t cap)
{
	size_t o = 0;
	int k;

	for (const char *p = format; *p; p++) {
		int width = 0;

		if (*p == '%' && p[1] != '%') {
			for (p++; *p >= '0' && *p <= '9' && width < 100; p++)
				width = width * 10 + (*p - '0');
			if (*p != 'd')
				return -1;
			k = snprintf(out + o, cap - o, "%0*u", width, n);
			if (k < 0 || (size_t)k >= cap - o)
				return -1;
			o += (size_t)k;
			continue;
		}
		if (*p == '%')
			p++;
		if ((unsigned char)*p <= ' ' || strchr("<>&'\"@/,=", *p) || o + 1 >= cap)
			return -1;
		out[o++] = *p;
	}
	if (o >= cap)
		return -1;
	out[o] = '\0';
	return (int)o;
}

void options_usage(void)
{
	puts("usage: meerkat-bench idle|chat|login|muc|archive|offline|pep|presence [options]\n"
	     "       meerkat-bench scenario FILE [options]\n"
	     "       meerkat-bench merge [--html FILE] [--json] SERIES...\n\n"
	     "  idle   log in N sessions and keep them: memory and login rate\n"
	     "  chat   pairs exchange messages: rate, latency, CPU\n"
	     "  login  connect, authenticate, bind, close, over and over\n"
	     "  muc    rooms: messages to all, or joins and leaves; memory per occupant\n"
	     "  archive  pages of an archive (XEP-0313)\n"
	     "  offline  messages stored for who is away, and delivered at login\n"
	     "  pep    users publish to all their contacts (XEP-0163)\n"
	     "  presence  friends come and go, and all the others see it\n"
	     "  scenario  groups of users run the steps of a file: meerkat-bench-scenario(5)\n"
	     "  merge  add the --series of all parts of a scenario, and check its limits\n");
	for (size_t i = 0; i < N_OPTIONS; i++) {
		char left[64];

		snprintf(left, sizeof(left), "--%s %s", table[i].name,
		         table[i].arg ? table[i].arg : "");
		printf("  %-28s %s\n", left, table[i].help);
	}
}

static int bad_value(const char *name, const char *text)
{
	fprintf(stderr, "meerkat-bench: --%s: bad value '%s'\n", name, text);
	return -1;
}

static int read_pids(struct options *o, const char *text)
{
	const char *p = text;
	char *end;
	long pid;

	for (;;) {
		pid = strtol(p, &end, 10);
		if (end == p || pid <= 0 || o->n_server_pid == PIDS_MAX)
			return -1;
		o->server_pid[o->n_server_pid++] = (pid_t)pid;
		if (*end == '\0')
			return 0;
		if (*end != ',')
			return -1;
		p = end + 1;
	}
}

static int read_part(struct options *o, const char *text)
{
	char *end;
	long part = strtol(text, &end, 10), parts = *end == '/' ? strtol(end + 1, &end, 10) : 0;

	if (*end || part < 1 || part > parts || parts > 10000)
		return -1;
	o->part = (unsigned int)part;
	o->parts = (unsigned int)parts;
	return 0;
}

static int take(struct options *o, size_t i, const char *text)
{
	void *field = (char *)o + table[i].at;
	const char *name = table[i].name;
	char *end;
	long n;
	double d;

	o->is_given[i] = true;
	switch (table[i].kind) {
	case FLAG:
		if (table[i].at)
			*(bool *)field = true;
		return 0;
	case TEXT:
		*(const char **)field = text;
		return 0;
	case COUNT:
	case INT:
		errno = 0;
		n = strtol(text, &end, 10);
		if (errno || end == text || *end || n < 0 || n > 100000000)
			return bad_value(name, text);
		if (table[i].kind == COUNT)
			*(unsigned int *)field = (unsigned int)n;
		else
			*(int *)field = (int)n;
		return 0;
	case REAL:
		d = strtod(text, &end);
		if (end == text || *end || !(d >= 0 && d <= 1e9))
			return bad_value(name, text);
		*(double *)field = d;
		return 0;
	case PIDS:
		return read_pids(o, text) < 0 ? bad_value(name, text) : 0;
	case TARGET:
		if (o->n_connect == TARGETS_MAX)
			return bad_value(name, text);
		o->connect[o->n_connect++] = text;
		return 0;
	case SETTING:
		if (o->n_set == SETS_MAX)
			return bad_value(name, text);
		o->set[o->n_set++] = text;
		return 0;
	case PART:
		return read_part(o, text) < 0 ? bad_value(name, text) : 0;
	}
	return -1;
}

static int complain(const char *text)
{
	fprintf(stderr, "meerkat-bench: %s\n", text);
	return -1;
}

/* An option that a scenario would ignore, or that only a scenario has, is an error. */
static int settle_scenario(const struct options *o)
{
	static const char own[] = " set part setup-only skip-setup account-command domain-command "
		"import-command light-service series html ";
	static const char shared[] = " connect domain user-format password-format first-user resource mech "
		"starttls direct-tls websocket bosh tls-priority tls-resume verify no-verify ca source-range "
		"send-buffer concurrency timeout quiet service server-pid pin json ";
	char word[NAME_MAX_BYTES];

	for (size_t i = 0; i < N_OPTIONS; i++) {
		snprintf(word, sizeof(word), " %s ", table[i].name);
		if (!o->is_given[i] || strstr(shared, word) || !strstr(own, word) == !o->scenario)
			continue;
		fprintf(stderr, "meerkat-bench: --%s %s\n", table[i].name, o->scenario
		        ? "is not for a scenario; change its variables with --set NAME=VALUE"
		        : "is only for a scenario");
		return -1;
	}
	if (o->setup_only && o->skip_setup)
		return complain("--setup-only and --skip-setup exclude each other");
	if (o->account_command && o->import_command)
		return complain("--account-command and --import-command exclude each other");
	if (o->light_service && options_name(o->light_service, 1, word, sizeof(word)) <= 0)
		return bad_value("light-service", o->light_service);
	return 0;
}

/* What one option demands of another. */
static int settle(struct options *o)
{
	char name[NAME_MAX_BYTES];
	const char *path;
	bool comes_and_goes = strcmp(o->mode, "presence") == 0;

	if (settle_scenario(o) < 0)
		return -1;
	if (strcmp(o->mech, "PLAIN") != 0 && strcmp(o->mech, "SCRAM-SHA-1") != 0 &&
	    strcmp(o->mech, "SCRAM-SHA-256") != 0)
		return bad_value("mech", o->mech);
	if (options_name(o->user_format, 1, name, sizeof(name)) <= 0)
		return bad_value("user-format", o->user_format);
	if (options_name(o->password_format, 1, name, sizeof(name)) <= 0)
		return bad_value("password-format", o->password_format);
	if (options_name(o->domain, 1, name, sizeof(name)) <= 0)
		return bad_value("domain", o->domain);
	if (o->mate_domain && (options_name(o->mate_domain, 1, name, sizeof(name)) <= 0 ||
	    strcmp(o->mode, "chat") != 0 || o->n_connect != 2))
		return complain("--mate-domain takes a name, for chat, and needs two --connect");
	if (o->modern && (strcmp(o->mode, "login") != 0 || o->sm || o->resource))
		return complain("--modern is for login, without --sm and --resource");
	if (o->resource && (strlen(o->resource) > 256 || strpbrk(o->resource, "<>&'\"")))
		return bad_value("resource", o->resource);
	if (o->starttls && o->direct_tls)
		return complain("--starttls and --direct-tls exclude each other");
	if (o->websocket && o->bosh)
		return complain("--websocket and --bosh exclude each other");
	path = o->websocket ? o->websocket : o->bosh;
	if (path && (o->starttls || path[0] != '/' || strlen(path) > 200 || strpbrk(path, " \r\n")))
		return complain("--websocket and --bosh take a path, and no --starttls");
	if (o->echo && (strcmp(o->mode, "chat") != 0 || o->mate_domain || o->rate > 0 ||
	    strlen(o->echo) > 256 || strpbrk(o->echo, "<>&'\"")))
		return complain("--echo takes an address, for chat without --mate-domain and --rate");
	if (o->concurrency == 0 || o->window == 0 || o->sm_every == 0)
		return complain("--concurrency, --window and --sm-every start at 1");
	if (!o->pairs)
		o->pairs = strcmp(o->mode, "archive") == 0 ? 1 : 100;
	if (o->page == 0 || o->archive == 0)
		return complain("--page and --archive start at 1");
	if (comes_and_goes && !o->churn)
		o->churn = 10;
	if (comes_and_goes && o->churn > o->contacts)
		return complain("--churn may not exceed --contacts");
	if (o->rooms == 0 || o->occupants < 2 || (!comes_and_goes && o->churn >= o->occupants))
		return complain("--rooms starts at 1, --occupants at 2; --churn is less than it");
	if (o->speakers > o->occupants)
		return complain("--speakers may not exceed --occupants");
	if (!o->speakers)
		o->speakers = o->occupants;
	if ((uint64_t)o->rooms * o->occupants > 1000000)
		return complain("--rooms times --occupants may not exceed 1000000");
	if (o->publishers == 0 || o->contacts == 0 ||
	    (uint64_t)o->publishers * (o->contacts + 1) > 1000000)
		return complain("--publishers and --contacts start at 1, with at most 1000000 sessions");
	if (o->service && options_name(o->service, 1, name, sizeof(name)) <= 0)
		return bad_value("service", o->service);
	if (o->bytes > 1000000)
		return complain("--bytes may not exceed 1000000");

	if (!o->sessions)
		o->sessions = o->to ? o->to : 1000;
	if (!o->to || o->to > o->sessions)
		o->to = o->sessions;
	if (!o->from || o->from >= o->to)
		o->from = o->to / 4;
	if (strcmp(o->mode, "login") != 0)
		o->presence = true;
	if (o->no_presence)
		o->presence = false;
	if (o->sm_resume)
		o->sm = true;
	if (strcmp(o->mode, "login") == 0) {
		o->slots = o->concurrency;
		if (!o->users)
			o->users = o->slots;
		return 0;
	}
	if (strcmp(o->mode, "pep") == 0 || comes_and_goes)
		o->presence = false;    /* it has its own, with capabilities         */
	if (strcmp(o->mode, "muc") == 0)
		o->slots = o->rooms * o->occupants;
	else if (strcmp(o->mode, "pep") == 0)
		o->slots = o->publishers * (o->contacts + 1);
	else if (o->echo)
		o->slots = o->pairs;
	else if (comes_and_goes)
		o->slots = o->contacts + 1;
	else
		o->slots = strcmp(o->mode, "idle") == 0 ? o->sessions : 2 * o->pairs;
	o->users = o->slots;
	return 0;
}

int options_read(struct options *o, int argc, char **argv)
{
	struct option longs[N_OPTIONS + 1];
	int k, index = 0;

	*o = (struct options){
		.domain = "localhost", .user_format = "user%d",
		.password_format = "pass%d", .first_user = 1, .mech = "PLAIN",
		.tls_priority = "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:"
		                "-GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1:"
		                "+GROUP-SECP384R1",
		.concurrency = 64, .timeout = 30, .sm_every = 10, .hold = 5,
		.settle = 1, .archive = 100000, .page = 50, .window = 1, .bytes = 100, .rooms = 10,
		.occupants = 50, .publishers = 1, .contacts = 100,
		.seconds = 10, .warmup = 1, .pin = -1, .part = 1, .parts = 1,
	};
	memset(longs, 0, sizeof(longs));
	for (size_t i = 0; i < N_OPTIONS; i++) {
		longs[i].name = table[i].name;
		longs[i].has_arg = table[i].arg ? required_argument : no_argument;
	}
	while ((k = getopt_long(argc, argv, "", longs, &index)) != -1) {
		if (k != 0 || take(o, (size_t)index, optarg) < 0)
			return -1;
	}
	if (o->help || o->version)
		return 0;
	if (optind < argc && strcmp(argv[optind], "scenario") == 0) {
		if (optind + 2 != argc)
			return complain("give one scenario: a file, or a name such as phones");
		o->scenario = argv[optind + 1];
	} else if (optind + 1 != argc) {
		return complain("give one mode, such as chat (see --help)");
	}
	o->mode = argv[optind];
	if (o->n_connect == 0)
		o->connect[o->n_connect++] = "127.0.0.1";
	return settle(o);
}
