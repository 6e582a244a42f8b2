/*
 * sql/primary.c - chooses the host that has the current data
 *
 * At the start, and after the current host has failed, all hosts are compared. So a node that has missed a
 * failover, or has a new data folder, finds the right one too. No lock is held while connecting: threads
 * that fail over together begin with the same generation, and so store the same one.
 *
 * Hosted services make a nearly full database read-only. Such a host is still read, but only if nothing
 * suggests that it is a standby or a former primary, which would revive what was revoked.
 */
#include "primary.h"

#include "../../plugins/lib/host-list/host_list.h"

#define COMPARE_USEC 1000000           /* between comparisons, while the host refuses writes */

/* One call of primary_connect. */
struct choice {
	struct primary *primary;
	struct mk_backend_conn *conn;
	struct mk_generation known;    /* when it began                         */
	struct places places;
	const struct place *best, *open;       /* NULL: none                    */
	struct host_state state;       /* of best                               */
	bool has_answered[PLACES_MAX], has_writable;
	const struct place *readable;  /* refuses writes, but was the last to take them */
	int64_t readable_number, highest_read_only;    /* generations           */
	int error;
	char reason[256];
};

int primary_check_setting(const struct mk_conf_view *v, const char *hosts, struct mk_diag *d)
{
	char host[257];
	unsigned n = 0;

	for (; host_list_next(&hosts, host, sizeof host); n++)
		if (strlen(host) > 255 || (*host != '/' && strpbrk(host, HOST_LIST_SPACE) != NULL)) {
			mk_conf_refuse(v, d, "host", "must have commas between its hosts, and at most 255 "
				"bytes in each");
			return -MK_EINVAL;
		}
	if (n > 0 && n <= PLACES_MAX)
		return 0;
	mk_conf_refuse(v, d, "host", "must name 1 to %d hosts", PLACES_MAX);
	return -MK_EINVAL;
}

void primary_init(struct primary *p)
{
	pthread_mutex_init(&p->lock, NULL);
	mk_generation_load(p->conf, p->database, &p->known);
	p->number = p->known.number;
}

void primary_fini(struct primary *p) { pthread_mutex_destroy(&p->lock); }

/* out is zeroed. */
static void find_places(const struct primary *p, const char *hosts, struct places *out)
{
	while (out->n < PLACES_MAX && host_list_next(&hosts, out->v[out->n].host, sizeof out->v->host)) {
		out->n++;
		if (p->ops->resolve != NULL)
			p->ops->resolve(out);
	}
}

/* ---- comparing the hosts ------------------------------------------------------------------- */

static void disconnect(struct choice *x)
{
	if (x->open != NULL)
		x->primary->ops->close(x->conn);
	x->open = NULL;
}

static bool is_same_host(const struct mk_generation *a, const struct mk_generation *b)
{
	return mk_streq(a->host, b->host) && mk_streq(a->server, b->server);
}

/* Of hosts with one generation, the one that was used last is the best, and then the first. */
static int64_t rank_of(const struct choice *x, const struct place *place, const struct host_state *s)
{
	return 2 * s->stored.number + mk_streq(place->host, x->known.host);
}

/* A generation above the known one that names another host has come by replication. */
static bool was_last_written(const struct choice *x, const struct place *place, const struct host_state *s)
{
	if (x->known.number == 0 || !mk_streq(place->host, x->known.host) ||
	    !mk_streq(s->server, x->known.server))
		return false;
	return s->stored.number == x->known.number ||
		(s->stored.number > x->known.number && is_same_host(&s->stored, &x->known));
}

static void note_failure(struct choice *x, int error, const char *reason)
{
	/* A refusal is reported in preference to other errors, since it needs an operator. */
	if (x->reason[0] == '\0' || (error == -MK_EIO && x->error != error)) {
		x->error = error;
		snprintf(x->reason, sizeof x->reason, "%s", reason);
	}
}

/* True if it answers, as a primary or as a standby. */
static bool try_place(struct choice *x, const struct place *place)
{
	struct host_state s = { 0 };

	disconnect(x);
	int r = x->primary->ops->open(x->conn, place, &s);
	if (r < 0) {
		note_failure(x, r, s.reason);
		return s.is_read_only;
	}
	x->open = place;
	if (s.stored.number < 0 || s.stored.number > INT64_MAX / 4)
		s.stored.number = 0;
	if (s.is_read_only) {
		note_failure(x, -MK_EAGAIN, READ_ONLY_REASON);
		if (s.stored.number > x->highest_read_only)
			x->highest_read_only = s.stored.number;
		if (was_last_written(x, place, &s)) {
			x->readable = place;
			x->readable_number = s.stored.number;
		}
		return true;
	}
	x->has_writable = true;
	if (x->best == NULL || rank_of(x, place, &s) > rank_of(x, x->best, &x->state)) {
		x->best = place;
		x->state = s;
	}
	return true;
}

