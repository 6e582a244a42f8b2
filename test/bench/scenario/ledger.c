/*
 * scenario/ledger.c - which message has reached whom
 *
 * The id of a message holds the index of its entry. Entries stay until the run ends, so that a late duplicate
 * is recognised: 48 bytes for each message in a circle of up to 64.
 */
#include "run.h"

#include "../stamp.h"

#include <stdio.h>

#define LOSSES_SHOWN 5

struct entry {
	uint64_t due;
	size_t bits;            /* in ledger.bits: two for each member of the circle */
	uint32_t sender;        /* in run.users                                      */
	uint32_t missing;       /* recipients                                        */
	bool is_for_room, is_acknowledged, is_resent, is_refused;
	bool is_for_absent;     /* its latency would be the recipient's time offline */
};

enum { AWAITED = 1, SEEN_LIVE = 2 };

#define MEMBERS_PER_WORD 32

static bool has_bit(const struct ledger *l, const struct entry *e, uint32_t member, uint64_t bit)
{
	return l->bits[e->bits + member / MEMBERS_PER_WORD] >> member % MEMBERS_PER_WORD * 2 & bit;
}

static void flip_bit(struct ledger *l, const struct entry *e, uint32_t member, uint64_t bit)
{
	l->bits[e->bits + member / MEMBERS_PER_WORD] ^= bit << member % MEMBERS_PER_WORD * 2;
}

/* The first half of an id. It looks random, as the ids of clients do, and proves that the id is ours. */
static uint64_t check_value(const struct ledger *l, uint32_t entry)
{
	return scramble(l->key + entry);
}

static void write_id(const struct ledger *l, uint32_t entry, char *id)
{
	stamp_write(id, 16, check_value(l, entry));
	stamp_write(id + 16, 16, check_value(l, entry) ^ l->key ^ entry);
	id[MESSAGE_ID_LEN] = '\0';
}

uint32_t ledger_add(struct user *sender, uint64_t due, bool is_for_room, char *id)
{
	struct run *r = sender->run;
	struct ledger *l = &r->ledger;
	size_t words = (sender->circle->size + MEMBERS_PER_WORD - 1) / MEMBERS_PER_WORD;

	if (l->n_entries == l->entry_capacity) {
		l->entry_capacity += l->entry_capacity / 2 + 1024;
		l->entries = bench_grow(l->entries, l->entry_capacity * sizeof(*l->entries));
	}
	if (l->n_words + words > l->word_capacity) {
		l->word_capacity += l->word_capacity / 2 + 1024 * words;
		l->bits = bench_grow(l->bits, l->word_capacity * sizeof(*l->bits));
	}
	l->entries[l->n_entries] = (struct entry){
		.due = due, .bits = l->n_words, .sender = (uint32_t)(sender - r->users),
		.is_for_room = is_for_room,
	};
	while (words-- > 0)
		l->bits[l->n_words++] = 0;
	metric_count(sender, METRIC_SENT, 1);
	write_id(l, l->n_entries, id);
	return l->n_entries++;
}

void ledger_expect(uint32_t entry, struct user *recipient)
{
	struct ledger *l = &recipient->run->ledger;
	struct entry *e = &l->entries[entry];

	flip_bit(l, e, user_member(recipient), AWAITED);
	e->missing++;
	e->is_for_absent = !e->is_for_room && !recipient->is_available;
	recipient->awaited++;
	metric_count(recipient, METRIC_EXPECTED, 1);
}

struct user *ledger_sender(const struct run *r, uint32_t entry)
{
	return &r->users[r->ledger.entries[entry].sender];
}

uint32_t ledger_find(const struct user *u, struct span id)
{
	const struct ledger *l = &u->run->ledger;
	uint64_t check, entry;

	if (id.len != MESSAGE_ID_LEN || !stamp_read(id.data, 16, &check) ||
	    !stamp_read(id.data + 16, 16, &entry))
		return NO_ENTRY;
	entry ^= check ^ l->key;
	if (entry >= l->n_entries || check != check_value(l, (uint32_t)entry) ||
	    ledger_sender(u->run, (uint32_t)entry)->circle != u->circle)
		return NO_ENTRY;
	return (uint32_t)entry;
}

