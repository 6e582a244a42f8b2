/*
 * acme/renew.c - the job that orders and renews certificates, one at a time, on one node
 */
#include "client.h"

#include <stdlib.h>

#include "keys.h"

/* A pass ends early, to free its memory and to let more urgent domains go first. */
#define PASS_DOMAINS 100
#define PASS_USEC 30000000
#define ASK_AGAIN (6 * HOUR)
#define SAVE_RETRIES 60

static int64_t clamp(int64_t n, int64_t min, int64_t max) { return n < min ? min : n > max ? max : n; }

/* The settings whose correction could end a failure. */
static int64_t hash_settings(const struct settings *s)
{
	const char *texts[] = { s->directory, s->email, s->ca_file, s->dns_hook, s->eab_id };
	uint32_t hash = (uint32_t)s->challenge;

	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		hash = mk_fnv32(hash, mk_strz(texts[k]));
	return hash;
}

static struct situation situation_of(struct mk_arena *a, const struct settings *s, const struct domain *d)
{
	return (struct situation){ .now = mk_wall_ms(), .retry_delay = s->retry_delay,
		.directory = s->directory, .wanted = wanted_names(a, s, d->record.domain),
		.settings_hash = hash_settings(s), .is_requested = d->requested_at > d->record.attempted_at };
}

/* NULL unless the configured CA has issued r's certificate. */
static const char *certificate_id(struct client *c, const struct record *r)
{
	struct leaf leaf;

	return mk_streq(r->directory, c->settings->directory) && keys_read_leaf(c->arena, r->chain, &leaf)
		? leaf.id : NULL;
}

static bool should_ask(const struct record *r, int64_t now) { return r->ask_at <= now && now < r->renew_at; }

static void ask_when_to_renew(struct client *c, struct record *r, const struct situation *s)
{
	const char *id = certificate_id(c, r);
	struct window w;

	r->ask_at = s->now + ASK_AGAIN;
	if (id != NULL && client_renewal_window(c, id, &w)) {
		r->renew_at = policy_renew_at(r, s, w.start, w.end);
		if (w.retry_after_ms > 0)
			r->ask_at = s->now +
				clamp(w.retry_after_ms, c->settings->check_interval, ASK_DELAY_MAX);
	}
	if (!wait_is_interrupted(c->inst))
		domains_save(c->inst, c->store, r);
}

/* The names that are worth a validation. It records those without an address, and sets s->dns_hash. */
static const char *choose_names(struct client *c, struct record *r, struct situation *s)
{
	const char *chosen = "", *unresolved = "";
	unsigned n = 0;

	NAMES_EACH(name, c->arena, s->wanted) {
		int64_t addresses = c->settings->challenge == DNS_01 ? 1 : lookup_addresses(c->inst, name);

		s->dns_hash += addresses;
		/* The CA may see records that our resolver does not. */
		if (addresses == 0 && !s->is_requested && !names_has(r->names, name))
			unresolved = names_add(c->arena, unresolved, name);
		else if (n++ < NAMES_MAX)
			chosen = names_add(c->arena, chosen, name);
	}
	if (wait_is_interrupted(c->inst))
		return "";
	if (!mk_streq(unresolved, r->unresolved)) {
		if (*unresolved != '\0')
			mk_log(c->inst, MK_WARN, "names get no certificate until they have an address in DNS",
				"domain=%s names=%s", r->domain, unresolved);
		r->unresolved = unresolved;
		domains_save(c->inst, c->store, r);
	}
	return chosen;
}

/* Downloading the same certificate again would not help. */
static bool reject(struct client *c, const char *why)
{
	stored_order_delete(c->store, c->domain);
	return client_fail(c, why);
}

