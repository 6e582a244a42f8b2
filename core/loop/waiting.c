/*
 * loop/waiting.c - keeps the causes for which the server waits, and has their texts and their metric
 */
#include "loop/waiting.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/metric.h"
#include "base/redact.h"
#include "loop/pause.h"
#include "base/ban.h"

#define DETAIL_MAX 600

static const struct { const char *label, *summary, *advice; } texts[MK_WAITING_NONE] = {
	[MK_WAITING_STORAGE] = { "storage", "waiting for storage",
		"start or repair the database, and the server goes on by itself; if storage.backends is "
		"wrong, correct it and restart the service" },
	[MK_WAITING_JOIN] = { "join",
		"this server has no section 'cluster', and refuses to serve the database of a running "
		"cluster",
		"make it a node with 'meerkatctl cluster join' and restart it, or give it another database; "
		"'meerkatd --force' serves anyway" },
	[MK_WAITING_LEASE] = { "lease", MK_PAUSED,
		"restore the network and the database; if the other nodes are off, run 'meerkatctl cluster "
		"takeover'" },
	[MK_WAITING_START] = { "start", "the server is starting", "wait, and see its log" },
	[MK_WAITING_DISK] = { "disk", "this node can't sync its journal, so other nodes take its users",
		"repair the disk of the data folder; the node then takes clients again by itself" },
	[MK_WAITING_DRAINED] = { "drained", "accounts and rooms go to other nodes",
		"stop the node, or restart it to put it back into service" },
	[MK_WAITING_CERTIFICATE] = { "certificate", "waiting for a certificate from another node",
		"start a node that has one, or give this one a certificate" },
	[MK_WAITING_ISOLATED] = { "isolated", MK_LOGINS_REFUSED,
		"restore the database, or the nodes that 'meerkatctl cluster status' shows as missing" },
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char details[MK_WAITING_NONE][DETAIL_MAX + 1];  /* under lock */
static _Atomic bool is_set[MK_WAITING_NONE];
static int changed_fd = -1;

/* A database's error may be in any encoding, but JSON and systemd take only UTF-8. */
static void make_line(const char *detail, char line[DETAIL_MAX + 1])
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%.*s", (int)strcspn(detail, "\n"), detail);
	mk_redact_urls(&b, MK_KEEP_PATHS);
	snprintf(line, DETAIL_MAX + 1, "%s", mk_buf_z(&b));
	mk_buf_free(&b);
	if (!mk_utf8_valid(line, strlen(line)))
		for (char *p = line; *p != '\0'; p++)
			if ((unsigned char)*p >= 0x80)
				*p = '?';
}

void mk_waiting_set(enum mk_waiting cause, const char *detail)
{
	if (detail == NULL && !is_set[cause])
		return;

	char line[DETAIL_MAX + 1] = "";
	bool has_changed;

	if (detail != NULL)
		make_line(detail, line);
	pthread_mutex_lock(&lock);
	has_changed = is_set[cause] != (detail != NULL) || !mk_streq(details[cause], line);
	memcpy(details[cause], line, sizeof line);
	is_set[cause] = detail != NULL;
	pthread_mutex_unlock(&lock);
	if (has_changed && changed_fd >= 0)
		(void)!write(changed_fd, &(uint64_t){ 1 }, sizeof(uint64_t));
}

bool mk_waiting_has(enum mk_waiting cause)
{
	return cause == MK_WAITING_LEASE ? mk_server_is_paused() : is_set[cause];
}

enum mk_waiting mk_waiting_cause(void)
{
	enum mk_waiting cause = 0;

	while (cause < MK_WAITING_NONE && !mk_waiting_has(cause))
		cause++;
	return cause;
}

const char *mk_waiting_summary(enum mk_waiting cause) { return texts[cause].summary; }

const char *mk_waiting_advice(enum mk_waiting cause) { return texts[cause].advice; }

void mk_waiting_describe(enum mk_waiting cause, struct mk_buf *out)
{
	pthread_mutex_lock(&lock);
	mk_buf_printf(out, "%s%s%s", texts[cause].summary, *details[cause] != '\0' ? ": " : "",
		details[cause]);
	pthread_mutex_unlock(&lock);
}

bool mk_server_is_starting(void) { return is_set[MK_WAITING_START]; }

const char *mk_server_wait_reason(struct mk_arena *a)
{
	enum mk_waiting cause = mk_waiting_cause();
	struct mk_buf b = { 0 };
	const char *text;

	if (cause == MK_WAITING_NONE)
		return NULL;
	mk_waiting_describe(cause, &b);
	text = mk_arena_strdup(a, mk_buf_z(&b));
	mk_buf_free(&b);
	return text;
}

static void write_metric(struct mk_metrics *out)
{
	enum mk_waiting cause = mk_waiting_cause();
	char label[32];

	mk_metrics_family(out, "meerkat_waiting", "1 for the reason why the server takes no clients.",
		MK_GAUGE);
	for (enum mk_waiting k = 0; k < MK_WAITING_NONE; k++) {
		snprintf(label, sizeof label, "reason=\"%s\"", texts[k].label);
		mk_metrics_sample(out, label, k == cause);
	}
}

void mk_waiting_init(int wake_fd)
{
	changed_fd = wake_fd;
	mk_metrics_on_write(write_metric);
}
