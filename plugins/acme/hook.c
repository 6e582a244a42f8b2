/*
 * acme/hook.c - runs the operator's program for DNS-01
 */
#include "acme.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/async.h>
#include <meerkat/io.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../lib/spawn/process.h"

#define TIMEOUT_MINUTES 10

const char *hook_run(struct mk_inst *i, struct mk_arena *a, const char *const *argv)
{
	mk_usec limit = mk_now_usec() + TIMEOUT_MINUTES * INT64_C(60000000);
	int input = open("/dev/null", O_RDONLY | O_CLOEXEC), status = -1;
	char text[SPAWN_TEXT_MAX];
	pid_t pid = mk_spawn(argv, input, STDERR_FILENO, true);
	int error = pid < 0 ? errno : 0;

	if (input >= 0)
		close(input);
	if (error != 0)
		return mk_arena_printf(a, "dns_hook %s can't be run: %s", argv[0], strerror(error));
	while (waitpid(pid, &status, WNOHANG) == 0) {
		mk_usec deadline = mk_inst_deadline(i);

		if (mk_now_usec() > (deadline != 0 ? deadline : limit)) {
			kill(-pid, SIGKILL);
			waitpid(pid, NULL, 0);
			return "dns_hook took too long, and was killed";
		}
		poll(NULL, 0, 20);
	}
	return status == 0 ? NULL : mk_arena_printf(a, "dns_hook %s", spawn_describe(status, text));
}
