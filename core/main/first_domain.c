/*
 * main/first_domain.c - see first_domain.h
 *
 * A stored value is the domain, followed by HAD_OTHERS once the host type has had further ones.
 */
#include "main/first_domain.h"

#include <jansson.h>
#include <meerkat/first_domain.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log.h"
#include "domain/domain.h"
#include "main/inside.h"
#include "main/last_run.h"
#include "main/requirements.h"
#include "store/former_values.h"
#include "store/store.h"
#include "base/ban.h"

#define LINE "first-domain " /* then the value, a space and the host type */
#define HAD_OTHERS ",others"
#define ANSWER_SECONDS 5

struct entry {
	struct entry *next;
	const char *type, *value;
};
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* the main thread reads without it */
static struct entry *entries;
static struct mk_arena *arena;

static struct entry *find(const char *type)
{
	struct entry *e = entries;

	while (e != NULL && !mk_streq(e->type, type))
		e = e->next;
	return e;
}

static struct mk_str domain_of(const struct entry *e)
{
	return (struct mk_str){ e->value, strcspn(e->value, ",") };
}

/* Returns whether that is a change. */
static bool set(const char *type, const char *value)
{
	struct entry *e = find(type);

	if (e != NULL && mk_streq(e->value, value))
		return false;
	pthread_mutex_lock(&lock);
	if (arena == NULL)
		arena = mk_arena_new();
	if (e == NULL) {
		e = mk_arena_alloc(arena, sizeof *e);
		*e = (struct entry){ .next = entries, .type = mk_arena_strdup(arena, type) };
		entries = e;
	}
	e->value = mk_arena_strdup(arena, value);
	pthread_mutex_unlock(&lock);
	return true;
}

bool mk_is_first_domain(const struct mk_inst *i, struct mk_str domain)
{
	const struct mk_domain *d = mk_domain_find_any(domain.p, domain.n);

	pthread_mutex_lock(&lock);
	const struct entry *e = find(mk_inst_type(i));
	const bool is_first = d != NULL && e != NULL && mk_str_eqz(domain_of(e), mk_domain_name_today(d));
	pthread_mutex_unlock(&lock);
	return is_first;
}

/* ---- the two copies ---- */

void mk_first_domains_write(struct mk_buf *text)
{
	for (const struct entry *e = entries; e != NULL; e = e->next)
		mk_buf_printf(text, LINE "%s %s\n", e->value, e->type);
}

static void read_last_run(const struct mk_config *c, struct mk_arena *a)
{
	const char *at = mk_last_run_text(c, a);

	while (at != NULL && (at = strstr(at, "\n" LINE)) != NULL) {
		at += strlen("\n" LINE);
		char *type = mk_arena_strndup(a, at, strcspn(at, "\n"));
		const char *value = strsep(&type, " ");

		if (type != NULL)
			set(type, value);
	}
}

/* Stores e, or with NULL takes over what is stored. Returns whether storage has answered. */
static bool sync_with_storage(const struct entry *e)
{
	struct mk_store *st = mk_store_new();
	struct mk_former *stored = NULL;
	struct mk_map own = { 0 };

	if (e != NULL)
		mk_former_own(st, &own, e->type, e->value, NULL);
	const int r = mk_former_sync(st, MK_FORMER_FIRST_DOMAIN, &own, &stored);
	for (const struct mk_former *f = stored; e == NULL && f != NULL; f = f->next)
		if (f->since_ms == 0)
			set(f->subject, f->value);
	mk_map_fini(&own);
	mk_store_job_end(st);
	mk_store_free(&st);
	return r == 0;
}

/* ---- the domains of a host type ---- */

struct domains {
	const struct mk_config *config;
	const char *type;
	const char *example; /* the file's first one, or else an added one */
	size_t in_file, added;
};

static bool count_if_added(struct mk_domain *d, void *domains)
{
	struct domains *n = domains;

	if (d->stored_type != NULL && mk_streq(d->stored_type->name, n->type) &&
		mk_config_domain(n->config, mk_domain_name_today(d)) == NULL) {
		n->added++;
		if (n->example == NULL)
			n->example = mk_domain_name_today(d);
	}
	return true;
}

static struct domains count_domains(const struct mk_config *c, const char *type)
{
	struct domains n = { .config = c, .type = type };

	for (size_t k = 0; k < c->domain_count; k++)
		if (mk_streq(c->domains[k].type, type) && n.in_file++ == 0)
			n.example = c->domains[k].name;
	mk_domain_each(count_if_added, &n);
	return n;
}

