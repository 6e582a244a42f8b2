/*
 * scenario/run.c - the mode `scenario`: loads the file, and connects its parts to the loop
 */
#include "run.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The build sets this to where the scenarios are installed. */
#ifndef SCENARIO_DIR
#define SCENARIO_DIR "test/bench/scenarios"
#endif

#define FILE_MAX 65536
#define TIMERS_PER_ITERATION 256        /* then sockets are read */

uint64_t run_random(struct run *r)
{
	return scramble(r->random += 0x9e3779b97f4a7c15);
}

uint64_t run_timeout(const struct run *r)
{
	return (uint64_t)(r->bench->o.timeout * 1e9);
}

/* ---- loading ---- */

/* A name without '/' and '.' is that of an installed scenario. */
static bool read_file(const char *name, char *path, size_t cap, struct buf *out)
{
	const char *problem = NULL;
	FILE *f;

	if (strpbrk(name, "/."))
		snprintf(path, cap, "%s", name);
	else
		snprintf(path, cap, SCENARIO_DIR "/%s.yml", name);
	f = fopen(path, "re");
	if (!f) {
		fprintf(stderr, "meerkat-bench: %s: %s; give the path of a scenario, or the name of one in "
		        SCENARIO_DIR "\n", path, strerror(errno));
		return false;
	}
	buf_reserve(out, FILE_MAX + 1);
	out->len = fread(out->data, 1, FILE_MAX + 1, f);
	if (ferror(f))
		problem = strerror(errno);
	else if (out->len > FILE_MAX)
		problem = "a scenario may have at most 64 KiB";
	fclose(f);
	if (problem)
		fprintf(stderr, "meerkat-bench: %s: %s\n", path, problem);
	return !problem;
}

/* The file gives defaults for options that the command line lacks. */
static void apply_plan(const struct plan *plan, struct options *o)
{
	if (!o->starttls && !o->direct_tls) {
		o->starttls = plan->tls == TLS_STARTTLS && !o->websocket && !o->bosh;
		o->direct_tls = plan->tls == TLS_DIRECT;
	}
	if (!options_given(o, "mech"))
		o->mech = plan_mechanisms[plan->mechanism];
	if (!options_given(o, "domain") && plan->domain[0])
		o->domain = plan->domain;
	if (!o->resource && plan->resource[0])
		o->resource = plan->resource;
	o->users = plan->users;
	o->presence = false;
}

static int configure(struct bench *b)
{
	static struct run run;
	struct run *r = &run;
	struct options *o = &b->o;
	struct buf *text = &r->definition;
	char path[4096];

	b->state = r;
	r->bench = b;
	if (!read_file(o->scenario, path, sizeof(path), text))
		return -1;
	if (!plan_parse(&r->plan, path, text->data, text->len, o->set, o->n_set)) {
		fprintf(stderr, "meerkat-bench: %s\n", r->plan.error);
		return -1;
	}
	text->data[text->len] = '\0';
	for (size_t i = 0; i < o->n_set; i++) {
		buf_reserve(text, text->len + strlen(o->set[i]) + 16);
		text->len += (size_t)snprintf(text->data + text->len, text->cap - text->len, "\n# --set %s",
		                              o->set[i]);
	}
	apply_plan(&r->plan, o);
	if (!population_create(r))
		return -1;
	o->slots = r->n_users;
	return 0;
}

/* ---- the mode ---- */

static void start(struct bench *b)
{
	struct run *r = b->state;
	const struct options *o = &b->o;
	const char *slash = strrchr(o->scenario, '/');

	r->random = scramble(o->part + ((uint64_t)o->first_user << 32));
	gnutls_rnd(GNUTLS_RND_NONCE, &r->ledger.key, sizeof(r->ledger.key));
	for (uint32_t i = 0; i < r->n_users; i++)
		user_init(&r->users[i]);
	r->stats_config = (struct stats_config){
		.scenario = slash ? slash + 1 : o->scenario, .definition = r->definition.data,
		.part = o->part, .parts = o->parts,
		.limits = r->plan.limits, .n_limits = o->setup_only ? 0 : r->plan.n_limits,
		.server_pids = o->server_pid, .n_server_pids = o->n_server_pid,
		.series_path = o->series, .html_path = o->html, .as_json = o->json, .is_quiet = o->quiet,
	};
	if (!o->skip_setup)
		commands_run(r);
	b->begun = b->now = bench_clock();
	r->stats = stats_open(&r->stats_config, b->now);
	if (!r->stats)
		exit(STATS_ERROR);
	metrics_declare(r);
	if (o->skip_setup)
		phases_start(r);
	else
		setup_start(r);
}

static uint64_t tick(struct bench *b)
{
	struct run *r = b->state;
	uint64_t next_timer = timers_run(&r->timers, b->now, TIMERS_PER_ITERATION), next_line;

	stats_set(r->metrics[0][METRIC_ONLINE], r->n_online);
	next_line = stats_tick(r->stats, b->now);
	return next_timer < next_line ? next_timer : next_line;
}

static struct user *user_of(struct bench *b, const struct conn *c)
{
	return &((struct run *)b->state)->users[c - b->conns];
}

static void ready(struct bench *b, struct conn *c)
{
	user_ready(user_of(b, c));
}

static void stanza(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct user *u = user_of(b, c);

	u->last_input = u->run->last_input = b->now;
	if (s[1] == 'm')
		message_received(u, (struct span){ s, len });
	else if (s[1] == 'p')
		presence_received(u, (struct span){ s, len });
	else
		iq_received(u, (struct span){ s, len });
}

static void acked(struct bench *b, struct conn *c)
{
	outbox_acked(user_of(b, c));
}

static void closed(struct bench *b, struct conn *c, bool was_ready, bool is_error)
{
	user_closed(user_of(b, c), was_ready, is_error);
}

/* SIGUSR1 ends the phase. The others end the run: first after a drain, the second time at once. */
static void interrupt(struct bench *b, int signal_number)
{
	struct run *r = b->state;

	if (r->state != RUN_SETUP)
		phases_cut_short(r);
	if (signal_number == SIGUSR1)
		return;
	b->is_done = r->is_aborted || r->state == RUN_SETUP;
	r->is_aborted = true;
}

static int finish(struct bench *b)
{
	struct run *r = b->state;
	int status;

	if (b->n_logins == 0 && !r->is_aborted) {
		fputs("meerkat-bench: nobody could log in\n", stderr);
		r->is_aborted = true;
	}
	ledger_close(r);
	setup_free(r);
	for (uint32_t i = 0; i < r->n_users; i++) {
		outbox_clear(&r->users[i]);
		if (b->conns[i].state != CONN_READY)
			continue;
		/* Otherwise the server would keep what we have not acknowledged for the next run. */
		conn_acknowledge(b, &b->conns[i]);
		conn_close(b, &b->conns[i]);
		conn_flush(b, &b->conns[i]);
	}
	status = stats_close(r->stats, bench_clock(), r->is_aborted);
	plan_free(&r->plan);
	return status;
}

const struct mode scenario_mode = {
	.name = "scenario", .configure = configure, .start = start, .tick = tick, .ready = ready,
	.stanza = stanza, .acked = acked, .closed = closed, .interrupt = interrupt, .finish = finish,
};
