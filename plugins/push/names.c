/*
 * push/names.c - see names.h. No state
 */
#include "names.h"

#include <meerkat/region.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/roster.h>
#include <meerkat/svc/vcard.h>
#include <meerkat/utf8.h>

#include "../lib/first-giver/first_giver.h"

#define NAME_BYTES 128

/* A search for a room's name. */
struct search {
	struct mk_store *st;
	const struct mk_jid *about; /* bare */
	struct mk_str name;
};

static bool ask_rooms(struct mk_inst *rooms, const void *fns, void *search)
{
	const struct mk_room_readers_svc *svc = fns;
	struct search *s = search;

	if (svc->name != NULL)
		s->name = svc->name(rooms, s->st, s->about);
	return s->name.n == 0;
}

static char *copy_name(struct mk_str name)
{
	name = mk_utf8_cut(name, NAME_BYTES);
	return name.n != 0 ? mk_strndup(name.p, name.n) : NULL;
}

/* The user's own name for a contact comes first, since anybody can put any name into a vCard. */
static char *name_of_person(struct mk_store *st, const struct mk_jid *user, const struct mk_jid *person)
{
	struct mk_inst *giver;
	const struct mk_roster_svc *roster = service_at(mk_jid_domain(user), "roster", &giver);
	struct mk_roster_item item;
	struct mk_elem *card;

	if (roster != NULL && roster->get(giver, st, user, person, &item) == 0 && mk_strz(item.name).n != 0)
		return copy_name(mk_strz(item.name));
	if (mk_domain_type(person) == NULL || mk_region_is_remote(person))
		return NULL;
	const struct mk_vcard_svc *vcards = service_at(mk_jid_domain(person), "vcard", &giver);

	if (vcards == NULL || vcards->get(giver, st, person, &card) != 0)
		return NULL;
	const struct mk_str name = mk_elem_child_text(card, "FN", NULL);

	return copy_name(name.n != 0 ? name : mk_elem_child_text(card, "NICKNAME", NULL));
}

struct names names_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_stanza *message)
{
	const struct mk_jid *from = mk_stanza_from(message);
	struct mk_jid *bare = mk_jid_to_bare(from), *author = NULL;
	struct search room = { st, bare, MK_STR_NONE };
	struct names n = { NULL, NULL };

	if (mk_stanza_type(message) != MK_TYPE_GROUPCHAT) {
		n.sender = name_of_person(st, user, bare);
	} else if (!mk_claim_writes_to_accounts(from)) {
		n.sender = copy_name(mk_jid_resource(from)); /* a nickname */
	} else {
		/* A MUC Light room names the author in the resource. */
		if (!mk_jid_is_bare(from) && mk_jid_parse(mk_jid_resource(from), &author) == 0)
			n.sender = name_of_person(st, user, author);
	}
	if (mk_stanza_type(message) == MK_TYPE_GROUPCHAT && mk_claim_domain(bare).n != 0) {
		mk_service_each(i, mk_claim_domain(bare), "room-readers", 1, ask_rooms, &room);
		n.group = copy_name(room.name);
	}
	mk_jid_unref(&author);
	mk_jid_unref(&bare);
	return n;
}

void names_free(struct names *n)
{
	mk_free(n->sender);
	mk_free(n->group);
}