/* Puts the issued certificate into r, if it is what was ordered. */
static bool adopt(struct client *c, struct record *r, const struct situation *s, const struct order *o)
{
	struct leaf leaf;
	char expiry[32];

	if (!keys_read_leaf(c->arena, o->issued.certificate, &leaf) || !keys_match(&o->issued) ||
	    *names_without(c->arena, o->names, leaf.names) != '\0')
		return reject(c, "the CA's certificate does not match the order");
	if (leaf.not_after <= s->now)
		return reject(c, "the CA's certificate has expired already: check the clock");
	r->names = o->names;
	r->directory = s->directory;
	r->chain = o->issued.certificate;
	r->key = o->issued.key;
	r->not_before = leaf.not_before;
	r->not_after = leaf.not_after;
	r->renew_at = policy_renew_at(r, s, 0, 0);
	r->ask_at = 0;
	mk_metric_add(c->inst, M_ISSUED, 1);
	mk_time_format(expiry, r->not_after);
	mk_log(c->inst, MK_NOTICE, "new certificate", "domain=%s not_after=%s names=%s", r->domain, expiry,
		r->names);
	return true;
}

/* Returns NULL, or why not all names are in r's certificate now. */
static const char *obtain(struct client *c, struct record *r, const struct situation *s, const char *names)
{
	struct order o = { .names = names, .replaces = certificate_id(c, r), .old_chain = r->chain,
		.key = c->settings->reuse_key ? r->key : "", .is_requested = s->is_requested };
	const char *error;

	if (order_run(c, &o) && adopt(c, r, s, &o))
		return NULL;
	error = c->error;
	o.names = names_without(c->arena, names, o.refused);
	if (*o.refused == '\0' || c->limited_until != 0 || !policy_is_useful(c->arena, r, s, o.names) ||
	    !policy_may_replace(c->arena, r, s, o.names) || (order_run(c, &o) && adopt(c, r, s, &o)))
		return error;
	return mk_arena_printf(c->arena, "%s; for the other names: %s", error, c->error);
}

static void attempt(struct client *c, struct record *r, const struct situation *s, const char *names)
{
	const char *error, *old_chain = r->chain;

	if (r->settings_hash != s->settings_hash)
		r->failures = 0;
	/* Stored first, so that a server that keeps crashing backs off as well. */
	r->attempted_at = s->now;
	r->retry_at = policy_retry_at(r, s);
	r->settings_hash = s->settings_hash;
	r->dns_hash = s->dns_hash;
	if (domains_save(c->inst, c->store, r) < 0)
		return;
	c->limited_until = 0;                  /* that of the renewal information is not the order's */
	error = obtain(c, r, s, names);
	r->limited_until = c->limited_until;
	if (error == NULL) {
		r->failures = r->retry_at = 0;
		r->error = "";
	} else if (mk_streq(error, INTERRUPTED) || wait_is_interrupted(c->inst)) {
		r->retry_at = 0;
	} else {
		r->failures++;
		r->error = error;
		mk_metric_add(c->inst, M_FAILURES, 1);
		mk_log(c->inst, policy_is_overdue(r, s->now) ? MK_ERROR : MK_WARN, "an ACME order has failed",
			"domain=%s failures=%lld reason=%s", r->domain, (long long)r->failures, error);
	}
	for (int k = 0; domains_save(c->inst, c->store, r) == -MK_EIO; k++)
		if (k == SAVE_RETRIES || !wait_ms(c->inst, 1000)) {
			mk_log(c->inst, MK_ERROR, "the result of an ACME order could not be stored",
				"domain=%s", r->domain);
			return;
		}
	/* If this fails, the row is never used: its purpose has the old chain. */
	if (r->chain != old_chain)
		stored_order_delete(c->store, r->domain);
}

static bool may_order(const struct client *c, int64_t now)
{
	return now >= c->account.paused_until &&
		policy_has_budget(c->account.spent_until, c->settings->orders_per_hour, now);
}

