/*
 * blocking/workarounds.c - what differs with `compatibility: mongooseim`
 */
#include "workarounds.h"

struct mk_workaround wa_pushes = MK_WORKAROUND("blocking.pushes", 0,
	"A push of the block list follows the result, and a change of a privacy list causes none.");
struct mk_workaround wa_privacy_lists = MK_WORKAROUND("blocking.privacy-lists", 0,
	"An active list also stops the server's empty results, and removing an unknown list succeeds.");
struct mk_workaround wa_lenient = MK_WORKAROUND("blocking.lenient", MK_WEAKENS,
	"Errors pass a rule for messages, blocking does not take back directed presence, and a blocked "
	"sender gets an error only while the user is online.");

struct mk_workaround *const workarounds[] = { &wa_pushes, &wa_privacy_lists, &wa_lenient, NULL };
