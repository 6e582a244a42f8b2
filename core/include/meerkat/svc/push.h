/*
 * meerkat/svc/push.h - "push-sender", version 1: delivering notifications without an app server
 *
 * The plugin `push` stores devices, and decides who is notified of what. Usually it publishes a notification
 * to the address that the device named (XEP-0357). A sender takes over that step for the devices that it
 * recognises. The address then is only a name: it need not exist, and another plugin may claim it.
 *
 *	static const struct mk_push_sender_svc sender = { sizeof sender, takes, check, send };
 *	mk_service_offer(i, MK_PUSH_SENDER, 1, &sender);
 */
#ifndef MK_SVC_PUSH_H
#define MK_SVC_PUSH_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

#define MK_PUSH_SENDER "push-sender"

/* What a client said in <enable/>. Borrowed for the call. */
struct mk_push_device {
	uint32_t size;
	const struct mk_jid *user;     /* bare                                  */
	const char *service, *node;
	const struct mk_elem *options; /* the form of publish-options, or NULL  */
	/* Of a push node: the local domain of the PubSub service, and user is the publisher, who
	 * may be of any server. Otherwise NULL. */
	const char *domain;
};

enum mk_push_kind { MK_PUSH_MESSAGE, MK_PUSH_CALL, MK_PUSH_CALL_END };
/* Borrowed for the call. It has only what the settings of `push` allow to leave the server. */
struct mk_push_notification {
	uint32_t size, kind;           /* enum mk_push_kind                     */
	uint32_t count;                /* of messages                           */
	struct mk_str sender, body;    /* n 0: not to be told                   */
	struct mk_str call_id;         /* XEP-0353                              */
	/* A form whose fields an app gets as data, in place of the above; or NULL. */
	const struct mk_elem *data;
	struct mk_str sender_name, group_name; /* n 0: none                     */
};

enum mk_push_outcome {
	MK_PUSH_SENT,
	MK_PUSH_SKIPPED,               /* the device gets no notification of this kind */
	MK_PUSH_RETRY,                 /* an outage, a rate limit, a fault of ours: `push` tries again */
	MK_PUSH_REJECTED,              /* another attempt would fail, too; the device stays */
	MK_PUSH_GONE,                  /* the device is removed                 */
};
struct mk_push_result {
	uint32_t size, outcome;        /* enum mk_push_outcome                  */
	const char *detail;            /* for the operator; may be NULL         */
	int64_t retry_after_ms;        /* RETRY: not earlier than this; or 0    */
	/* GONE: since when (ms since 1970), or 0. A device that was enabled after that time stays. */
	int64_t gone_since_ms;
};
/* The result is borrowed. */
typedef void mk_push_done_fn(const struct mk_push_result *result, void *data);

/* i is the sender's instance. */
struct mk_push_sender_svc {
	uint32_t size;
	/* Whether d is this sender's, even if its options are wrong. Workers and jobs. */
	bool (*takes)(struct mk_inst *i, const struct mk_push_device *d);
	/* For a device that it takes. True, and *text_out names the way of its notifications. False, and
	 * *text_out says what is wrong: <enable/> is refused with that. The text is in a.
	 * Workers and jobs. */
	bool (*check)(struct mk_inst *i, const struct mk_push_device *d, struct mk_arena *a,
		const char **text_out);
	/* On a worker; must not block. done runs exactly once on this worker, possibly before send returns,
	 * and by mk_inst_deadline when the server stops. */
	void (*send)(struct mk_inst *i, const struct mk_push_device *d, const struct mk_push_notification *n,
		mk_push_done_fn *done, void *data);
};

MK_END_DECLS
#endif
