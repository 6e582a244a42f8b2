/*
 * shared-roster - people whom a directory puts into one group are in each other's rosters
 *
 * The first worker has the directory read again and again. What was read last is in memory, so that
 * no login waits for the directory; it stays if the directory is unavailable. Only rosters that are
 * asked for while the server starts wait a moment for the first reading.
 */
#include <pthread.h>
#include <stdio.h>
#include <time.h>

#include <meerkat/check.h>
#include <meerkat/svc/roster.h>

#include "read.h"

#define AGAIN_MS 10000                 /* after a failure                       */

enum { M_DIR, M_READINGS = M_DIR + DIR_M_COUNT };

struct state {
	struct dir *dir;
	pthread_mutex_t lock;
	pthread_cond_t was_read;       /* or has failed                         */
	/* under the lock */
	struct people *people;         /* NULL: never read                      */
	bool is_first;                 /* nobody knows yet                      */
	mk_usec wait_until;            /* then rosters do without               */
};

/* ---- what was read ----------------------------------------------------------------------- */

/* A reference, or NULL. */
static struct people *people_now(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);
	struct timespec until = { s->wait_until / 1000000, s->wait_until % 1000000 * 1000 };
	struct people *p;

	pthread_mutex_lock(&s->lock);
	while (s->is_first && mk_now_usec() < s->wait_until)
		pthread_cond_timedwait(&s->was_read, &s->lock, &until);
	p = s->people != NULL ? people_ref(s->people) : NULL;
	pthread_mutex_unlock(&s->lock);
	return p;
}

/* Two readings, to be compared; old may be NULL. */
struct views { struct people *old, *new; };

static void views_free(void *data)
{
	struct views *v = data;

	people_unref(&v->old);
	people_unref(&v->new);
	mk_free(v);
}

/* In a job. NULL: the directory is unavailable. */
static struct views *read_now(struct mk_inst *i, struct mk_store *st)
{
	struct state *s = mk_inst_data(i);
	struct people *p = read_people(i, s->dir, mk_store_arena(st));
	struct views *v = NULL;
	struct people_line l;

	if (p != NULL) {
		v = mk_alloc(sizeof *v);
		v->new = people_ref(p);
		mk_metric_add(i, M_READINGS, 1);
	}
	for (uint32_t k = 0; p != NULL && people_line(p, k, &l); k++)
		if (l.is_too_large)
			mk_log(i, MK_WARN, "a group is too large for rosters, and is left out",
				"group=%s", l.name);
	pthread_mutex_lock(&s->lock);
	if (p != NULL) {
		v->old = s->people;
		s->people = p;
	}
	s->is_first = false;
	pthread_cond_broadcast(&s->was_read);
	pthread_mutex_unlock(&s->lock);
	return v;
}

/* ---- who is here hears of changes ------------------------------------------------------------ */

static uint64_t view(const struct people *p, struct mk_str user)
{
	return p != NULL ? people_view(p, user) : 0;
}

static void look(struct mk_inst *i, struct mk_session *s, void *data)
{
	const struct views *v = data;
	struct mk_entity *e = mk_session_entity(s);
	struct mk_str user = mk_jid_local(mk_session_jid(s));
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);

	/* One session of each user will do. */
	if (r != NULL && mk_entity_sessions(e) == s && view(v->old, user) != view(v->new, user))
		r->renew(ri, e);
}

/* On a worker. Takes v. */
static void tell(struct mk_inst *i, struct views *v)
{
	mk_sessions_visit(i, look, v, views_free);
}

static void tell_post(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	tell(i, data);
}

/* ---- again and again --------------------------------------------------------------------------- */

static void begin(struct mk_inst *i, void *data);

static void work(struct mk_inst *i, struct mk_store *st, void *data)
{
	*(struct views **)data = read_now(i, st);
}

static void done(struct mk_inst *i, void *data)
{
	const struct conf *c = mk_inst_conf(i);
	struct views *v = *(struct views **)data;
	int64_t wait = v != NULL || c->refresh < AGAIN_MS ? c->refresh : AGAIN_MS;

	mk_free(data);
	if (v != NULL)
		tell(i, v);
	mk_timer_start(i, wait, begin, NULL);
}

static void begin(struct mk_inst *i, void *)
{
	mk_job(i, work, done, mk_alloc(sizeof(struct views *)));
}

static int worker_start(struct mk_inst *i)
{
	if (mk_worker_here() == 0)
		begin(i, NULL);
	return 0;
}

/* ---- rosters -------------------------------------------------------------------------------------- */

static bool wants(struct mk_inst *)
{
	return true;
}

