/*
 * mam/sender.c - meerkatctl mam purge-sender: removes what one address has sent to accounts and rooms
 *
 * One walk over archive_days finds the archives, since his own may be gone or on another server. What the
 * recipients have written to him stays, and so does his own archive.
 */
#include "history.h"

#include <meerkat/carry.h>
#include <meerkat/full.h>
#include <meerkat/svc/upload.h>

#include "../lib/command-results/command_results.h"
#include "../lib/first-giver/first_giver.h"

enum { DAYS_PEER = 2 };

struct sweep {
	struct mk_store *st;
	struct mk_sent_deletion sent;
	const struct mk_jid *sender;
	struct mk_jid *owner;     /* of the last row that named him */
	struct room_purges rooms; /* whose members' copies are still to be searched */
	struct mk_inst *archive;  /* that of those rooms */
	uint64_t removed, archives, unreached;
};

struct files {
	const struct sweep *sweep;
	struct owner owner;
	struct mk_inst *upload;
	const struct mk_upload_svc *svc;
	int result;
};

static bool delete_files_of(void *files, const struct entry *e)
{
	struct files *f = files;
	const struct sweep *s = f->sweep;
	struct mk_arena *a = mk_store_arena(s->st);
	const struct mk_elem *message = e->flags & BOX_OUT ? NULL : entry_message(a, f->owner, e);

	/* With `domain`, his messages in other domains stay, and may have the same file. */
	if (message != NULL)
		f->result = f->svc->message_deleted(f->upload, s->st, s->sender,
			s->sent.domain.n != 0 ? owner_address(a, f->owner) : MK_STR_NONE, message);
	return f->result == 0;
}

/* Before the messages, because only they name the files. */
static int delete_files(const struct sweep *s, struct owner o)
{
	const struct box_range r = { .after = INT64_MIN,
		.before = s->sent.deletion.until + 1,
		.with = s->sent.deletion.peer,
		.needs_texts = true };
	struct files f = { .sweep = s, .owner = o };

	f.svc = service_at(mk_jid_domain(s->sender), "upload", &f.upload);
	if (s->sent.deletion.is_dry_run || f.svc == NULL || f.svc->message_deleted == NULL)
		return 0;
	const int err = mk_store_failure(box_each(s->st, o, &r, delete_files_of, &f));

	return err < 0 ? err : f.result;
}

static int finish_rooms(struct sweep *s)
{
	const int r = mk_copies_purge_rooms(s->st, s->rooms.v, s->rooms.n);

	room_purges_clear(&s->rooms);
	return r;
}

static int purge_room(struct sweep *s, struct owner o)
{
	struct mk_inst *archive = instance_of(o);
	struct mk_deletion d = s->sent.deletion;
	int r = 0;

	if (archive == NULL || mk_claim_domain(s->owner).n == 0) {
		s->unreached++;
		return 0;
	}
	d.reason = MK_DELETE_PURGED;
	d.owner = s->owner;
	if (archive != s->archive || s->rooms.n == ROOM_PURGES_MAX)
		r = finish_rooms(s);
	s->archive = archive;
	if (r == 0)
		r = delete_files(s, o);
	if (r == 0 && (r = room_purge_archive(archive, s->st, &d, &s->removed)) == 0 && !d.is_dry_run)
		room_purges_add(&s->rooms, &d);
	return r;
}

static int purge_account(struct sweep *s, struct owner o)
{
	const struct mk_deletion *d = &s->sent.deletion;
	int r = delete_files(s, o);

	/* A replay, or a session that ends, must not make his messages wait again. */
	if (r == 0 && !d->is_dry_run)
		r = mk_tombstone_purge_offline_until(s->st, s->owner, d->peer, d->until);
	return r < 0 ? r : mk_store_failure(purge_box(s->st, o, d, &s->removed));
}

/* An archive has a row for each day with him. */
static int visit_day(struct sweep *s, const struct mk_value *day)
{
	const struct owner o = { mk_value_str(&day[0]), mk_value_str(&day[1]) };
	const struct mk_str address = owner_address(mk_store_arena(s->st), o);
	const uint64_t before = s->removed;

	if (mk_str_eq(address, s->sent.deletion.peer) ||
		(s->owner != NULL && mk_str_eq(address, mk_jid_bare(s->owner))))
		return 0;
	mk_jid_unref(&s->owner);
	if (mk_jid_parse(address, &s->owner) < 0) {
		s->unreached++;
		return 0;
	}
	const int r = owner_is_room(o) ? purge_room(s, o) : purge_account(s, o);

	s->archives += s->removed != before;
	return r;
}

