// Requests to the server's inbox, which has a row for each of the user's chats.

import xml, { type Element } from "@xmpp/xml";
import { ChatError } from "./errors.js";
import { type Item, readAddresses, readItem } from "./form.js";
import { ask, isNotFound, paging, readArchive, unwrap } from "./queries.js";
import type { Session } from "./session.js";
import type { Header } from "./types.js";

const INBOX = "erlang-solutions.com:xmpp:inbox:0";
export const CONVERSATION = `${INBOX}#conversation`;

export interface InboxRow extends Pick<Header, "chat" | "type"> {
	unread: number;
	stamp: number;
	last: Item | null;
	archived: boolean;
	/** In milliseconds, or 0. */
	mutedUntil: number;
}

function readRow(row: Element | undefined, user: string): InboxRow[] {
	if (!row || row.getChildText("box") === "bin") return [];
	const { message, stamp } = unwrap(row);
	if (!message) return [];
	const { chat, type } = readAddresses(message, user);
	const mute = row.getChildText("mute") ?? "0";
	return [
		{
			chat,
			type,
			unread: Number(row.attrs.unread),
			stamp,
			last: readItem(message, user, { stamp }),
			archived: row.getChildText("archive") === "true",
			mutedUntil: mute === "0" ? 0 : Date.parse(mute),
		},
	];
}

/** Newest first. */
export async function readInbox(session: Session, user: string, max?: string): Promise<InboxRow[]> {
	const payload = xml("inbox", { xmlns: INBOX, queryid: "" }, paging({ max }));
	const { results } = await ask(session, "inbox", { what: "The list of chats", type: "set", payload });
	return results.flatMap((result) => readRow(result, user));
}

/** Nothing if the chat is not listed. */
export async function readConversation(
	session: Session,
	user: string,
	jid: string,
): Promise<InboxRow | undefined> {
	const payload = xml("query", { xmlns: CONVERSATION, jid, complete: "true" });
	try {
		const { answer } = await ask(session, "inbox", { what: `The chat ${jid}`, type: "get", payload });
		return readRow(answer.getChild("query"), user)[0];
	} catch (error) {
		if (isNotFound(error)) return undefined;
		throw error;
	}
}

export async function setProperty(session: Session, jid: string, name: string, value: string): Promise<void> {
	const payload = xml("query", { xmlns: CONVERSATION, jid }, xml(name, {}, value));
	try {
		await ask(session, "inbox", { what: `The change of the chat ${jid}`, type: "set", payload });
	} catch (cause) {
		if (!isNotFound(cause)) throw cause;
		const text = `The chat ${jid} is not in the user's list. It needs a message first.`;
		throw new ChatError("refused", text, { reason: "item-not-found", cause });
	}
}

/** The server's time of the newest thing that the user has, or 0. */
export async function readNewestStamp(session: Session, user: string): Promise<number> {
	const [rows, page] = await Promise.all([
		readInbox(session, user, "1"),
		readArchive(session, user, null, { before: "", max: 1 }),
	]);
	return Math.max(rows[0]?.stamp ?? 0, page.lastStamp ?? 0);
}
