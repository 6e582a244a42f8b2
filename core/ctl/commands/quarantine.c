/*
 * ctl/commands/quarantine.c - lists, retries and drops quarantined messages (quarantine/quarantine.h)
 */
#include "ctl/commands/commands.h"

#include <poll.h>

#include "route/route.h"
#include "quarantine/poison.h"
#include "quarantine/quarantine.h"
#include "store/journal.h"
#include "store/store.h"
#include "route/unchecked.h"
#include "base/ban.h"

#define SYNC_MS 10000

static int no_storage(struct mk_cmd *c) { return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer"); }

static void put_text(struct mk_cmd *c, struct mk_store *st, const char *key, const struct mk_value *v)
{
	mk_cmd_str(c, key, mk_arena_strndup(mk_store_arena(st), v->as.b.p, v->as.b.n));
}

static int list_row(void *c, struct mk_store *st, const struct mk_row *row)
{
	char sent[32];

	mk_time_format(sent, mk_uid_time(row->v[MK_QUARANTINE_UID].as.i));
	mk_cmd_row(c);
	put_text(c, st, "id", &row->v[MK_QUARANTINE_ID]);
	mk_cmd_str(c, "sent", sent);
	put_text(c, st, "from", &row->v[MK_QUARANTINE_SENDER]);
	put_text(c, st, "to", &row->v[MK_QUARANTINE_RECIPIENT]);
	put_text(c, st, "reason", &row->v[MK_QUARANTINE_REASON]);
	put_text(c, st, "plugin", &row->v[MK_QUARANTINE_PLUGIN]);
	return 0;
}

COMMAND(quarantine_list, "quarantine list", "GET /quarantine",
	"Lists the messages that the server has set aside, such as those on which it crashed.", NULL,
	.result = "[id, sent, from, to, reason, plugin]")
{
	UNUSED;
	if (mk_store_each_row(st, &mk_quarantine_table, list_row, c) < 0)
		return no_storage(c);
	if (c->rows == NULL)
		mk_cmd_none(c, "no message is quarantined");
	return 0;
}

/* ---- retry and drop ------------------------------------------------------------------------ */

struct selection { struct mk_cmd *cmd; int64_t count, of_rooms; };

static int delete_row(struct mk_cmd *c, struct mk_store *st, const struct mk_row *row)
{
	enum mk_store_status s = mk_delete(st, &mk_quarantine_table, row->v);

	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : no_storage(c);
}

static int drop_row(void *selection, struct mk_store *st, const struct mk_row *row)
{
	struct selection *x = selection;

	x->count++;
	return mk_cmd_flag(x->cmd, "dry-run") ? 0 : delete_row(x->cmd, st, row);
}

struct record { struct mk_task task; struct mk_stanza *stanza; int64_t position; _Atomic bool is_synced; };

static void on_synced(struct mk_task *t) { MK_CONTAINER(t, struct record, task)->is_synced = true; }

static void write_record(struct mk_worker *w, void *record)
{
	struct record *r = record;

	if (w->index == 0 && (r->position = mk_journal_write(r->stanza)) > 0)
		mk_journal_wait(r->position, &r->task);
}

static void stop_waiting(struct mk_worker *w, void *record)
{
	if (w->index == 0)
		mk_journal_unwait(&((struct record *)record)->task);
}

static bool write_to_journal(struct mk_stanza *s)
{
	struct record r = { .task.run = on_synced, .stanza = s };

	mk_workers_call(write_record, &r);
	for (int ms = 0; r.position > 0 && !r.is_synced && ms < SYNC_MS; ms++)
		poll(NULL, 0, 1);
	mk_workers_call(stop_waiting, &r);
	return r.is_synced;
}

/* The message is always in the table or in the journal, so another crash brings it back here. */
static int retry_row(void *selection, struct mk_store *st, const struct mk_row *row)
{
	const uint64_t fingerprint = (uint64_t)row->v[MK_QUARANTINE_FINGERPRINT].as.i;
	const bool is_unchecked =
		mk_str_eqz(mk_value_str(&row->v[MK_QUARANTINE_REASON]), MK_QUARANTINE_UNCHECKED);
	struct selection *x = selection;
	int r = mk_quarantine_is_erased(st, row->v);
	struct mk_stanza *s;

	if (r > 0)
		return delete_row(x->cmd, st, row);
	if (r < 0 || (fingerprint != 0 && mk_poison_remove(st, fingerprint) < 0))
		return no_storage(x->cmd);
	s = mk_quarantine_parse(mk_value_str(&row->v[MK_QUARANTINE_STANZA]), row->v[MK_QUARANTINE_UID].as.i,
		(uint8_t)row->v[MK_QUARANTINE_STAGE].as.i);
	if (s != NULL && is_unchecked)
		mk_unchecked_mark(&s);
	if (s == NULL || s->to == NULL) {
		mk_stanza_unref(&s);
		return mk_cmd_fail(x->cmd, -MK_EINVAL, "a message is damaged, and can only be dropped");
	}
	if (!write_to_journal(s)) {
		mk_stanza_unref(&s);
		return mk_cmd_fail(x->cmd, -MK_EAGAIN, "the journal does not take the message");
	}
	if (s->type == MK_TYPE_GROUPCHAT && fingerprint != 0) {
		/* Nothing stores it if it does not arrive, so its row stays. */
		x->of_rooms++;
		x->count++;
	} else {
		/* It is routed after an error too, since the row may be gone all the same. */
		r = drop_row(x, st, row);
	}
	/* mk_recover would leave these to their room. */
	if (s->type == MK_TYPE_GROUPCHAT && fingerprint != 0 && !is_unchecked)
		mk_route_replayed(s, s->to);
	else
		mk_recover(s);
	mk_stanza_unref(&s);
	return r;
}

static int each_selected(struct mk_cmd *c, struct mk_store *st,
	int (*fn)(void *selection, struct mk_store *st, const struct mk_row *row))
{
	const char *id = mk_cmd_arg(c, "id");
	const struct mk_value key[] = { mk_textz("*"), mk_textz(id) };
	struct selection x = { .cmd = c };
	enum mk_store_status s;
	struct mk_row row;
	int r;

	if (mk_streq(id, "all"))
		r = mk_store_each_row(st, &mk_quarantine_table, fn, &x);
	else if ((s = mk_get(st, &mk_quarantine_table, key, &row)) == MK_STORE_NOTFOUND)
		r = mk_cmd_fail(c, -MK_ENOENT, "no quarantined message has this id");
	else
		r = s == MK_STORE_OK ? fn(&x, st, &row) : -MK_EIO;
	if (x.of_rooms != 0)
		mk_cmd_warn(c, "messages to or from a room: %lld; each arrives only if that user's "
			"device is in the room under its former address, so they stay quarantined until "
			"you drop them", (long long)x.of_rooms);
	if (r == 0)
		mk_cmd_int(c, "messages", x.count);
	return r == -MK_EIO ? no_storage(c) : r;
}

#define ID_ARG { "id", MK_ARG_TEXT, false, "an id from 'quarantine list', or 'all'" }
static const struct mk_arg args[] = { ID_ARG, { 0 } };
static const struct mk_arg drop_args[] = { ID_ARG,
	{ "dry-run", MK_ARG_FLAG, true, "only count them" }, { 0 } };
static const struct mk_arg_values values[] = { { "id", NULL, "quarantine list", "id" }, { 0 } };

COMMAND_OF(quarantine_retry, "quarantine retry", "POST /quarantine/{id}/retry",
	"Delivers a quarantined message. Fix or stop its plugin first, or the server crashes again.",
	args, values, .result = "messages:int")
{
	UNUSED;
	return each_selected(c, st, retry_row);
}

COMMAND_OF(quarantine_drop, "quarantine drop", "DELETE /quarantine/{id}",
	"Deletes a quarantined message. Its sender is not told.", drop_args, values,
	.result = "messages:int")
{
	UNUSED;
	return each_selected(c, st, drop_row);
}

const struct mk_command *const mk_commands_quarantine[] = {
	&command_quarantine_list, &command_quarantine_retry, &command_quarantine_drop, NULL
};
