/*
 * mam/room_purges.c - collects the purges of rooms, so that they share one search of all accounts' copies
 */
#include <meerkat/array.h>

#include "history.h"

int room_purge_archive(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	const int r = mk_store_code(see_appended(st, owner_of(d->owner)));

	return r < 0 ? r : archive_holder.remove(i, st, d, n);
}

void room_purges_add(struct room_purges *p, const struct mk_deletion *d)
{
	struct mk_deletion *copy = &MK_PUSH(p->v, p->n);

	*copy = *d;
	copy->owner = mk_jid_ref(d->owner);
	copy->peer.p = mk_strndup(d->peer.n != 0 ? d->peer.p : "", d->peer.n);
}

void room_purges_clear(struct room_purges *p)
{
	for (size_t k = 0; k < p->n; k++) {
		mk_jid_unref(&(struct mk_jid *){ (struct mk_jid *)p->v[k].owner });
		mk_free((char *)p->v[k].peer.p);
	}
	mk_free(p->v);
	*p = (struct room_purges){ 0 };
}
