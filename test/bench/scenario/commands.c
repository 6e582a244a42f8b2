/*
 * scenario/commands.c - runs the operator's commands that create domains and accounts
 *
 * Names go into the environment, so nothing has to be quoted for the shell. A command that fails is only
 * reported, since its domain or account may exist from an earlier run: the login shows whether it does.
 */
#include "run.h"

#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define COMMANDS_AT_ONCE 4

struct batch {
	const char *option, *command;
	uint32_t started, running, failed;
};

static void wait_for_one(struct batch *b)
{
	int status = 0;

	b->failed += wait(&status) < 0 || status != 0;
	b->running--;
}

/* input becomes the standard input of the command. */
static void spawn(struct batch *b, int input)
{
	char *argv[] = { "sh", "-c", (char *)b->command, NULL };
	posix_spawn_file_actions_t actions;
	pid_t pid;

	if (b->running == COMMANDS_AT_ONCE)
		wait_for_one(b);
	/* Our standard output is for the result. */
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
	b->started++;
	if (posix_spawn(&pid, "/bin/sh", &actions, NULL, argv, environ) == 0)
		b->running++;
	else
		b->failed++;
	posix_spawn_file_actions_destroy(&actions);
}

static void finish(struct batch *b)
{
	while (b->running > 0)
		wait_for_one(b);
	if (b->failed > 0)
		fprintf(stderr, "meerkat-bench: %s failed %u of %u times; going on, as they may exist\n",
		        b->option, b->failed, b->started);
}

static void set_name(const char *variable, const char *format, uint32_t number)
{
	char name[NAME_MAX_BYTES] = "";

	options_name(format, number, name, sizeof(name));
	setenv(variable, name, 1);
}

static void import(struct run *r)
{
	struct batch b = { .option = "--import-command", .command = r->bench->o.import_command };
	int ends[2];
	FILE *out = pipe2(ends, O_CLOEXEC) == 0 ? fdopen(ends[1], "w") : NULL;

	if (!out) {
		perror("meerkat-bench: pipe");
		exit(STATS_ERROR);
	}
	spawn(&b, ends[0]);
	close(ends[0]);
	export_accounts(r, out);
	fclose(out);
	finish(&b);
}

void commands_run(struct run *r)
{
	const struct options *o = &r->bench->o;
	struct batch domains = { .option = "--domain-command", .command = o->domain_command };
	struct batch accounts = { .option = "--account-command", .command = o->account_command };

	for (const struct circle *c = r->circles; domains.command && c < r->circles + r->n_circles; c++) {
		if (!circle_is_first_of_domain(r, c))
			continue;
		setenv("BENCH_DOMAIN", c->domain, 1);
		spawn(&domains, STDIN_FILENO);
	}
	finish(&domains);
	for (const struct user *u = r->users; accounts.command && u < r->users + r->n_users; u++) {
		setenv("BENCH_DOMAIN", u->circle->domain, 1);
		set_name("BENCH_USER", o->user_format, o->first_user + u->index);
		set_name("BENCH_PASSWORD", o->password_format, o->first_user + u->index);
		spawn(&accounts, STDIN_FILENO);
	}
	finish(&accounts);
	if (o->import_command)
		import(r);
}