/* Leaves the connection open at x->best, if there is one. */
static void find_best(struct choice *x, const struct place *current)
{
	const struct place *end = x->places.v + x->places.n, *tried = NULL;

	for (const struct place *at = x->places.v; at < end && tried == NULL; at++)
		if (mk_streq(at->host, current->host) && mk_streq(at->address, current->address))
			x->has_answered[at - x->places.v] = try_place(x, tried = at);
	if (x->best != NULL && x->state.stored.number >= x->known.number)
		return;
	for (const struct place *at = x->places.v; at < end; at++)
		if (at != tried)
			x->has_answered[at - x->places.v] = try_place(x, at);
	if (x->best != NULL && x->best != x->open) {
		const struct place *best = x->best;

		x->best = NULL;
		try_place(x, best);
	}
}

/* ---- using the best one -------------------------------------------------------------------- */

/* True if the settings name another host that had newer data. Otherwise there is nothing to wait for. */
static bool is_superseded(const struct choice *x)
{
	if (x->state.stored.number >= x->known.number || mk_streq(x->best->host, x->known.host))
		return false;
	for (unsigned k = 0; k < x->places.n; k++)
		if (mk_streq(x->places.v[k].host, x->known.host))
			return true;
	return false;
}

/* Returns the connection's generation. A host that can't store it, as with a full disk, is still used. */
static int64_t adopt(struct choice *x)
{
	struct primary *p = x->primary;
	struct mk_generation g = { .number = x->state.stored.number };
	bool is_behind = g.number < x->known.number, is_stored = true;

	memcpy(g.host, x->best->host, sizeof g.host);
	memcpy(g.server, x->state.server, sizeof g.server);
	/* Nodes may use different hosts of one database for good, so the row alone shows no change. */
	if (is_behind || g.number == 0 ||
	    (!is_same_host(&g, &x->known) && !is_same_host(&g, &x->state.stored))) {
		g.number = 1 + (is_behind ? x->known.number : g.number);
		is_stored = x->state.has_table && p->ops->store(x->conn, &g);
	}
	pthread_mutex_lock(&p->lock);
	if (is_behind && p->warned_at != x->known.number) {
		p->warned_at = x->known.number;
		mk_log(p->inst, MK_WARN, "the database has older data than this server has seen; it was "
			"restored, has lost commits, or is a former primary", "host=%s generation=%lld "
			"expected=%lld", g.host, (long long)x->state.stored.number, (long long)p->warned_at);
	}
	if (!is_stored) {
		g.number = x->known.number;
	} else if (g.number > p->known.number || (g.number == p->known.number &&
	           (p->current.host[0] == '\0' || !is_same_host(&g, &p->known)))) {
		if (p->known.number != 0 && !mk_streq(g.host, p->known.host))
			mk_log(p->inst, MK_NOTICE, "another database host is used from now on",
				"host=%s before=%s", g.host, p->known.host);
		p->known = g;
		p->number = g.number;
		mk_generation_save(p->conf, p->database, &g);
	}
	if (g.number == p->known.number)
		p->current = *x->best;
	pthread_mutex_unlock(&p->lock);
	return g.number;
}

static int64_t use_best(struct choice *x)
{
	struct primary *p = x->primary;
	enum mk_outdated answer = MK_OUTDATED_ACCEPTED;

	if (is_superseded(x)) {
		pthread_mutex_lock(&p->lock);
		/* Another thread may just have used up the operator's acceptance. */
		if (!mk_streq(p->known.host, x->best->host))
			answer = mk_generation_outdated(p->conf, p->database, x->best->host);
		pthread_mutex_unlock(&p->lock);
	}
	if (answer != MK_OUTDATED_REFUSED)
		return answer == MK_OUTDATED_ACCEPTED && !p->is_dry_run ? adopt(x) : x->known.number;
	snprintf(x->reason, sizeof x->reason, "%.64s has outdated data; bring back %.64s, or give up the "
		"newer data with 'meerkatctl storage accept-host'", x->best->host, x->known.host);
	return -MK_EAGAIN;
}

/* ---- reading from a host that refuses writes ----------------------------------------------- */

/* A host that does not answer may take writes from others. One address of a name is enough. */
static const char *silent_host(const struct choice *x)
{
	for (unsigned k = 0; k < x->places.n;) {
		const char *host = x->places.v[k].host;
		bool answers = false;

		for (; k < x->places.n && mk_streq(x->places.v[k].host, host); k++)
			answers |= x->has_answered[k];
		if (!answers)
			return host;
	}
	return NULL;
}

/* After find_best has found no host. Returns the known generation, or an error. */
static int64_t use_readable(struct choice *x)
{
	const struct place *place = x->readable;
	const char *silent = silent_host(x), *why;

	if (place != NULL && silent != NULL && x->error == -MK_EAGAIN)
		snprintf(x->reason, sizeof x->reason, "%.64s is read-only, and %.64s, which may have "
			"replaced it, does not answer", place->host, silent);
	if (place == NULL || silent != NULL)
		return x->error;
	if (place != x->open) {
		x->readable = NULL;
		try_place(x, place);
	}
	if (x->readable == NULL || x->has_writable || x->readable_number < x->highest_read_only)
		return x->error;
	if ((why = x->primary->ops->why_standby(x->conn)) == NULL)
		return x->known.number;
	snprintf(x->reason, sizeof x->reason, READ_ONLY_REASON ", %s", why);
	return -MK_EAGAIN;
}

