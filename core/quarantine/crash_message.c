/*
 * quarantine/crash_message.c - see crash_message.h
 *
 * The files are crashes.a to crashes.p in the data folder. There are several, because a start may crash on
 * another message, or be unable to store this one.
 */
#include "quarantine/crash_message.h"

#include <fcntl.h>
#include <unistd.h>

#include <meerkat/io.h>
#include <meerkat/log.h>
#include "base/suspect.h"
#include "session/event.h"
#include "quarantine/poison.h"
#include "quarantine/quarantine.h"
#include "store/store.h"
#include "xml/write.h"
#include "base/ban.h"

#define FILES 16
#define NAME(k) ((const char[]){ 'c', 'r', 'a', 's', 'h', 'e', 's', '.', (char)('a' + (k)), '\0' })
#define ADDRESS_BYTES 3072             /* RFC 7622 3.1, and a NUL               */
#define XML_BYTES (8 << 20)

/* As a file has it, up to the end of the XML. */
struct saved {
	uint64_t fingerprint;
	int64_t uid;
	uint32_t hook, stage;
	char plugin[MK_CRASH_PLUGIN], to[ADDRESS_BYTES], xml[XML_BYTES];
};
#define HEAD_BYTES offsetof(struct saved, xml)

static int folder = -1;
/* The files of earlier processes. */
static struct { bool exists; uint64_t fingerprint; } found[FILES];

/* ---- in the signal handler --------------------------------------------------------------- */

/* mk_stanza_uid might have to make an id, which can take a lock. */
static int64_t uid_of(const struct mk_stanza *s)
{
	while (s->uid == 0 && s->original != NULL)
		s = s->original;
	return s->uid != 0 ? s->uid : mk_uid_since(mk_wall_ms());
}

/* Its row is still there, and gives it a second attempt. mk_stanza_set_stored has set this stage. */
static bool is_from_offline_storage(const struct mk_event *e)
{
	const struct mk_stanza *s = e->ev.stanza;

	while (s->original != NULL)
		s = s->original;
	return e->hook == MK_HOOK_stanza_out && s->stage == (MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ACCEPTED);
}

void mk_crash_message_save(const struct mk_crash *c)
{
	static struct saved m;         /* takes no memory until it is written   */
	struct mk_stanza *const *at = mk_suspect.stanza != NULL ? mk_suspect.stanza : mk_suspect.in_job;
	const struct mk_event *e;
	int fd = -1;

	if (c->message == 0 || at == NULL || *at == NULL || mk_message_fingerprint(*at) != c->message)
		return;
	e = MK_CONTAINER(at, const struct mk_event, ev.stanza);
	if (e->ev.to == NULL || (!c->blocks && is_from_offline_storage(e)))
		return;
	for (int k = 0; k < FILES && fd < 0; k++)
		fd = openat(folder, NAME(k), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	m.fingerprint = c->message;
	m.uid = uid_of(*at);
	m.hook = e->hook;
	m.stage = mk_stanza_stage(*at);
	memcpy(m.plugin, c->plugin, sizeof m.plugin);
	memcpy(m.to, e->ev.to->text, strnlen(e->ev.to->text, sizeof m.to - 1));
	if (mk_write_fully(fd, &m, HEAD_BYTES + mk_elem_write_fixed(m.xml, sizeof m.xml, (*at)->root),
	    0) == 0)
		fdatasync(fd);
	close(fd);
}

/* ---- at the start ------------------------------------------------------------------------ */

static ssize_t read_file(int k, void *p, size_t max)
{
	int fd = openat(folder, NAME(k), O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, p, max) : -1;

	if (fd >= 0)
		close(fd);
	return n;
}

static void delete_file(int k)
{
	unlinkat(folder, NAME(k), 0);
	found[k].exists = false;
}

void mk_crash_messages_open(const char *data_dir)
{
	folder = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	for (int k = 0; k < FILES; k++)
		found[k].exists = read_file(k, &found[k].fingerprint, sizeof found[k].fingerprint) >= 0;
}

void mk_crash_messages_replayed(const struct mk_stanza *s)
{
	/* These records may serve only the sender's handlers, and not be routed again. */
	if (s->kind != MK_MESSAGE || s->type == MK_TYPE_GROUPCHAT ||
	    (mk_stanza_stage(s) & MK_STAGE_FINISHED) == MK_STAGE_FINISHED)
		return;
	for (int k = 0; k < FILES; k++)
		if (found[k].exists && found[k].fingerprint == mk_message_fingerprint(s))
			delete_file(k);
}

/* n: the size of m's file. False: the file is still needed. */
static bool quarantine(const struct saved *m, size_t n)
{
	const struct mk_str xml = { m->xml, n > HEAD_BYTES ? n - HEAD_BYTES : 0 };
	struct mk_stanza *s = mk_quarantine_parse(xml, m->uid,
		m->stage & (MK_STAGE_FINISHED | MK_STAGE_RECIPIENT_ONLY));
	struct mk_store *st = mk_store_new();
	struct mk_jid *to = NULL;
	int r = 0;

	if (s == NULL || mk_jid_parsez(m->to, &to) < 0) {
		mk_log(NULL, MK_ERROR, "a message that crashed the server could not be saved, and is lost",
			"plugin=%s to=%s", m->plugin, m->to);
	} else {
		mk_poison_add(m->fingerprint, mk_strz(m->plugin));
		r = mk_quarantine_store_saved(st, s, to, (enum mk_hook)m->hook, m->plugin, m->fingerprint);
	}
	mk_jid_unref(&to);
	mk_store_free(&st);
	mk_stanza_unref(&s);
	return r >= 0;
}

void mk_crash_messages_quarantine(void)
{
	for (int k = 0; k < FILES; k++) {
		if (!found[k].exists)
			continue;
		struct saved *m = mk_alloc(sizeof *m);
		const ssize_t n = read_file(k, m, sizeof *m);

		m->plugin[sizeof m->plugin - 1] = m->to[sizeof m->to - 1] = '\0';
		if (n >= 0 && quarantine(m, (size_t)n))
			delete_file(k);
		mk_free(m);
	}
}