static int sweep_archives(struct sweep *s)
{
	struct mk_cursor c = { .table = &archive_days, .domain = s->sent.domain };
	int r = 0;

	MK_EACH_ROW(day, s->st, &c)
		if (mk_str_eq(mk_value_str(&day->v[DAYS_PEER]), s->sent.deletion.peer) &&
			(r = visit_day(s, day->v)) < 0)
			break;
	const int of_rooms = finish_rooms(s);

	mk_jid_unref(&s->owner);
	return r < 0 ? r : of_rooms < 0 ? of_rooms : mk_store_code(c.status);
}

static int run_purge_sender(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *sender = mk_cmd_arg_jid(c, "sender");
	struct sweep s = { .st = st, .sender = sender };
	uint64_t copies = 0;

	if (mk_jid_local(sender).n == 0 || !mk_jid_is_bare(sender) || mk_claim_writes_to_accounts(sender))
		return mk_cmd_fail(c, -MK_EINVAL, "'sender' must be the bare address of a user");
	s.sent.deletion = (struct mk_deletion){ .size = sizeof s.sent.deletion,
		.reason = MK_DELETE_SENT,
		.peer = mk_jid_bare(sender),
		.until = mk_deletion_now(),
		.is_dry_run = mk_cmd_is_dry_run(c) };
	s.sent.domain = mk_strz(mk_cmd_arg(c, "domain"));
	if (mk_append_flush_all(NULL) != MK_STORE_OK)
		mk_cmd_warn(c, "a node has not written its newest messages, so repeat the command later");
	mk_reserve_begin();
	/* The archives come first, because an inbox asks them for the message before his. */
	int r = sweep_archives(&s);

	if (r == 0)
		r = mk_copies_delete_sent(st, &s.sent, &copies);
	mk_reserve_end();
	if (!s.sent.deletion.is_dry_run)
		mk_log(i, MK_NOTICE, "a sender was purged", "sender=%s messages=%llu copies=%llu",
			mk_jid_full(sender), (unsigned long long)s.removed, (unsigned long long)copies);
	if (r < 0)
		return mk_cmd_fail(c, r,
			"the purge is not finished, because storage does not answer or the server stops; "
			"repeat the command");
	if (s.unreached != 0)
		mk_cmd_warn(c, "%llu rooms were not reached, because their domain or plugin is off",
			(unsigned long long)s.unreached);
	mk_cmd_warn(c,
		"not reached: what apps have fetched, other servers, %sfiles of encrypted messages, "
		"and events that wait",
		s.sent.domain.n != 0 ? "other domains, " : "");
	if (((const struct mam_conf *)mk_inst_conf(i))->groupchat)
		mk_cmd_warn(c, "with 'groupchat: yes', members' own archives keep what he has said in rooms");
	mk_cmd_int(c, "removed", (int64_t)s.removed);
	mk_cmd_int(c, "archives", (int64_t)s.archives);
	mk_cmd_int(c, "copies", (int64_t)copies);
	return 0;
}

static const struct mk_arg args[] = {
	{ "sender", MK_ARG_JID | MK_ARG_ANYBODY, false, "a user of any server; his account may be gone" },
	{ "domain", MK_ARG_DOMAIN, true, "only from the accounts and rooms of this domain" },
	MK_ARG_DRY_RUN,
	{ 0 },
};
const struct mk_command command_purge_sender = { .size = sizeof command_purge_sender,
	.name = "mam purge-sender",
	.rest = "DELETE /senders/{sender}/messages",
	.doc = "Removes all that a spammer has sent from the archives and inboxes of accounts and rooms, and "
	       "from what waits for delivery.",
	.args = args,
	.run = run_purge_sender,
	.place = MK_CMD_HERE | MK_CMD_EVERY_REGION,
	.who = MK_CMD_FOR_DOMAIN,
	.result = "removed:int, archives:int, copies:int" };
