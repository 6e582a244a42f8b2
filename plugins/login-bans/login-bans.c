/*
 * login-bans - limits the guessing of passwords; every server runs it
 *
 * Failures with one name ban only that name at that address, because SCRAM does not show whether a client
 * guesses or repeats an old password. Failures with many names ban the address, unless it is shared. Every
 * node counts all failures, and the node that sees the last one decides. A login never waits for storage or
 * another node.
 */
#include "login-bans.h"

#include <meerkat/login.h>
#include <meerkat/rights.h>
#include <stdatomic.h>
#include <stdio.h>

/* Whoever logs in often would otherwise give a guesser at the same address new attempts each time. */
enum { IN_ALL_FACTOR = 3 };

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct settings, failures, "10", "1..1000000",
		"Wrong passwords for one name from one address, after which the name is banned there."),
	MK_CONF_I(struct settings, names, "10", "1..100",
		"Different names with a wrong password from one address, after which the address is banned, "
		"unless it is private or has many accounts."),
	MK_CONF_MS(struct settings, window, "10m", "1s..30d", "Time within which failures are counted."),
	MK_CONF_MS(struct settings, duration, "10m", "1ms..365d",
		"Length of the first ban. A ban within a day of the previous one's end is twice as long."),
	MK_CONF_MS(struct settings, max_duration, "1d", "1ms..365d",
		"Length up to which the bans of an address grow."),
	MK_CONF_MS(struct settings, max_name_duration, "1h", "1ms..365d",
		"Length up to which the bans of one name at an address grow."),
	MK_CONF_I(struct settings, ipv6_prefix, "64", "32..128",
		"IPv6 addresses that share this many bits count as one."),
	MK_CONF_LST(struct settings, allow, NULL, NULL,
		"Addresses and networks from which nobody is ever banned, not even by name."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

enum { M_BANS, M_REFUSED };
static const struct mk_metric m_bans = { sizeof m_bans, MK_COUNTER, "issued_total",
	"Automatic bans that this node has issued." };
static const struct mk_metric m_refused = { sizeof m_refused, MK_COUNTER, "refused_total",
	"Logins whose password was not tried, because of a ban." };
static const struct mk_metric *const metrics[] = { &m_bans, &m_refused, NULL };

bool is_allowed(const struct settings *c, const struct network *n)
{
	struct network allowed;

	for (uint32_t k = 0; k < c->allow.n; k++)
		if (network_parse(mk_strz(c->allow.v[k]), &allowed) && network_contains(&allowed, n) &&
		    network_is_ipv4(&allowed) == network_is_ipv4(n))
			return true;
	return false;
}

struct network network_of(const struct settings *c, const struct network *address)
{
	const struct network prefix = network_prefix(address, (unsigned)c->ipv6_prefix);

	/* The prefix of ::1 is no private network. */
	return network_is_ipv4(address) || network_is_private(address) != network_is_private(&prefix)
		? *address : prefix;
}

/* Tokens, certificates and tickets cannot be guessed. They fail because they have expired. */
static bool uses_password(const char *mechanism)
{
	static const char *const others[] = { "HT-", "Bearer", "OAUTHBEARER", "X-OAUTH", "EXTERNAL", "GSS",
		"GS2-", "Session", "ANONYMOUS", MK_LOGIN_SAVED };

	for (size_t k = 0; mechanism != NULL && k < sizeof others / sizeof *others; k++)
		if (strncmp(mechanism, others[k], strlen(others[k])) == 0)
			return false;
	return true;
}

/* All spellings of a JID are one name. A hash stands for a name that is invalid or too long. */
static void normalize_name(const char *name, char out[TEXT_SIZE])
{
	struct mk_jid *jid = NULL;
	uint8_t hash[32];

	if (mk_jid_parsez(name, &jid) == 0)
		name = mk_jid_full(jid);
	if (jid != NULL && strlen(name) < TEXT_SIZE) {
		memcpy(out, name, strlen(name) + 1);
	} else {
		mk_hash_digest(MK_SHA256, name, strlen(name), hash);
		out[0] = '#';
		mk_base64_encode(out + 1, hash, 12);
	}
	mk_jid_unref(&jid);
}

/* False if bans do not apply to this address. The logins of a mechanism that does not say which name was
 * tried count as one name. */
static bool read_client(const struct settings *c, const char *address, const char *mechanism,
	const char *name, struct target *out)
{
	*out = (struct target){ 0 };
	if (!network_parse(mk_strz(address), &out->network) || is_allowed(c, &out->network))
		return false;
	if (name != NULL)
		normalize_name(name, out->name);
	else
		snprintf(out->name, TEXT_SIZE, "any name with %s", mechanism != NULL ? mechanism : "");
	return true;
}

struct ban ban_next(struct mk_inst *i, const struct target *target)
{
	int64_t previous = table_get(table_of(i), target).changed, now = mk_wall_ms();

	/* In the past, so that it has ended on a node whose clock is behind, too. */
	return (struct ban){ .target = *target, .until = now - REMEMBER_MS / 24,
		.changed = now > previous ? now : previous + 1 };
}

struct ban ban_lift(struct mk_inst *i, const struct target *target)
{
	struct ban ended = ban_next(i, target);

	table_merge(table_of(i), &ended);
	cluster_send_ban(i, &ended);
	return ended;
}

static void issue_ban(struct mk_inst *i, const struct target *target, int64_t duration, int64_t max)
{
	struct ban previous = table_get(table_of(i), target), b = ban_next(i, target);
	char address[NETWORK_TEXT];

	if (previous.until > mk_wall_ms())
		return;
	b.count = previous.count + 1;
	for (int64_t k = 1; k < b.count && duration < max; k++)
		duration = 2 * duration < max ? 2 * duration : max;
	b.until = b.changed + duration;
	if (table_merge(table_of(i), &b) < 0)
		return;
	cluster_send_ban(i, &b);
	store_put_later(i, &b);
	mk_metric_add(i, M_BANS, 1);
	network_format(&target->network, address);
	if (target->name[0] == '\0')   /* etc/fail2ban matches this line        */
		mk_log(i, MK_NOTICE, "address banned after failed logins", "remote=%s seconds=%lld", address,
			(long long)(duration / 1000));
	else
		mk_log(i, MK_NOTICE, "name banned at an address after failed logins",
			"remote=%s seconds=%lld user=%s", address, (long long)(duration / 1000),
			target->name);
}

static _Atomic bool has_seen_failure;

static void on_failed(struct mk_inst *i, const struct mk_ev_login *ev)
{
	const struct settings *c = mk_inst_conf(i);
	struct failures count;
	struct target target;

	if ((ev->reason != MK_LOGIN_CREDENTIALS && ev->reason != MK_LOGIN_NO_ACCOUNT) ||
	    !uses_password(ev->mechanism) || !read_client(c, ev->address, ev->mechanism, ev->name, &target))
		return;
	/* Right after an upgrade, only the sessions show that an address is a balancer's. */
	if (!atomic_exchange(&has_seen_failure, true))
		note_open_sessions(i);
	target.network = network_of(c, &target.network);
	known_remove(&target);
	count = table_add_failure(table_of(i), &target, mk_wall_ms(), c->window);
	cluster_send_failure(i, &target);
	if (count.names >= c->names && store_is_read() && !shared_has(i, &target.network))
		issue_ban(i, &(struct target){ .network = target.network }, c->duration, c->max_duration);
	else if (count.of_name >= c->failures || count.of_name_in_all >= IN_ALL_FACTOR * c->failures)
		issue_ban(i, &target, c->duration, c->max_name_duration);
}

static void on_succeeded(struct mk_inst *i, const char *address, const char *mechanism, const char *name)
{
	const struct settings *c = mk_inst_conf(i);
	struct target target;

	if (name == NULL || mk_streq(mechanism, "ANONYMOUS") ||
	    !read_client(c, address, mechanism, name, &target))
		return;
	target.network = network_of(c, &target.network);
	shared_note_login(i, &target);
	if (!uses_password(mechanism))
		return;
	known_add(&target);
	if (!table_is_empty(table_of(i)) && table_clear_failures(table_of(i), &target))
		cluster_send_success(i, &target);
}

static void note_session(struct mk_inst *i, struct mk_session *s, void *)
{
	const struct mk_stream *stream = mk_session_stream(s);
	const struct mk_str bare = mk_jid_bare(mk_session_jid(s));

	if (stream != NULL)
		on_succeeded(i, mk_stream_remote(stream), MK_LOGIN_SAVED,
			mk_arena_strndup(mk_turn_arena(), bare.p, bare.n));
}

void note_open_sessions(struct mk_inst *i) { mk_sessions_visit(i, note_session, NULL, NULL); }

/* Bans of whole addresses stay, or any account would let its owner go on guessing. */
static void on_password(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	struct mk_arena *a = mk_arena_new();
	size_t n;
	const struct ban *all = table_list(table_of(i), a, &n);
	struct mk_str bare = mk_jid_bare(ev->jid);
	char name[TEXT_SIZE];

	normalize_name(mk_arena_strndup(a, bare.p, bare.n), name);
	for (const struct ban *b = all; b < all + n; b++)
		if (b->until > mk_wall_ms() && mk_streq(b->target.name, name)) {
			struct ban ended = ban_lift(i, &b->target);

			store_put(i, st, &ended);
		}
	mk_arena_free(&a);
}

/* A record would tie the removed person's name to an IP address, and ban the name's next owner. */
static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	struct target removed = { 0 };
	const struct ban *all;
	size_t n;

	if (c->reason != MK_CHANGE_REMOVED || mk_worker_here() != 0)
		return;
	normalize_name(mk_jid_full(c->who), removed.name);
	table_forget_failures(table_of(i), &removed);
	all = table_list(table_of(i), mk_turn_arena(), &n);
	for (const struct ban *b = all; b < all + n; b++)
		if (mk_streq(b->target.name, removed.name)) {
			table_remove(table_of(i), &b->target);
			store_delete_later(i, b);
		}
}

