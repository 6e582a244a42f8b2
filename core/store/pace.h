/*
 * store/pace.h - slows senders down for a node or a region that is short of room
 *
 * A shortage (meerkat/admission.h) is the time that a sender's share of messages must last. He may use the
 * share at once, and then goes on evenly. A large message counts as several. Any thread.
 */
#ifndef MK_STORE_PACE_H
#define MK_STORE_PACE_H

#include <meerkat/admission.h>

/* Until when some sender is paced. 0 after that has been noticed. */
extern _Atomic mk_usec mk_pace_until;

/* Paces all senders for so long. It replaces the last call. */
void mk_pace_all(uint32_t shortage, mk_usec duration);
/* The shortage of that call, or 0 after its time. */
uint32_t mk_pace_of_all(void);
/* Counts a message, of which the sender's share has `most`. */
void mk_pace_charge(uint64_t sender, size_t bytes, uint32_t most);
bool mk_pace_allows(uint64_t sender);

#endif