static void examine(struct client *c, struct domain *d)
{
	struct record *r = &d->record;
	struct situation s;
	const char *names;

	domains_examined(c->inst, r->domain);
	if (record_load(c->store, r->domain, r) < 0)
		return;
	s = situation_of(c->arena, c->settings, d);
	if (should_ask(r, s.now))
		ask_when_to_renew(c, r, &s);
	if (!may_order(c, s.now) || !policy_is_useful(c->arena, r, &s, s.wanted))
		return;
	names = choose_names(c, r, &s);
	if (policy_is_useful(c->arena, r, &s, names) && policy_may_attempt(r, &s))
		attempt(c, r, &s, names);
}

/* A domain that has waited for hours is looked up less often. */
static bool is_resting(const struct acme *acme, const struct settings *s, const struct domain *d)
{
	mk_usec now = mk_now_usec(), interval = s->check_interval * 1000;

	return d->examined_at > acme->reloaded_at && d->requested_at <= d->record.attempted_at &&
		now - d->examined_at < clamp((now - d->waiting_since) / 100, interval / 2, 10 * interval);
}

/* After a start, thousands of domains may be due for a lookup, or for a question to the CA. */
enum priority { REQUESTED, RENEWAL, NEW_DOMAIN, OTHER };
struct task { struct domain *domain; enum priority priority; bool asks; };

static int by_priority(const void *left, const void *right)
{
	const struct task *a = left, *b = right;
	mk_usec order = a->domain->examined_at - b->domain->examined_at;

	return a->priority != b->priority ? (int)a->priority - (int)b->priority : (order > 0) - (order < 0);
}

static size_t plan(struct client *c, struct task **out)
{
	struct domain *domains;
	size_t count = domains_list(c->inst, mk_store_arena(c->store), &domains), n = 0;
	struct task *tasks = mk_arena_alloc(mk_store_arena(c->store), (count + 1) * sizeof *tasks);

	for (struct domain *d = domains; d < domains + count; d++) {
		const struct record *r = &d->record;
		struct situation s;
		struct mk_arena *a;

		if (is_resting(mk_inst_data(c->inst), c->settings, d))
			continue;
		a = mk_arena_new();
		s = situation_of(a, c->settings, d);
		tasks[n] = (struct task){ d, OTHER, should_ask(r, s.now) };
		if (s.now >= r->limited_until && s.is_requested)
			tasks[n].priority = REQUESTED;
		else if (*r->names != '\0' && s.now >= r->renew_at && s.now >= r->retry_at)
			tasks[n].priority = RENEWAL;
		else if (*r->names == '\0' && r->attempted_at == 0 && *r->unresolved == '\0')
			tasks[n].priority = NEW_DOMAIN;
		n += tasks[n].asks || policy_is_useful(a, r, &s, s.wanted);
		mk_arena_free(&a);
	}
	qsort(tasks, n, sizeof *tasks, by_priority);
	*out = tasks;
	return n;
}

void renew_run(struct mk_inst *i, struct mk_store *st)
{
	struct client c = { .inst = i, .store = st, .settings = mk_inst_conf(i) };
	struct acme *acme = mk_inst_data(i);
	struct task *tasks;
	size_t n, done = 0;

	if (!acme->has_served || (!atomic_exchange(&acme->has_work, false) &&
			mk_now_usec() - acme->passed_at < c.settings->check_interval * 1000))
		return;
	acme->passed_at = mk_now_usec();
	n = plan(&c, &tasks);
	if (n == 0 || account_load(st, c.settings->directory, &c.account) < 0)
		return;
	for (size_t k = 0; k < n && mk_wall_ms() >= c.account.paused_until; k++) {
		if (!tasks[k].asks && !may_order(&c, mk_wall_ms()))
			continue;
		if (done++ == PASS_DOMAINS || mk_now_usec() - acme->passed_at > PASS_USEC ||
		    wait_is_interrupted(i) || c.settings != mk_inst_conf(i)) {
			acme->has_work = true;
			break;
		}
		client_begin(&c, tasks[k].domain->record.domain);
		examine(&c, tasks[k].domain);
		client_end(&c);
	}
	mk_json_free(&c.directory);
}
