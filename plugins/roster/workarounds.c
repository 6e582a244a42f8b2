/*
 * roster/workarounds.c - what differs with `compatibility: mongooseim`
 */
#include "workarounds.h"

struct mk_workaround wa_push_to_all = MK_WORKAROUND("roster.push-to-all", 0,
	"Every session gets pushes, even if it has not requested the roster.");
struct mk_workaround wa_requests = MK_WORKAROUND("roster.requests", 0,
	"A request with an old version gets the whole roster, one for another user's roster gets "
	"`forbidden`, and removing an unknown contact succeeds.");

struct mk_workaround *const workarounds[] = { &wa_push_to_all, &wa_requests, NULL };
