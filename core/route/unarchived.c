/*
 * route/unarchived.c - see unarchived.h
 */
#include "route/unarchived.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <meerkat/content.h>
#include <meerkat/svc/archive.h>
#include "base/file.h"
#include "plugin/inst.h"
#include "route/recheck.h"
#include "route/retractions.h"
#include "route/stage.h"
#include "quarantine/quarantine.h"
#include "base/ban.h"

#define FILE_MAX (1 << 20)

/* ---- the file: a newline, and then a line for each host type --------------------------------- */

static struct mk_buf path, written;
static char *before_crash;             /* its text, or NULL                     */
static int64_t first_id;               /* of this process                       */

void mk_unarchived_open(const char *data_dir, bool is_upgrade)
{
	size_t n;
	int fd;

	mk_buf_clear(&path);
	mk_buf_printf(&path, "%s/archiving", data_dir);
	if (is_upgrade || (fd = open(mk_buf_z(&path), O_RDONLY | O_CLOEXEC)) < 0)
		return;
	before_crash = mk_file_bytes(fd, FILE_MAX, &n);
	if (before_crash == NULL)
		mk_log(NULL, MK_WARN, "the list of host types with an archive can't be read",
			"file=%s error=%s", mk_buf_z(&path), mk_file_error(errno));
	close(fd);
	first_id = mk_uid();
}

static bool has_archive(const struct mk_dispatch *d)
{
	for (uint32_t k = 0; d != NULL && k < d->service_count; k++)
		if (mk_streq(d->services[k].r->name, "archive"))
			return true;
	return false;
}

void mk_unarchived_note_plugins(void)
{
	struct mk_buf text = { 0 };

	mk_buf_printf(&text, "\n");
	MK_LIST_EACH(node, &mk_host_types) {
		const struct mk_host_type *t = MK_CONTAINER(node, struct mk_host_type, node);

		if (has_archive(mk_dispatch(t)))
			mk_buf_printf(&text, "%s\n", t->name);
	}
	if (!mk_streq(mk_buf_z(&text), mk_buf_z(&written)) &&
	    mk_file_replace(mk_buf_z(&path), text.p, text.n) < 0) {
		mk_log(NULL, MK_WARN, "the list of host types with an archive can't be written",
			"file=%s error=%s", mk_buf_z(&path), strerror(errno));
		mk_buf_clear(&text);
	}
	mk_buf_free(&written);
	written = text;
}

void mk_unarchived_close(void) { unlink(mk_buf_z(&path)); }

/* ---- messages -------------------------------------------------------------------------------- */

/* Whether the account's archive ran until a crash, and may have had a row of p's message. */
static bool was_archiving(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	return before_crash != NULL && p->dest.domain != NULL && mk_stanza_uid(s) < first_id &&
	       s->kind == MK_MESSAGE && s->type != MK_TYPE_GROUPCHAT &&
	       mk_message_archiving(mk_stanza_elem(s)) >= MK_ARCHIVING_MINOR &&
	       strstr(before_crash, mk_arena_printf(mk_turn_arena(), "\n%s\n", p->dest.domain->type->name));
}

/* stage: where a retry begins. */
static void keep(const struct mk_parcel *p, uint8_t stage)
{
	if ((p->recheck & ~MK_RECHECK_PURGED_OFFLINE) != MK_RECHECK_PURGED)
		mk_quarantine_add_unarchived(p->stanza, p->stanza->to != NULL ? p->stanza->to : p->to, stage);
}

static void keep_for_recipient(const struct mk_parcel *p)
{
	keep(p, MK_STAGE_DELIVERED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ACCEPTED);
}

static bool is_record_of_room(const struct mk_parcel *p)
{
	return p->dest.domain == NULL && p->stanza->from != NULL && mk_jid_eq(p->stanza->from, p->to) &&
	       mk_elem_child(mk_stanza_elem(p->stanza), "archived", MK_NS_ARCHIVED) != NULL;
}

bool mk_unarchived_takes(const struct mk_parcel *p, enum mk_hook hook)
{
	const struct mk_stanza *s = p->stanza;
	const bool is_delivered = mk_stanza_stage(s) & MK_STAGE_DELIVERED;

	if (!(s->flags & MK_STANZA_REPLAYED) || !mk_archive_is_off(p->to))
		return false;
	if (hook == MK_HOOK_stanza_recovered) {
		/* A delivered message that is not finished may be in the journal only for its recipient. */
		if (was_archiving(p) || (is_delivered && mk_stage_of(s) == MK_STAGE_FINISHED))
			keep(p, MK_STAGE_DELIVERED | MK_STAGE_FINISHED);
	} else if (is_record_of_room(p)) {
		keep(p, MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ROUTED);
	} else if (is_delivered) {
		keep_for_recipient(p);
	}
	return is_delivered;
}

void mk_unarchived_accepted(const struct mk_parcel *p)
{
	if (mk_archive_is_off(p->to) && was_archiving(p))
		keep_for_recipient(p);
}