void primary_note_read_only(struct primary *p) { p->epoch++; }

/* While the host refuses writes, one connection at a time is opened again, which compares all hosts. */
bool primary_is_due(struct primary *p, const struct primary_link *link)
{
	if (link->generation < p->number || link->epoch != p->epoch)
		return true;
	if (!link->is_read_only)
		return false;
	mk_usec now = mk_now_usec(), due = p->compare_at;
	return now >= due && atomic_compare_exchange_strong(&p->compare_at, &due, now + COMPARE_USEC);
}

/* ---- connecting ---------------------------------------------------------------------------- */

int primary_connect(struct primary *p, struct mk_backend_conn *c, struct primary_link *out,
	char reason_out[256])
{
	struct choice *x = mk_alloc(sizeof *x);

	x->primary = p;
	x->conn = c;
	x->error = -MK_EAGAIN;
	find_places(p, p->hosts, &x->places);
	pthread_mutex_lock(&p->lock);
	struct place current = p->current;
	x->known = p->known;
	pthread_mutex_unlock(&p->lock);
	find_best(x, &current);
	const bool is_writable = x->best != NULL;
	int64_t r = is_writable ? use_best(x) : use_readable(x);
	if (r < 0) {
		disconnect(x);
		memcpy(reason_out, x->reason, sizeof x->reason);
	}
	*out = (struct primary_link){ .generation = r, .is_read_only = r >= 0 && !is_writable };
	pthread_mutex_lock(&p->lock);
	if (r < 0 || !is_writable)
		p->current.host[0] = '\0';
	p->compare_at = mk_now_usec() + COMPARE_USEC;
	p->epoch += atomic_exchange(&p->is_read_only, out->is_read_only) != out->is_read_only;
	out->epoch = p->epoch;
	pthread_mutex_unlock(&p->lock);
	mk_free(x);
	return r < 0 ? (int)r : 0;
}

/*
 * The current host is read last, since the hosts may share their data, and the number may just be rising.
 * If it fails, this is an ordinary failover, which primary_connect follows.
 */
enum mk_host_comparison primary_compare(struct primary *p, struct mk_backend_conn *c)
{
	struct choice *x = mk_alloc(sizeof *x);
	enum mk_host_comparison result = MK_HOST_CURRENT;

	x->primary = p;
	x->conn = c;
	pthread_mutex_lock(&p->lock);
	struct place current = p->current;
	pthread_mutex_unlock(&p->lock);
	if (current.host[0] != '\0')
		find_places(p, p->hosts, &x->places);
	else
		result = MK_HOST_UNSURE;
	for (unsigned k = 0; k < x->places.n;) {
		const char *host = x->places.v[k].host;
		bool answers = false;

		/* One address of a name is enough. */
		for (; k < x->places.n && mk_streq(x->places.v[k].host, host); k++)
			answers |= mk_streq(host, current.host) || try_place(x, &x->places.v[k]);
		if (!answers)
			result = MK_HOST_UNSURE;
	}
	int64_t highest = x->state.stored.number;
	if (highest > p->number) {
		x->best = NULL;
		try_place(x, &current);
		if (x->best == NULL)
			result = MK_HOST_UNSURE;
		else if (x->state.stored.number < highest)
			result = MK_HOST_BEHIND;
	}
	disconnect(x);
	mk_free(x);
	return result;
}

/* ---- meerkatctl check ---------------------------------------------------------------------- */

/* One address of a name is enough, since a server may listen only for IPv4. */
static void audit_one(struct primary *p, struct mk_backend_conn *c, struct audit *a, const char *host)
{
	struct places *places = mk_alloc(sizeof *places);
	struct host_state s = { 0 };
	int64_t expected = p->number;
	bool answers = false;

	find_places(p, host, places);
	for (unsigned k = 0; k < places->n; k++) {
		s = (struct host_state){ 0 };
		bool is_open = p->ops->open(c, &places->v[k], &s) == 0;

		answers |= is_open || s.is_read_only;
		if (!is_open)
			continue;
		p->ops->close(c);
		if (!s.is_read_only && s.stored.number < expected)
			audit_warn(a, "make it a standby of the current primary; if that is lost for good, "
				"run 'meerkatctl storage accept-host'",
				"its host %s takes writes, but has outdated data", host);
	}
	if (!answers)
		audit_host_failed(a, host, s.reason);
	mk_free(places);
}

void primary_audit(struct primary *p, struct mk_backend_conn *c, struct audit *a)
{
	char host[256];

	for (const char *list = p->hosts; audit_next_host(a, &list, host, sizeof host);)
		audit_one(p, c, a, host);
}

void primary_health(const struct primary *p, struct audit *a)
{
	if (p->is_read_only)
		audit_writes_refused(a, READ_ONLY_REASON);
}
