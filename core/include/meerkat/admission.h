/*
 * meerkat/admission.h - whether the server has room for another message
 *
 * While storage is too far behind, the core reads XML streams more slowly, the functions of send.h refuse
 * messages, and the plugin http refuses requests. Only a plugin that takes messages in another way, as from a
 * socket of its own, has to ask.
 *
 * A sender is mk_jid_hash of an account, or the hash of any other name. Any thread.
 */
#ifndef MK_ADMISSION_H
#define MK_ADMISSION_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* False: refuse the input, and let the sender try again later. Input that is not a message is refused only
 * after the rows that were charged to its sender have used up his share. */
MK_API MK_MUST_USE bool mk_admit_input(uint64_t sender, size_t bytes, bool is_message);
/* Whether rows are being charged to their senders. */
MK_API bool mk_storage_is_behind(void);
/* Charges the work of this thread to sender, with the stanzas, jobs and rows that it causes. Returns the
 * previous sender, whom the caller has to restore. */
MK_API uint64_t mk_charge_to(uint64_t sender);
/* For a job that holds up a login. While this is on, the thread's mk_append_wait fails at once if storage is
 * behind and its oldest rows have waited for two seconds. */
MK_API void mk_append_wait_briefly(bool is_on);

/*
 * For a plugin that takes messages from a link which it must always read, as between regions: how short of
 * room this node or another one of its cluster is. 0: there is room. Otherwise a sender's next 32 messages
 * should take so many milliseconds. With MK_SHORTAGE_MAX, no more should come. Any thread.
 */
#define MK_SHORTAGE_MAX 10000u
MK_API uint32_t mk_admission_shortage(void);
/* At the other end of that link: slows an account down on this node, for a while. False: it was slowed
 * down a moment ago, so other nodes need not be told again. Any thread. */
MK_API bool mk_admission_slow_down(const struct mk_jid *sender, uint32_t shortage);

MK_END_DECLS
#endif
