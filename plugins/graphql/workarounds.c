/*
 * graphql/workarounds.c - what differs with `compatibility: mongooseim`
 */
#include "workarounds.h"
#include "../lib/sse/sse.h"

struct mk_workaround wa_answers = MK_WORKAROUND("graphql.answers", 0,
	"Values and error codes are MongooseIM's: for example, times have six decimals, and a list has at "
	"most 50 messages.");
struct mk_workaround wa_documents = MK_WORKAROUND("graphql.documents", 0,
	"Documents may have conflicting fields in fragments of different types, and domains with `_` or "
	"`@`.");
struct mk_workaround wa_ban = MK_WORKAROUND("graphql.ban", MK_WEAKENS,
	"`banUser` replaces the password instead of suspending the account, so a new password ends the "
	"ban.");
struct mk_workaround wa_contacts = MK_WORKAROUND("graphql.contacts", 0,
	"`DECLINE` removes a contact who has no subscription, and a mutual subscription is pushed after "
	"its contact.");
struct mk_workaround wa_existence = MK_WORKAROUND("graphql.existence", MK_WEAKENS,
	"`addContact`, `getLast` and `getVcard` refuse an address that is no local account, so users learn "
	"which accounts exist.");
struct mk_workaround wa_export = MK_WORKAROUND("graphql.export", 0,
	"`retrievePersonalData` writes a ZIP file instead of returning the data.");
struct mk_workaround wa_global_bin = MK_WORKAROUND("graphql.global-bin", 0,
	"`flushGlobalBin` empties the bins of all host types for which this is on.");
struct mk_workaround wa_last_activity = MK_WORKAROUND("graphql.last-activity", MK_WEAKENS,
	"`getLast` needs no subscription within the user's domain.");
struct mk_workaround wa_metrics = MK_WORKAROUND("graphql.metrics", 0,
	"The metrics include MongooseIM's, such as total and unique sessions.");
struct mk_workaround wa_old_users = MK_WORKAROUND("graphql.old-users", MK_WEAKENS,
	"`listOldUsers` and `removeOldUsers` include accounts from before the time that were never used, "
	"and a removal without a domain covers all domains.");
struct mk_workaround wa_raw_tokens = MK_WORKAROUND("graphql.raw-tokens", 0,
	"`requestToken` returns tokens with NUL characters, which an app has to encode in base64 for "
	"X-OAUTH.");
struct mk_workaround wa_rooms = MK_WORKAROUND("graphql.rooms", 0,
	"Operations on rooms follow MongooseIM's rules: for example, the owner's clients enter an instant "
	"room, and a kick needs a moderator inside.");
struct mk_workaround wa_all_messages = MK_WORKAROUND_REF("client-api.all-messages");

struct mk_workaround *const workarounds[] = { &wa_answers, &wa_documents, &wa_ban, &wa_contacts,
	&wa_existence, &wa_export, &wa_global_bin, &wa_last_activity, &wa_metrics, &wa_old_users, &wa_rooms,
	&wa_raw_tokens, &wa_all_messages, NULL };
_Static_assert(sizeof workarounds <= 32 * sizeof(void *), "call.workarounds has a bit for each");
