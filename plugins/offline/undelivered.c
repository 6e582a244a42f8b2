/*
 * offline/undelivered.c - errors for messages that were accepted, and will never be delivered. In jobs.
 *
 * An error has only the addresses and the id of its message, because retention has deleted the text.
 */
#include "offline.h"

#include <meerkat/bounce.h>
#include <meerkat/rate.h>
#include <meerkat/rights.h>

#define NS_MUC_USER "http://jabber.org/protocol/muc#user"
#define HOUR_MS INT64_C(3600000)
#define DAY_MS (24 * HOUR_MS)
/* Errors wait in their recipient's offline storage, and a lower retention can delete millions at once. */
enum { CHAT_PER_DAY = 25, SENDER_PER_DAY = 100, SERVER_PER_DAY = 1000, ALL_PER_HOUR = 10000 };

static struct mk_rate *rate; /* of all host types, and never freed */

void undelivered_load(void)
{
	if (rate == NULL)
		rate = mk_rate_new();
}

void undelivered_return(const struct mk_jid *sender, const struct mk_jid *recipient, const char *id,
	const char *text)
{
	struct mk_stanza *message = mk_stanza_new(MK_MESSAGE, "chat", sender, recipient);

	if (id != NULL)
		mk_stanza_set_id(message, id);
	struct mk_stanza *error = mk_stanza_error(message, MK_ERR_SERVICE_UNAVAILABLE, text);

	mk_send_late_refusal(&error);
	mk_stanza_unref(&message);
}

/* Reactions, corrections and retractions may have a body too. A room may remove an occupant for an error. */
static bool is_direct_content(const struct mk_elem *message)
{
	const char *type = mk_elem_attr(message, "type");

	return (type == NULL || mk_streq(type, "chat") || mk_streq(type, "normal")) &&
		mk_message_contains(message, MK_CONTENT_SHOWN) &&
		!mk_message_contains(message, MK_CONTENT_OTHER) &&
		mk_elem_child(message, "x", NS_MUC_USER) == NULL;
}

static bool take_turn(struct mk_arena *a, const struct mk_jid *sender, const struct mk_jid *account)
{
	const int64_t now_ms = mk_now_usec() / 1000;
	const char *chat = mk_arena_printf(a, "%s %s", mk_jid_full(sender), mk_jid_full(account));
	const char *server = mk_str_copy(a, mk_jid_domain(sender)).p;

	return mk_rate_take(rate, chat, CHAT_PER_DAY, DAY_MS, now_ms) &&
		mk_rate_take(rate, mk_jid_full(sender), SENDER_PER_DAY, DAY_MS, now_ms) &&
		(mk_domain_type(sender) != NULL ||
			mk_rate_take(rate, server, SERVER_PER_DAY, DAY_MS, now_ms)) &&
		mk_rate_take(rate, NULL, ALL_PER_HOUR, HOUR_MS, now_ms);
}

void undelivered_expired(struct mk_inst *, struct mk_store *st, const struct mk_jid *account, int64_t uid,
	const struct mk_elem *message)
{
	const char *from = mk_elem_attr(message, "from");
	struct mk_jid *sender;

	if (!is_direct_content(message) || from == NULL || mk_jid_parsez(from, &sender) < 0)
		return;
	struct mk_jid *bare = mk_jid_to_bare(sender);

	/* A new owner of the sender's name must not learn to whom the former one has written. */
	if (mk_jid_local(bare).n != 0 && !mk_jid_eq(bare, account) &&
		take_turn(mk_store_arena(st), bare, account) &&
		(mk_domain_type(bare) == NULL || mk_account_removed_since(st, bare, uid) == 0))
		undelivered_return(sender, account, mk_elem_attr(message, "id"),
			"The message has expired before its recipient came for it.");
	mk_jid_unref(&bare);
	mk_jid_unref(&sender);
}
