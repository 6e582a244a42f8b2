/*
 * ctl/caller.c - a running command and its caller: input, progress and cancellation
 */
#include "ctl/cmd.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/file.h"
#include "ctl/server.h"
#include "plugin/inst.h"
#include "base/ban.h"

int mk_cmd_read_text(struct mk_cmd *c, int fd, const char *name, size_t max, struct mk_buf *out)
{
	size_t n;
	char *text = mk_file_text(fd, max, &n);

	if (text == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "%s: %s", name, mk_file_error(errno));
	mk_buf_add(out, text, n);
	explicit_bzero(text, n);
	free(text);
	return 0;
}

/* A local socket takes a short line whole, or not at all. */
void mk_cmd_progress(struct mk_cmd *c, const char *text)
{
	char line[512];
	json_t *o = json_pack("{s:o}", "progress", mk_text_json(text, strlen(text)));
	size_t n = json_dumpb(o, line, sizeof line, JSON_COMPACT);

	json_decref(o);
	if (c->connection < 0 || n == 0 || n >= sizeof line)
		return;
	line[n] = '\n';
	send(c->connection, line, n + 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void nothing(void *) { }

bool mk_cmd_goes_on(struct mk_cmd *c)
{
	struct pollfd p = { c->connection, POLLRDHUP, 0 };
	mk_usec now = mk_now_usec();

	/* First, because the main thread does not answer while it waits for the plugin. */
	if (c->inst != NULL && atomic_load(&c->inst->state) > MK_INST_RUNNING)
		return false;
	if (now - c->looked < 1000000)
		return true;
	if ((p.fd >= 0 && poll(&p, 1, 0) != 0) || !mk_server->call(nothing, NULL))
		return false;
	c->looked = now;
	return true;
}
