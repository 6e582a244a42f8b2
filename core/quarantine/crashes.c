/*
 * quarantine/crashes.c - see crashes.h
 *
 * The file has a fixed size and stays open, so that a crash needs neither disk space nor a descriptor.
 */
#include "quarantine/crashes.h"

#include <errno.h>
#include <endian.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <meerkat/hash.h>
#include <meerkat/io.h>
#include <meerkat/log.h>
#include "base/buf.h"
#include "base/cluster_ops.h"
#include "base/crash.h"
#include "base/suspect.h"
#include "base/ban.h"

#define KEPT 16                        /* crashes in the file                   */
#define TEXT_BYTES 256                 /* of each text, that are hashed         */
#define DEPTH_MAX 8
#define SERIES_MS 600000               /* crashes this close probably have one cause */
#define EARLY_USEC (120 * INT64_C(1000000))    /* until then, a crash may come from the replay */
#define REPORT_MS 2000                 /* the longest wait for the control thread */
#define FLUSH_MS 100                   /* for its frames to reach the peers     */

static struct {
	uint32_t unsaved;              /* how many of the first are new         */
	uint32_t has_crashed;          /* the last process did                  */
	struct mk_crash crash[KEPT];   /* the newest first                      */
} file;
static int fd = -1;
static mk_usec started;
static bool is_unclear;
static void (*save_message)(const struct mk_crash *c);
static _Atomic(const struct mk_crash *) to_report;

/* ---- fingerprints ------------------------------------------------------------------------ */

/* Each job of a message needs its fingerprint, so this takes eight bytes at a time. */
static uint64_t add_text(uint64_t h, struct mk_str s)
{
	uint64_t word;

	h = mk_fnv64_step(h, s.n);
	s.n = s.n < TEXT_BYTES ? s.n : TEXT_BYTES;
	for (; s.n >= sizeof word; s.p += sizeof word, s.n -= sizeof word) {
		memcpy(&word, s.p, sizeof word);
		h = (h ^ le64toh(word)) * UINT64_C(0x9e3779b97f4a7c15);
		h ^= h >> 32;
	}
	return mk_fnv64(h, s);
}

/* Handlers add elements on the way. So names count only if there is no id to tell messages apart. */
static uint64_t add_children(uint64_t h, const struct mk_elem *e, bool with_names, int depth)
{
	for (e = e->first; e != NULL && depth < DEPTH_MAX; e = e->next) {
		if (e->name == NULL)
			h = add_text(h, (struct mk_str){ e->text, e->text_n });
		else if (!mk_streq(e->name, "delay") && !mk_streq(e->name, "stanza-id"))
			h = add_children(with_names ? add_text(h, mk_strz(e->name)) : h, e, with_names,
				depth + 1);
	}
	return h;
}

uint64_t mk_message_fingerprint(const struct mk_stanza *s)
{
	const struct mk_elem *root = __atomic_load_n(&s->root, __ATOMIC_ACQUIRE);
	uint64_t h = MK_FNV64_INIT;

	if (s->kind != MK_MESSAGE || root == NULL || s->from == NULL)
		return 0;
	h = add_text(h, mk_jid_bare(s->from));
	/* A room's copies for its occupants are one message. */
	if (s->to != NULL && s->type != MK_TYPE_GROUPCHAT)
		h = add_text(h, mk_jid_bare(s->to));
	if (s->id != NULL)
		h = add_text(h, mk_strz(s->id));
	return add_children(h, root, s->id == NULL, 0) | 1;
}

/* ---- in the signal handler --------------------------------------------------------------- */

/* One crash may be chance. It is none if the plugin has just been shown to crash on another message. */
static bool is_repeated(const struct mk_crash *c)
{
	for (const struct mk_crash *old = file.crash; old < file.crash + KEPT; old++)
		if (old->message == c->message ||
		    (old->blocks && c->time_ms - old->time_ms < SERIES_MS && mk_suspect.stanza != NULL &&
		     mk_streq(old->plugin, c->plugin)))
			return true;
	return false;
}

