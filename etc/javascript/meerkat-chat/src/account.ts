// Requests about the user's account: her block list, her reports, and her devices for push.

import xml from "@xmpp/xml";
import { ChatError } from "./errors.js";
import { domainOf, NS } from "./form.js";
import { ask, DISCO, submit } from "./queries.js";
import type { Session } from "./session.js";
import type { Message, PushDevice, Report } from "./types.js";

const PUSH = "urn:xmpp:push:0";
const REPORTING = "urn:xmpp:reporting:1";

/** Without the plugin, nobody is blocked. */
export async function readBlocked(session: Session): Promise<string[]> {
	const payload = xml("blocklist", { xmlns: NS.blocking });
	try {
		const { answer } = await ask(session, "blocking", { what: "The block list", type: "get", payload });
		return (answer.getChild("blocklist")?.getChildren("item") ?? []).flatMap(
			({ attrs }) => attrs.jid ?? [],
		);
	} catch (error) {
		if (error instanceof ChatError && error.code === "unsupported") return [];
		throw error;
	}
}

export async function setBlocked(session: Session, jid: string, isBlocked: boolean): Promise<void> {
	const payload = xml(isBlocked ? "block" : "unblock", { xmlns: NS.blocking }, xml("item", { jid }));
	await ask(session, "blocking", { what: `The change of the block of ${jid}`, type: "set", payload });
}

export async function reportMessage(
	session: Session,
	user: string,
	{ from, chat, type, cursor }: Message,
	{ reason = "spam", text }: Report,
): Promise<void> {
	const payload = xml(
		"report",
		{ xmlns: REPORTING, reason: `urn:xmpp:reporting:${reason}` },
		xml("jid", { xmlns: "urn:xmpp:jid:0" }, from),
		xml("stanza-id", { xmlns: NS.sid, by: type === "group" ? chat : user, id: cursor ?? undefined }),
		text ? xml("text", {}, text) : null,
	);
	await ask(session, "blocking", { what: "The report", type: "set", to: domainOf(user), payload });
}

export async function enablePush(session: Session, { service, node, options, shared }: PushDevice) {
	const payload = xml(
		"enable",
		{ xmlns: PUSH, jid: service, node },
		!shared && xml("exclusive", { xmlns: "urn:meerkat:push:0" }),
		options && submit("http://jabber.org/protocol/pubsub#publish-options", options),
	);
	await ask(session, "push", { what: "The registration for push", type: "set", payload });
}

export async function disablePush(session: Session, { service, node }: PushDevice): Promise<void> {
	const payload = xml("disable", { xmlns: PUSH, jid: service, node });
	await ask(session, "push", { what: "The end of push", type: "set", payload });
}

export async function readWebPushKey(session: Session, to: string): Promise<string> {
	const payload = xml("query", { xmlns: `${DISCO}#info` });
	const missing = (cause?: unknown) =>
		new ChatError("unsupported", "The server needs the plugin webpush.", { cause });
	const { answer } = await session
		.request({ what: "The key for push", type: "get", to, payload })
		.catch((cause) => {
			throw cause.temporary ? cause : missing(cause);
		});
	const key = (answer.getChild("query")?.getChildren("x") ?? [])
		.flatMap((form) => form.getChildren("field"))
		.find(({ attrs }) => attrs.var === "vapid-key")
		?.getChildText("value");
	if (!key) throw missing();
	return key;
}
