/*
 * plugin/workaround_table.c - the workarounds of the core itself
 */
#include "plugin/workaround.h"

#include "base/ban.h"

struct mk_workaround mk_core_workarounds[MK_WA_COUNT] = {
	[MK_WA_ANONYMOUS_DOMAINS] = MK_WORKAROUND("core.anonymous-domains", 0,
		"A domain whose only mechanism is ANONYMOUS can't get accounts."),
	[MK_WA_BEFORE_PRESENCE] = MK_WORKAROUND("core.before-presence", 0,
		"A session gets messages to the bare address before it sends presence, including those "
		"that a session which it replaces has not acknowledged."),
	[MK_WA_CHANNEL_BINDING] = MK_WORKAROUND("core.channel-binding", MK_WEAKENS,
		"Where tls-exporter is possible it is the only channel binding, so a client that has only "
		"tls-server-end-point logs in without one."),
	[MK_WA_ERROR_CODES] = MK_WORKAROUND("core.error-codes", 0,
		"Stanza errors have the attribute `code`, and `internal-server-error` has the type `wait`."),
	[MK_WA_ERROR_PAYLOAD] = MK_WORKAROUND("core.error-payload", 0,
		"Errors for IQs and messages quote the payload before `<error/>`, unless it has a "
		"password."),
	[MK_WA_EXTRA_MECHANISMS] = MK_WORKAROUND("core.extra-mechanisms", 0,
		"Mechanisms that only MongooseIM has are offered, such as HT-SHA-384-NONE and "
		"HT-SHA-3-512-EXPR."),
	[MK_WA_KICK_CONFLICT] = MK_WORKAROUND("core.kick-conflict", 0,
		"A session that an administrator ends gets `conflict` instead of `policy-violation`."),
	[MK_WA_LENIENT_STANZAS] = MK_WORKAROUND("core.lenient-stanzas", 0,
		"An IQ needs no id, and presence may have the type `available`."),
	[MK_WA_LOGIN_RETRY] = MK_WORKAROUND("core.login-retry", MK_FOR_APPS,
		"A login that can't be checked now gets a stream error if the app would not try again after "
		"`<failure/>`: Monal, and SASL2 clients without a user agent, such as Gajim and Dino."),
	[MK_WA_NFKC_RESOURCES] = MK_WORKAROUND("core.nfkc-resources", 0,
		"Resources also pass SASLprep, which turns unusual spaces such as U+1680 into plain ones."),
	[MK_WA_REMOTE_LIGHT_ROOMS] = MK_WORKAROUND("core.remote-light-rooms", MK_WEAKENS,
		"A `groupchat` message from another server to an account is delivered as one of a MUC Light "
		"room, although nothing proves that the user is a member."),
	[MK_WA_STREAM_ERRORS] = MK_WORKAROUND("core.stream-errors", 0,
		"Stream errors have MongooseIM's conditions, such as `xml-not-well-formed` and "
		"`encryption-required`."),
	[MK_WA_STRICT_SASL2] = MK_WORKAROUND("core.strict-sasl2", 0,
		"SASL2 is offered only with TLS, and the id of a user agent must be a random UUID."),
	[MK_WA_STRICT_STREAMS] = MK_WORKAROUND("core.strict-streams", 0,
		"A stream must have version 1.0, its `from` must be the user who logs in, and a stanza's "
		"`from` can't name another resource."),
	[MK_WA_TRAFFIC_METRICS] = MK_WORKAROUND("core.traffic-metrics", 0,
		"The number and the sizes of clients' stanzas are measured."),
	[MK_WA_UNDERSCORES] = MK_WORKAROUND(MK_UNDERSCORES_WORKAROUND, 0,
		"All domains may contain `_` if this is on for any host type when the server starts."),
	[MK_WA_UNKNOWN_ELEMENTS] = MK_WORKAROUND("core.unknown-elements", 0,
		"After the login, an unknown element does not end the stream."),
	[MK_WA_UNKNOWN_REQUESTS] = MK_WORKAROUND("core.unknown-requests", 0,
		"An unknown request to the server gets `feature-not-implemented`, and one without a "
		"namespace gets `bad-request`."),
};
