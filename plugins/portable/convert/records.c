/*
 * convert/records.c - rows from what ejabberd and MongooseIM store, in whichever database
 *
 * The readers of Mnesia dumps, Cassandra, Elasticsearch and Riak call these between sorted_begin and
 * sorted_convert.
 */
#include "../../lib/text/text.h"
#include "convert.h"

#include "base/ban.h"

const char *record_xml(struct mk_arena *a, const struct mk_elem *e)
{
	return str_text(a, mk_elem_write(a, e));
}

/* ---- accounts ------------------------------------------------------------------------------------ */

/* The letter at the position of an atom among names; the first if it is not among them. */
static const char *letter(struct mk_arena *a, const struct term *t, const char *const *names,
	const char *letters)
{
	for (size_t k = 0; names[k] != NULL; k++)
		if (strcmp(term_text(a, t), names[k]) == 0)
			return mk_arena_strndup(a, letters + k, 1);
	return mk_arena_strndup(a, letters, 1);
}

void record_roster(struct mk_arena *a, struct owner o, const struct term *t)
{
	static const char *const states[] = { "none", "both", "from", "to", NULL };
	static const char *const asks[] = { "none", "subscribe", "unsubscribe", "both", "out", "in", NULL };
	const char *groups = "";

	if (t == NULL || t->type != TERM_TUPLE || t->n < 8) {
		out_left("contacts in a form that is not known");
		return;
	}
	for (const struct term *g = term_at(term_at(t, 7), 0); g != NULL; g = g->next)
		groups = mk_arena_printf(a, "%s%s%s", groups, *groups != '\0' ? "\x01" : "", g->text);
	sorted_row(&tables.roster, o, "", term_jid(a, term_at(t, 3)), term_text(a, term_at(t, 4)),
		letter(a, term_at(t, 5), states, "NBFT"), letter(a, term_at(t, 6), asks, "NSUBOI"), groups,
		term_text(a, term_at(t, 8)));
}

/* {listitem, Type, Value, Action, Order, All, Iq, Message, PresenceIn, PresenceOut} */
void record_privacy_list(struct mk_arena *a, struct owner o, const char *name, const struct term *items,
	const char *default_name)
{
	int64_t at = 0;                /* of rules with one order, the first decides */

	for (const struct term *i = term_at(items, 0); i != NULL; i = i->next) {
		const struct term *value = term_at(i, 2);
		const char *flag[5];

		if (i->type != TERM_TUPLE || i->n < 10) {
			out_left("rules of privacy lists in a form that is not known");
			continue;
		}
		for (unsigned k = 0; k < 5; k++)
			flag[k] = strcmp(term_text(a, term_at(i, 5 + k)), "true") == 0 ? "t" : "f";
		int64_t order = term_at(i, 4)->number;

		sorted_row(&tables.lists, o, mk_arena_printf(a, "%s\x01%s%s", name, sorted_number(a, order),
			sorted_number(a, at++)), name, term_text(a, term_at(i, 1)),
			value->type == TERM_TUPLE ? term_jid(a, value) : term_text(a, value),
			term_text(a, term_at(i, 3)), mk_arena_printf(a, "%lld", (long long)order), flag[0],
			flag[1], flag[2], flag[3], flag[4], default_name);
	}
}

void record_offline(struct mk_arena *a, struct owner o, struct mk_elem *message, const char *from,
	int64_t usec, int64_t expire_usec)
{
	const char *when = sorted_number(a, usec);

	if (message != NULL)
		sorted_row(&tables.offline, o, when, record_xml(a, message), when,
			sorted_number(a, expire_usec), from);
}

struct mk_elem *last_activity(struct mk_arena *a, int64_t seconds, struct mk_str status)
{
	struct mk_elem *e = mk_elem_new(a, "query", "jabber:iq:last");
	char stamp[32];

	if (seconds <= 0 || seconds > UINT32_MAX) {
		out_left("times of last activity that are not valid");
		return NULL;
	}
	mk_time_format(stamp, seconds * 1000);
	mk_elem_set(e, "stamp", stamp);
	if (status.n != 0)
		mk_elem_text_add(e, status);
	return e;
}

void record_last(struct mk_arena *a, struct owner o, int64_t seconds, struct mk_str status)
{
	sorted_row(&tables.last, o, "", mk_arena_printf(a, "%lld", (long long)seconds), str_text(a, status));
}

/* ---- MongooseIM's archives ------------------------------------------------------------------------- */

void record_archived(struct mk_arena *a, struct mk_str owner, int64_t id, struct mk_str source,
	struct mk_str remote, struct mk_str message)
{
	struct owner o = owner_of_jid(a, owner), from = owner_of_jid(a, source);
	struct mk_elem *e = stored_stanza(a, message);
	bool is_outgoing = strcmp(o.name, from.name) == 0 && strcmp(o.host, from.host) == 0;

	if (e == NULL)
		return;
	/* MongooseIM takes the sender from this column too, whatever the stored stanza says. */
	if (source.n != 0)
		mk_elem_set(e, "from", str_text(a, source));
	if (mk_elem_attr(e, "to") == NULL)
		mk_elem_set(e, "to", str_text(a, is_outgoing && remote.n != 0 ? remote : owner));
	sorted_row(&tables.archive, o, sorted_number(a, id), mk_arena_printf(a, "%lld", (long long)id),
		record_xml(a, e));
}

void record_room_message(struct mk_arena *a, struct mk_str room, int64_t id, struct mk_str nick,
	struct mk_str sender, struct mk_str message)
{
	struct mk_elem *e = stored_stanza(a, message);

	if (e != NULL)
		sorted_row(&tables.said, owner_of_jid(a, room), sorted_number(a, id),
			mk_arena_printf(a, "%lld", (long long)id), record_xml(a, e), str_text(a, nick),
			str_text(a, sender));
}