/* Those who have logged in from a banned address go on, until `names` of them fail too. So a guesser among
 * them gets fewer attempts than one who stays below the limits. */
static bool is_exempt(struct mk_inst *i, const struct target *target)
{
	const struct settings *c = mk_inst_conf(i);

	return shared_has(i, &target->network) ||
	       (known_has(target) && table_count_names(table_of(i), target, mk_wall_ms()) < c->names);
}

static int64_t banned_until(struct mk_inst *i, const struct target *client, const char *mechanism)
{
	struct target target = *client;

	if (!uses_password(mechanism))
		return table_banned_until(table_of(i), client, true);
	target.network = network_of(mk_inst_conf(i), &client->network);
	const int64_t of_name = table_get(table_of(i), &target).until;
	const int64_t others = table_banned_until(table_of(i), client, is_exempt(i, &target));

	return of_name > others ? of_name : others;
}

static bool on_is_shared(struct mk_inst *i, const char *address)
{
	struct target client;

	if (!read_client(mk_inst_conf(i), address, NULL, NULL, &client))
		return false;
	client.network = network_of(mk_inst_conf(i), &client.network);
	return shared_has(i, &client.network);
}

static uint32_t on_wait(struct mk_inst *i, const char *address, const char *mechanism, const char *name)
{
	struct target client;
	int64_t seconds;

	if (table_is_empty(table_of(i)) || !read_client(mk_inst_conf(i), address, mechanism, name, &client))
		return 0;
	seconds = (banned_until(i, &client, mechanism) - mk_wall_ms() + 999) / 1000;
	if (seconds <= 0)
		return 0;
	mk_metric_add(i, M_REFUSED, 1);
	return seconds < INT32_MAX ? (uint32_t)seconds : INT32_MAX;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	struct network n;

	for (uint32_t k = 0; k < c->allow.n; k++)
		if (!network_parse(mk_strz(c->allow.v[k]), &n)) {
			mk_conf_refuse(v, d, "allow", "'%s' is not an IP address or network", c->allow.v[k]);
			return -MK_EINVAL;
		}
	return 0;
}

static void stop(struct mk_inst *i) { table_free(&(struct table *){ table_of(i) }); }

static int start(struct mk_inst *i)
{
	static const struct mk_login_guard_svc guard = { sizeof guard, on_wait, on_succeeded, on_is_shared };
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, NULL };
	int r;

	if ((r = mk_service_offer(i, MK_LOGIN_GUARD, 1, &guard)) < 0 ||
	    (r = mk_on_login_failed(i, MK_PRIO_GUARD, on_failed)) < 0 ||
	    (r = mk_on_password_changed_stored(i, MK_PRIO_COPY, on_password)) < 0 ||
	    (r = mk_rights_watch(i, &watcher)) < 0 ||
	    (r = cluster_start(i)) < 0)
		return r;
	has_seen_failure = false;
	mk_inst_set_data(i, table_new());
	if ((r = store_start(i)) < 0)
		stop(i);
	return r;
}

static const struct mk_table *const tables[] = { &ban_table, NULL };

MK_PLUGIN(login_bans, "login-bans", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Limits the guessing of passwords.", .conf = &schema, .tables = tables,
	.metrics = metrics, .commands = ban_commands, .check = check, .start = start, .stop = stop)
