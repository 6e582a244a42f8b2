/*
 * push/payload.h - the content of a notification
 *
 * That is the summary form of XEP-0357, or, for a device that gave a key, encrypted JSON as Tigase's
 * extensions define it (tigase:push:encrypt:0, tigase:push:jingle:0, tigase:push:priority:0).
 */
#ifndef PUSH_PAYLOAD_H
#define PUSH_PAYLOAD_H

#include <meerkat/svc/push.h>

#include "calls.h"
#include "names.h"

#define NS_ENCRYPT  "tigase:push:encrypt:0"
#define NS_JINGLE   "tigase:push:jingle:0"
#define NS_PRIORITY "tigase:push:priority:0"

struct payload {
	const struct mk_stanza *message;       /* NULL: a test, which has only `text` */
	uint32_t count;
	enum call_step step;
	const struct mk_jid *caller;   /* if step is not CALL_NONE              */
	bool is_call_data;             /* by `calls: hints`; step is CALL_NONE  */
	bool is_jmi;                   /* a proposal, by a rule's action `jingle` */
	bool shows_call_end;           /* a browser has to show every notification */
	struct names names;
	/* the operator's settings */
	bool shows_sender, shows_body, shows_fallback, shows_names;
	const char *text;              /* may be NULL                           */
};

/* What is wrong with the <encrypt/> in enable, for the client; NULL if nothing is, or if there is none. */
const char *payload_check(const struct mk_elem *enable);
/* Whether the device has asked for notifications that make it ring by themselves, or show their content. */
bool payload_is_voip(const struct mk_elem *enable);
bool payload_is_encrypted(const struct mk_elem *enable);
/* Fills notification for the device that sent enable. */
void payload_write(struct mk_elem *notification, const struct mk_elem *enable, const struct payload *p);
/* The same for a device of a sender (sender.h), and back. *out borrows from notification. */
void payload_write_plain(struct mk_elem *notification, const struct payload *p);
void payload_read(const struct mk_elem *notification, struct mk_push_notification *out);

#endif