/* A lack of memory or a bad disk hits whichever message is at hand. But a message that exhausts the memory
 * each time must not keep the server down. */
static bool is_third_crash(const struct mk_crash *c)
{
	int before = 0;

	for (const struct mk_crash *old = file.crash; old < file.crash + KEPT; old++)
		before += old->message == c->message;
	return before >= 2;
}

static void report_to_peers(void)
{
	atomic_store(&to_report, file.crash);
	for (int ms = 0; ms < REPORT_MS && atomic_load(&to_report) != NULL; ms += 10)
		poll(NULL, 0, 10);
	poll(NULL, 0, FLUSH_MS);
}

static void on_crash(const char *plugin, bool is_machine)
{
	static atomic_flag has_begun = ATOMIC_FLAG_INIT;
	struct mk_crash c = { .message = mk_suspect_now(), .time_ms = mk_wall_ms() };

	if (atomic_flag_test_and_set(&has_begun)) {
		poll(NULL, 0, REPORT_MS + FLUSH_MS);   /* the first thread ends the process */
		return;
	}
	memcpy(c.plugin, plugin, strnlen(plugin, sizeof c.plugin - 1));
	/* In a cluster, failover would make the second attempt on another node. */
	c.blocks = c.message != 0 &&
		(is_machine ? is_third_crash(&c) : mk_cluster != NULL || is_repeated(&c));
	/* A job may also work for other messages than the one that started it. */
	c.is_unclear = !c.blocks &&
		(mk_now_usec() - started < EARLY_USEC || (c.message != 0 && mk_suspect.stanza == NULL));
	memmove(file.crash + 1, file.crash, (KEPT - 1) * sizeof c);
	file.crash[0] = c;
	file.unsaved++;
	file.has_crashed = 1;
	if (mk_write_fully(fd, &file, sizeof file, 0) == 0)
		fdatasync(fd);
	if (c.blocks && mk_cluster != NULL)
		report_to_peers();
	/* Last, because a damaged message may crash this thread again. */
	if (c.blocks || !is_machine)
		save_message(&c);
}

const struct mk_crash *mk_crash_to_report(void) { return atomic_load(&to_report); }

void mk_crash_reported(void) { atomic_store(&to_report, NULL); }

/* ---- at the start ------------------------------------------------------------------------ */

static void write_file(void)
{
	if (fd < 0 || mk_write_fully(fd, &file, sizeof file, 0) < 0)
		mk_log(NULL, MK_WARN, "crashes can't be counted in the data folder", "file=crashes error=%s",
			strerror(errno));
}

void mk_crashes_open(const char *data_dir, void (*save)(const struct mk_crash *c))
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%s/crashes", data_dir);
	fd = open(mk_buf_z(&path), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || pread(fd, &file, sizeof file, 0) != sizeof file) {
		memset(&file, 0, sizeof file);
		write_file();
	}
	mk_buf_free(&path);
	for (int k = 0; k < KEPT; k++)
		file.crash[k].plugin[MK_CRASH_PLUGIN - 1] = '\0';
	if (file.has_crashed) {
		is_unclear = file.crash[0].is_unclear;
		mk_suspect_follows_timers = true;
		file.has_crashed = 0;
		write_file();
	}
	started = mk_now_usec();
	save_message = save;
	mk_suspect_fingerprint = mk_message_fingerprint;
	mk_crash_notify(on_crash);
}

void mk_crashes_each_new(void (*fn)(const struct mk_crash *c))
{
	for (uint32_t k = 0; k < file.unsaved && k < KEPT; k++)
		if (file.crash[k].blocks)
			fn(&file.crash[k]);
}

void mk_crashes_saved(void)
{
	if (file.unsaved == 0)
		return;
	file.unsaved = 0;
	write_file();
}

bool mk_crash_is_unclear(void) { return is_unclear; }
