/*
 * meerkat/svc/caps.h - "svc:caps/1": what clients can do (XEP-0115, 0390), for other plugins
 *
 * A client's presence names its capabilities by a hash. The plugin that gives this service asks
 * the client once for each hash, and checks the answer. Until then they are not known.
 * Functions take the instance that mk_service_get gave.
 */
#ifndef MK_SVC_CAPS_H
#define MK_SVC_CAPS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

enum mk_caps_answer {
	MK_CAPS_UNKNOWN = -1,          /* not advertised, or not resolved yet   */
	MK_CAPS_NO = 0,
	MK_CAPS_YES = 1,
};
typedef void mk_caps_feature_fn(void *arg, struct mk_str feature);

struct mk_caps_svc {
	uint32_t size;
	/* Whether the client of s has a feature, such as "urn:xmpp:avatar:metadata+notify". Takes no
	 * lock. At the home of s. */
	enum mk_caps_answer (*session_has)(struct mk_inst *i, const struct mk_session *s,
		struct mk_str feature);
	/* Like session_has, for the local or federated client that sent this presence. Any thread. */
	enum mk_caps_answer (*presence_has)(struct mk_inst *i, const struct mk_stanza *presence,
		struct mk_str feature);
	/* Calls fn for each feature that ends in suffix (n 0: for all), in a fixed order. Returns false
	 * if the capabilities are unknown. feature is valid only during the call. */
	bool (*session_each)(struct mk_inst *i, const struct mk_session *s, struct mk_str suffix,
		mk_caps_feature_fn *fn, void *arg);
	bool (*presence_each)(struct mk_inst *i, const struct mk_stanza *presence,
		struct mk_str suffix, mk_caps_feature_fn *fn, void *arg);
	/* For a presence that a client elsewhere has sent to user (bare) earlier, and whose
	 * capabilities are MK_CAPS_UNKNOWN now, as after an upgrade: looks them up in storage, or asks the
	 * client. Watchers are told once they are known, never from within this call. At user's home. */
	void (*presence_look_up)(struct mk_inst *i, const struct mk_jid *user, struct mk_stanza *presence);
};

/*
 * "svc:caps-watch/1": offer it to be notified when capabilities are resolved that were unknown when
 * their presence arrived. Capabilities that were already known cause no notification: read them in
 * a handler of that presence.
 */
struct mk_caps_watch_svc {
	uint32_t size;
	/* presence is from a client of the account user (bare), or was sent to that account by a client
	 * elsewhere with which it has a subscription. Runs at the home of user. */
	void (*known)(struct mk_inst *i, const struct mk_jid *user, struct mk_stanza *presence);
};

MK_END_DECLS
#endif