static int contacts(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, void (*fn)(const struct mk_roster_item *item, void *arg), void *arg)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str only = contact != NULL ? mk_jid_local(contact) : MK_STR_NONE;
	struct mk_str domain = mk_jid_domain(user);
	struct people_contact *v = NULL;
	struct people *p;
	uint32_t n;

	if (contact != NULL && (only.n == 0 || !mk_str_eq(mk_jid_domain(contact), domain)))
		return 0;
	if ((p = people_now(i)) == NULL)
		return 0;
	n = people_contacts(p, a, mk_jid_local(user), contact != NULL ? &only : NULL, &v);
	for (uint32_t k = 0; k < n; k++) {
		const struct mk_roster_item item = { .flags = MK_ROSTER_TO | MK_ROSTER_FROM,
			.contact = mk_arena_printf(a, "%s@%.*s", v[k].local, (int)domain.n, domain.p),
			.name = v[k].name, .groups = v[k].groups, .groups_n = v[k].groups_n };
		fn(&item, arg);
	}
	people_unref(&p);
	return 0;
}

static bool is_incomplete(struct mk_inst *i)
{
	struct people *p = people_now(i);
	const bool is_unread = p == NULL;

	people_unref(&p);
	return is_unread;
}

/* ---- for operators ---------------------------------------------------------------------------------- */

static int run_groups(struct mk_inst *i, struct mk_cmd *c, struct mk_store *)
{
	struct people *p = people_now(i);
	struct people_line l;

	if (p == NULL)
		return mk_cmd_fail(c, -MK_EAGAIN, "the directory has not answered yet");
	for (uint32_t k = 0; people_line(p, k, &l); k++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "group", l.name);
		mk_cmd_int(c, "members", l.members);
		mk_cmd_int(c, "unknown", l.unknown);
		mk_cmd_bool(c, "too_large", l.is_too_large);
	}
	people_unref(&p);
	return 0;
}

static int run_read(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct views *v = read_now(i, st);

	if (v == NULL)
		return mk_cmd_fail(c, -MK_EAGAIN, "the directory does not answer; the log tells more");
	mk_entity_post(i, mk_cmd_arg_jid(c, "domain"), tell_post, v, views_free);
	return 0;
}

static const struct mk_arg args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "a domain of the host type that has the plugin" }, { 0 }
};
static const struct mk_command command_groups = { .size = sizeof command_groups,
	.name = "shared-roster groups", .rest = "GET /domains/{domain}/shared-groups",
	.who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists the directory's groups, with how many members they have, and how many of these have no "
		"entry among the people.",
	.args = args, .run = run_groups, .result = "[group, members:int, unknown:int, too_large:bool]" };
static const struct mk_command command_read = { .size = sizeof command_read,
	.name = "shared-roster read", .rest = "POST /domains/{domain}/shared-groups/read",
	.who = MK_CMD_FOR_DOMAIN, .place = MK_CMD_ALL,
	.doc = "Reads the directory again, now.", .args = args, .run = run_read };
static const struct mk_command *const commands[] = { &command_groups, &command_read, NULL };

/* ---- the plugin --------------------------------------------------------------------------------------- */

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	dir_free(&s->dir);
	people_unref(&s->people);
	pthread_cond_destroy(&s->was_read);
	pthread_mutex_destroy(&s->lock);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	static const struct mk_roster_more_svc svc = { .size = sizeof svc, .wants = wants,
		.contacts = contacts, .is_incomplete = is_incomplete };
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_alloc(sizeof *s);
	pthread_condattr_t monotonic;
	int r;

	s->dir = dir_new(i, M_DIR);
	s->is_first = true;
	s->wait_until = mk_now_usec() + 1000 * c->timeout;
	pthread_mutex_init(&s->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&s->was_read, &monotonic);
	pthread_condattr_destroy(&monotonic);
	mk_inst_set_data(i, s);
	r = mk_job_threads(i, 1);
	if (r >= 0)
		r = mk_service_offer(i, "roster-more", 1, &svc);
	if (r < 0)
		stop(i);
	return r;
}

static const struct mk_metric m_searches = { sizeof m_searches, MK_COUNTER, "searches_total", "Searches." };
static const struct mk_metric m_binds = { sizeof m_binds, MK_COUNTER, "binds_total",
	"Logins at the directory." };
static const struct mk_metric m_failures = { sizeof m_failures, MK_COUNTER, "failures_total",
	"Requests that a server did not answer." };
static const struct mk_metric m_readings = { sizeof m_readings, MK_COUNTER, "readings_total",
	"Times that all people and groups were read." };
static const struct mk_metric *const metrics[] = { [M_DIR + DIR_M_SEARCHES] = &m_searches,
	[M_DIR + DIR_M_BINDS] = &m_binds, [M_DIR + DIR_M_FAILURES] = &m_failures,
	[M_READINGS] = &m_readings, NULL };
static const char *const needs[] = { "svc:roster/1", NULL };

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	const struct state *s = mk_inst_data(i);

	read_health(i, c, s->dir);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct conf *c = conf;

	dir_connections(all, c->servers, c->starttls);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = connections };

MK_PLUGIN(shared_roster, "shared-roster", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Contacts from the groups of a directory (LDAP).",
	.needs = needs, .conf = &read_schema, .metrics = metrics, .commands = commands, .check = read_check,
	.start = start, .worker_start = worker_start, .stop = stop,
	.checks = &checks)
