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

MK_END_DECLS
#endif
