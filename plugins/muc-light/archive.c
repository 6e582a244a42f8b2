/*
 * muc-light/archive.c - a room's archive (XEP-0313), kept by whoever offers svc:archive/1
 *
 * It holds members' messages and the notifications of changes; a membership change is one entry for
 * all affected users. Members can read it. It is deleted with the room.
 */
#include "light.h"
#include "workarounds.h"

#include <meerkat/content.h>
#include <meerkat/svc/archive.h>
#include <meerkat/svc/room-owners.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/tombstone.h>

static const struct mk_archive_svc *service(struct mk_inst *i, struct mk_inst **archive)
{
	return mk_service_get(i, "archive", 1, archive);
}

void archive_said(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *room,
	const struct mk_stanza *s, const struct mk_jid *by)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	const struct light_conf *c = mk_inst_conf(i);
	const struct mk_retraction r = { .owner = room, .message = mk_stanza_elem(s), .uid = mk_stanza_uid(s),
		.author = by != NULL ? mk_jid_bare(by) : MK_STR_NONE };
	bool retracts = by != NULL && mk_retraction_target(r.message, NULL) != NULL;

	if (retracts)
		mk_retraction_note(NULL, &r);
	if (svc != NULL && c->is_logged && mk_message_archiving(r.message) >= MK_ARCHIVING_MINOR)
		svc->append_sent(archive, ev, room, s, r.author, NULL, NULL);
	else if (svc != NULL && retracts)
		mk_retraction_postpone(NULL, &r, MK_IN_ARCHIVE);
}

void archive_recovered(struct mk_inst *i, const struct room *r, const struct mk_ev_stanza *ev)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	struct mk_archive_entry entry;

	if (r != NULL && svc != NULL)
		svc->append_again(archive, ev, &entry);
}

int archive_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	int err = mk_room_data_erase(i, st, room);     /* it lasts as long as the archive */

	return err == 0 && svc != NULL ? svc->erase(archive, st, room) : err;
}

static bool has_prefs(const struct mk_inst *i, const struct mk_archive_svc *svc)
{
	return mk_workaround(i, &wa_room_preferences) && svc != NULL;
}

enum mk_verdict archive_load_prefs(struct mk_inst *i, struct mk_ev_stanza *ev, mk_ev_done_fn *then)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);

	return has_prefs(i, svc) ? svc->load_prefs(archive, ev, then) : MK_NEXT;
}

enum mk_verdict room_archive(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	const struct mk_archive_query all = { .size = sizeof all, .owner = mk_iq_to(q) };
	const struct occupant *who = r != NULL ? affs_find(&r->occupants, mk_iq_from(q)) : NULL;

	if (who == NULL) {
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return MK_DONE;
	}
	if (has_prefs(i, svc) && mk_elem_is(mk_iq_payload(q), "prefs", NULL)) {
		if (who->is == AFF_OWNER)
			return svc->prefs(archive, q);
		mk_iq_error(q, MK_ERR_NOT_ALLOWED, "The preferences of a room's archive are for its owners.");
		return MK_DONE;
	}
	return svc != NULL ? svc->query(archive, q, &all) : MK_NEXT;
}

/* See svc/rooms.h. Nothing is hidden, since members know each other's addresses. */
static int may_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *who, bool *hides_out)
{
	const int is = mk_claim_is_of(i, room) ? occupant_read(st, room, who) : AFF_NONE;

	*hides_out = false;
	return is < 0 ? is : is != AFF_NONE ? 1 : -MK_ENOENT;
}

static int is_owner(struct mk_inst *, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user)
{
	const int is = occupant_read(st, room, user);

	return is < 0 ? is : is == AFF_OWNER;
}

/* The default of the field is no name. */
static struct mk_str name_of(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	const struct mk_elem *config = mk_claim_is_of(i, room) ? room_read_config(st, room) : NULL;

	return config != NULL ? mk_elem_child_text(config, "roomname", NULL) : MK_STR_NONE;
}

int archive_start(struct mk_inst *i)
{
	static const struct mk_room_readers_svc svc = { sizeof svc, may_read, .name = name_of };
	static const struct mk_room_owners_svc owners = { sizeof owners, is_owner, rooms_each_owned };
	int r = mk_service_offer(i, MK_ROOM_OWNERS, 1, &owners);

	return r < 0 ? r : mk_service_offer(i, "room-readers", 1, &svc);
}
