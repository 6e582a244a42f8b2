/*
 * push/sender.h - devices whose notifications a plugin of this server delivers (meerkat/svc/push.h)
 */
#ifndef PUSH_SENDER_H
#define PUSH_SENDER_H

#include <meerkat/svc/push.h>

#include "device.h"

/* Valid until the callback returns. */
struct sender {
	const struct mk_push_sender_svc *svc;
	struct mk_inst *inst;
	struct mk_push_device device;
};

/* Workers and jobs. False: the device's notifications are published to its address. options may be NULL. */
bool sender_find(struct mk_inst *i, const struct mk_jid *user, const char *service, const char *node,
	const struct mk_elem *options, struct sender *out);
bool sender_of(struct mk_inst *i, const struct mk_jid *user, const struct device *d, struct sender *out);
/* Workers and jobs. False: a sender takes d and can't use it, or its service can't be one. *text_out, in a,
 * is that sender's text or the reason; else NULL. */
bool sender_check(struct mk_inst *i, const struct mk_jid *user, const struct device *d, struct mk_arena *a,
	const char **text_out);
/*
 * For a device that no sender takes: whether it has a token of Apple or Google, and names a service of this
 * server that can't use one. Its answer would disable the device, though only the operator's settings are
 * at fault.
 */
bool sender_is_missing(struct mk_inst *i, const struct mk_jid *service, const struct mk_elem *options);
#define SENDER_MISSING "the plugin app-push is not running, or its `hosts` lack the device's address"

#endif
