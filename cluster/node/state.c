/*
 * node/state.c - see state.h
 *
 * The file is text: a line "epoch NUMBER", then a line "node ADDRESS" for each other node.
 */
#include <errno.h>
#include <fcntl.h>
#include <meerkat/conf.h>
#include <stdlib.h>
#include <unistd.h>
#include "base/file.h"
#include "cluster/node/state.h"
#include "base/ban.h"

#define BYTES_MAX 65536

static struct mk_str next_line(const char **at)
{
	struct mk_str line = { *at, strcspn(*at, "\n") };

	*at += line.n + ((*at)[line.n] == '\n');
	return line;
}

static bool begins(struct mk_str line, const char *word, struct mk_str *rest_out)
{
	size_t n = strlen(word);

	if (line.n <= n || memcmp(line.p, word, n) != 0)
		return false;
	*rest_out = (struct mk_str){ line.p + n, line.n - n };
	return true;
}

int mk_node_state_read(const char *path, struct mk_node_state *out, struct mk_diag *d)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC), r = 0;
	struct mk_node_state k = { 0 };
	struct mk_str rest;
	char *text;
	size_t n;

	if (fd < 0 && errno == ENOENT) {
		*out = k;
		return 0;
	}
	text = fd >= 0 ? mk_file_bytes(fd, BYTES_MAX, &n) : NULL;
	if (text == NULL) {
		mk_diag_add(d, "%s: %s", path, mk_file_error(errno));
		r = -MK_EIO;
	}
	for (const char *at = text; r == 0 && *at != '\0'; ) {
		struct mk_str line = next_line(&at);
		int64_t epoch;

		if (begins(line, "epoch ", &rest) && mk_parse_int(rest, 1, INT64_MAX, &epoch) == 0)
			k.epoch = (uint64_t)epoch;
		else if (begins(line, "node ", &rest) && rest.n <= MK_NODE_ADDRESS_MAX && k.n < MK_NODES_MAX)
			k.address[k.n++] = mk_strndup(rest.p, rest.n);
		else
			r = -MK_EINVAL;
	}
	if (r == -MK_EINVAL || (r == 0 && k.epoch == 0)) {
		mk_diag_add(d, "%s is damaged; remove it, and the others will tell this node what it needs",
			path);
		r = -MK_EINVAL;
	}
	free(text);
	if (fd >= 0)
		close(fd);
	if (r < 0)
		mk_node_state_free(&k);
	else
		*out = k;
	return r;
}

void mk_node_state_free(struct mk_node_state *k)
{
	for (size_t i = 0; i < k->n; i++)
		mk_free(k->address[i]);
	*k = (struct mk_node_state){ 0 };
}

void mk_node_state_text(struct mk_buf *b, uint64_t epoch, const char *const *address, size_t n)
{
	mk_buf_printf(b, "epoch %llu\n", (unsigned long long)epoch);
	for (size_t i = 0; i < n; i++)
		mk_buf_printf(b, "node %s\n", address[i]);
}
