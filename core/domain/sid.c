/*
 * domain/sid.c - recognizes stanza ids in the name of this server's addresses (meerkat/sid.h)
 *
 * Any thread. Holds no state.
 */
#include <meerkat/sid.h>

#include <meerkat/claim.h>
#include "base/ban.h"

bool mk_stanza_id_is_local(const struct mk_elem *e)
{
	const char *by = mk_elem_is(e, "stanza-id", "urn:xmpp:sid:0") ? mk_elem_attr(e, "by") : NULL;
	struct mk_jid *j = NULL;
	bool is_local;

	if (by == NULL || mk_jid_parsez(by, &j) < 0)
		return false;
	is_local = mk_jid_is_bare(j) && mk_claim_is_here(j);
	mk_jid_unref(&j);
	return is_local;
}
