/*
 * first-giver/room_readers.h - asks the plugin that hosts a room whether a user may read its archive
 */
#ifndef ROOM_READERS_H
#define ROOM_READERS_H

#include <meerkat/claim.h>
#include <meerkat/slot.h>
#include <meerkat/svc/rooms.h>

struct room_reader {
	struct mk_store *st;
	const struct mk_jid *room, *who;
	int result;
	bool hides_authors;
};

static inline bool room_reader_ask(struct mk_inst *giver, const void *fns, void *reader)
{
	const struct mk_room_readers_svc *svc = fns;
	struct room_reader *r = reader;

	if (!mk_claim_is_of(giver, r->room))
		return true;
	r->result = svc->may_read(giver, r->st, r->room, r->who, &r->hides_authors);
	return false;
}

/* In a job: as mk_room_readers_svc.may_read. hides_out may be NULL. */
static inline int room_may_read(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *who,
	bool *hides_out)
{
	struct room_reader r = { st, room, who, -MK_ENOENT, true };

	mk_service_each(NULL, mk_claim_domain(room), "room-readers", 1, room_reader_ask, &r);
	if (hides_out != NULL)
		*hides_out = r.hides_authors;
	return r.result;
}

#endif