void ledger_acknowledged(struct run *r, uint32_t entry)
{
	struct entry *e = &r->ledger.entries[entry];

	e->is_acknowledged = true;
	r->ledger.last_progress = r->bench->now;
	metric_record(ledger_sender(r, entry), METRIC_ACKNOWLEDGED, e->due);
}

void ledger_resent(struct run *r, uint32_t entry)
{
	r->ledger.entries[entry].is_resent = true;
	metric_count(ledger_sender(r, entry), METRIC_RESENT, 1);
}

static void stop_waiting(struct user *u, struct entry *e)
{
	flip_bit(&u->run->ledger, e, user_member(u), AWAITED);
	e->missing--;
	u->awaited--;
	u->run->ledger.last_progress = user_now(u);
}

/* The sender knows that the message has not arrived, so it is not lost. */
void ledger_refused(struct run *r, uint32_t entry)
{
	struct entry *e = &r->ledger.entries[entry];
	struct user *sender = ledger_sender(r, entry);

	metric_count(sender, METRIC_REFUSED, !e->is_refused);
	e->is_refused = true;
	for (uint32_t member = 0; e->missing > 0; member++) {
		if (has_bit(&r->ledger, e, member, AWAITED))
			stop_waiting(&sender->circle->members[member], e);
	}
}

/* An archive repeats messages by design, so only live deliveries can be duplicates. */
bool ledger_received(struct user *u, uint32_t entry, enum arrival how)
{
	struct ledger *l = &u->run->ledger;
	struct entry *e = &l->entries[entry];
	uint32_t member = user_member(u);

	if (how == ARRIVED_LIVE && has_bit(l, e, member, SEEN_LIVE))
		metric_count(u, e->is_resent ? METRIC_RESENT_DUPLICATES : METRIC_DUPLICATES, 1);
	else if (how == ARRIVED_LIVE)
		flip_bit(l, e, member, SEEN_LIVE);
	if (!has_bit(l, e, member, AWAITED))
		return false;
	stop_waiting(u, e);
	metric_count(u, METRIC_RECEIVED, 1);
	metric_count(u, METRIC_CAUGHT_UP, how == ARRIVED_FROM_ARCHIVE);
	if (!e->is_for_absent)
		metric_record(u, METRIC_DELIVERY, e->due);
	return true;
}

static void show_loss(const struct run *r, uint32_t entry)
{
	const struct entry *e = &r->ledger.entries[entry];
	const struct user *sender = ledger_sender(r, entry);
	char id[MESSAGE_ID_LEN + 1], from[ADDRESS_MAX], to[ADDRESS_MAX];
	uint32_t member = 0;

	while (!has_bit(&r->ledger, e, member, AWAITED))
		member++;
	write_id(&r->ledger, entry, id);
	fprintf(stderr, "meerkat-bench: lost: %s message %s from %s to %s, due at %.3f s, %sacknowledged\n",
	        e->is_for_room ? "room" : "chat", id, user_address(sender, from),
	        user_address(&sender->circle->members[member], to), (double)(e->due - r->bench->begun) / 1e9,
	        e->is_acknowledged ? "" : "not ");
}

void ledger_close(struct run *r)
{
	int shown = 0;

	for (uint32_t i = 0; i < r->ledger.n_entries; i++) {
		const struct entry *e = &r->ledger.entries[i];

		if (e->missing == 0)
			continue;
		metric_count(ledger_sender(r, i), METRIC_LOST, e->missing);
		if (e->is_acknowledged)
			metric_count(ledger_sender(r, i), METRIC_LOST_ACKNOWLEDGED, e->missing);
		if (shown++ < LOSSES_SHOWN)
			show_loss(r, i);
	}
}
