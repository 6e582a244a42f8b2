/*
 * meerkat/admission.h - whether the server has room for another message
 *
 * While storage is too far behind, the core reads XML streams more slowly, and the functions of send.h refuse
 * messages. A plugin that takes messages in another way, as by HTTP, and then calls mk_send or mk_append, has
 * to ask first.
 */
#ifndef MK_ADMISSION_H
#define MK_ADMISSION_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* Counts a message of so many bytes for the bare address of sender. False: refuse it, and let the sender try
 * again later; over HTTP with status 503. Any thread. */
MK_API MK_MUST_USE bool mk_admit_message(const struct mk_jid *sender, size_t bytes);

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