/* The answer to `domain list`, or NULL if no server gives one. */
static json_t *ask_running_server(const char *path, const char *type)
{
	const struct timeval limit = { .tv_sec = ANSWER_SECONDS };
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	json_t *answer = NULL;

	if (path == NULL || strlen(path) >= sizeof address.sun_path)
		return NULL;
	memcpy(address.sun_path, path, strlen(path));
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return NULL;
	json_t *request = json_pack("{s:s, s:{s:s}}", "command", "domain list", "args", "type", type);
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
		setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0 &&
		connect(fd, (const struct sockaddr *)&address, sizeof address) == 0 &&
		json_dumpfd(request, fd, JSON_COMPACT) == 0 && send(fd, "\n", 1, MSG_NOSIGNAL) == 1)
		answer = json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL);
	json_decref(request);
	close(fd);
	return answer;
}

static void count_running(struct domains *n)
{
	json_t *answer = ask_running_server(n->config->control_socket, n->type);
	const json_t *rows = json_object_get(answer, "rows");

	for (size_t k = 0; k < json_array_size(rows); k++) {
		const json_t *row = json_array_get(rows, k);
		const char *name = json_string_value(json_object_get(row, "domain"));

		n->added += name != NULL && json_is_false(json_object_get(row, "static")) &&
			mk_config_domain(n->config, name) == NULL;
	}
	json_decref(answer);
}

/* ---- checking and adopting a configuration ---- */

struct run {
	const struct mk_config *config;
	enum mk_first_domain_step step;
	struct mk_diag *diag;
	struct mk_arena *arena;
	int result;
};

static void check_need(void *run, const struct mk_first_domain_need *need)
{
	struct run *x = run;

	if (x->step != MK_FIRST_DOMAIN_CHECK && find(need->type) == NULL)
		sync_with_storage(NULL);
	if (find(need->type) != NULL)
		return;
	struct domains n = count_domains(x->config, need->type);
	if (x->step == MK_FIRST_DOMAIN_CHECK && n.in_file <= 1)
		count_running(&n);
	if (n.in_file + n.added == 1)
		return;
	char *where = mk_plugin_where(need->type, need->plugin);
	const char *advice = mk_arena_printf(x->arena, "write '%s: [ %s ]' with the domains %s", need->key,
		n.example != NULL ? n.example : "example.org", need->purpose);
	if (x->step == MK_FIRST_DOMAIN_START && n.in_file == 1) {
		mk_log(NULL, MK_WARN, "a setting leaves out the domains that were added at run time",
			"place=%s advice=%s", where, advice);
	} else {
		mk_diag_setting(x->diag, need->node, where, need->key,
			"is required, because the host type has %s: %s",
			n.in_file + n.added == 0 ? "no domain yet" : "several domains", advice);
		x->result = -MK_EINVAL;
	}
	mk_free(where);
}

int mk_first_domains_check(const struct mk_config *c, enum mk_first_domain_step step, struct mk_diag *d)
{
	struct run x = { c, step, d, mk_arena_new(), 0 };

	if (!mk_app.serves)
		read_last_run(c, x.arena);
	mk_requirements_each_first_domain(c, check_need, &x);
	mk_arena_free(&x.arena);
	return x.result;
}

static void adopt_need(void *run, const struct mk_first_domain_need *need)
{
	const struct run *x = run;
	const struct domains n = count_domains(x->config, need->type);
	const struct entry *e = find(need->type);
	const bool had_others = n.in_file + n.added > 1 || (e != NULL && strchr(e->value, ',') != NULL);
	const bool is_new = e == NULL || (!had_others && n.in_file == 1);
	const struct mk_str domain = is_new ? mk_strz(n.example) : domain_of(e);
	const char *value = mk_arena_printf(x->arena, "%.*s%s", (int)domain.n, domain.p,
		had_others ? HAD_OTHERS : "");

	/* A start repeats the write, which may have failed. */
	if ((set(need->type, value) || !mk_app.serves) && !sync_with_storage(find(need->type)))
		mk_log(NULL, MK_WARN, "the first domain of a host type can't be stored until the next start",
			"type=%s", need->type);
}

void mk_first_domains_adopt(const struct mk_config *c)
{
	struct run x = { .config = c, .arena = mk_arena_new() };

	mk_requirements_each_first_domain(c, adopt_need, &x);
	mk_arena_free(&x.arena);
}
