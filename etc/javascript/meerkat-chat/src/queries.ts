// What the client asks the server for: the inbox, archives, groups and upload slots.

import xml, { type Element } from "@xmpp/xml";
import { ChatError } from "./errors.js";
import {
	domainOf,
	type Item,
	keyOf,
	NS,
	type Refusal,
	readAddresses,
	readItem,
	readMembers,
	readStamp,
} from "./form.js";
import { type Query, type Reply, refusal, type Session } from "./session.js";
import type { Header, Member } from "./types.js";

const DISCO = "http://jabber.org/protocol/disco";
const MAM = "urn:xmpp:mam:2";
const RSM = "http://jabber.org/protocol/rsm";
const UPLOAD = "urn:xmpp:http:upload:0";

export const isNotFound = (error: unknown): boolean =>
	error instanceof ChatError && error.reason === "item-not-found";

/** For requests that a server answers if it runs the plugin. */
async function ask(session: Session, plugin: string, query: Query): Promise<Reply> {
	try {
		return await session.request(query);
	} catch (cause) {
		if (cause instanceof ChatError && cause.reason === "service-unavailable" && !cause.temporary)
			throw new ChatError("unsupported", `The server needs the plugin ${plugin}.`, { cause });
		throw cause;
	}
}

const children = (
	values: Record<string, string | undefined>,
	make: (name: string, value: string) => Element,
) => Object.entries(values).map(([name, value]) => value !== undefined && make(name, value));

const paging = (values: Record<string, string | undefined>): Element =>
	xml(
		"set",
		{ xmlns: RSM },
		children(values, (name, value) => xml(name, {}, value)),
	);

function unwrap(result: Element): { message?: Element; stamp: number } {
	const forwarded = result.getChild("forwarded", NS.forward);
	return { message: forwarded?.getChild("message"), stamp: readStamp(forwarded?.getChild("delay")) ?? 0 };
}

export async function enableCarbons(session: Session): Promise<void> {
	const payload = xml("enable", { xmlns: "urn:xmpp:carbons:2" });
	await ask(session, "carbons", { what: "The request for copies", type: "set", payload });
}

export interface InboxRow extends Pick<Header, "chat" | "type"> {
	unread: number;
	stamp: number;
	last: Item | null;
}

/** Newest first. */
export async function readInbox(session: Session, user: string, max?: string): Promise<InboxRow[]> {
	const payload = xml(
		"inbox",
		{ xmlns: "erlang-solutions.com:xmpp:inbox:0", queryid: "" },
		paging({ max }),
	);
	const { results } = await ask(session, "inbox", { what: "The list of chats", type: "set", payload });
	return results.flatMap((result) => {
		const { message, stamp } = unwrap(result);
		if (!message) return [];
		const { chat, type } = readAddresses(message, user);
		return {
			chat,
			type,
			unread: Number(result.attrs.unread),
			stamp,
			last: readItem(message, user, { stamp }),
		};
	});
}

/** Times are in milliseconds, and both are included. An empty `before` asks for the last page. */
export interface Range {
	start?: number;
	end?: number;
	after?: string;
	before?: string;
	max: number;
}

export interface Page {
	/** Oldest first. */
	items: Item[];
	refusals: Refusal[];
	/** Cursors and the time of the last result, including results that make no item. */
	first?: string;
	last?: string;
	lastStamp?: number;
	isComplete: boolean;
}

/** Without `of`, it reads all of the user's direct chats. */
export async function readArchive(
	session: Session,
	user: string,
	of: Pick<Header, "chat" | "type"> | null,
	{ start, end, after, before, max }: Range,
): Promise<Page> {
	const time = (ms?: number) => (ms === undefined ? undefined : new Date(ms).toISOString());
	const [to, peer] = of?.type === "group" ? [of.chat, undefined] : [undefined, of?.chat];
	const fields = children(
		{ FORM_TYPE: MAM, with: peer, start: time(start), end: time(end) },
		(name, value) => xml("field", { var: name }, xml("value", {}, value)),
	);
	const form = xml("x", { xmlns: "jabber:x:data", type: "submit" }, fields);
	const payload = xml(
		"query",
		{ xmlns: MAM, queryid: "" },
		form,
		paging({ max: String(max), after, before }),
	);
	const what = `The history of ${of?.chat ?? user}`;
	const { answer, results } = await ask(session, "mam", { what, type: "set", to, payload });
	const items = results.flatMap((result) => {
		const { message, stamp } = unwrap(result);
		return (message && readItem(message, user, { cursor: result.attrs.id, stamp })) ?? [];
	});
	const refusals = results.flatMap((result) => {
		const { message } = unwrap(result);
		const { type, from, id } = message?.attrs ?? {};
		if (!message || type !== "error" || from !== peer || !id) return [];
		const error = refusal(message, `The message to ${peer}`);
		return { key: keyOf(user, id), cursor: result.attrs.id ?? "", error };
	});
	const last = results.at(-1);
	return {
		refusals,
		items: items.filter(({ entry }) => !of || (entry.chat === of.chat && entry.type === of.type)),
		first: results[0]?.attrs.id,
		last: last?.attrs.id,
		lastStamp: last && unwrap(last).stamp,
		isComplete: !last || answer.getChild("fin", MAM)?.attrs.complete === "true",
	};
}

/** The server's time of the newest thing that the user has, or 0. */
export async function readNewestStamp(session: Session, user: string): Promise<number> {
	const [rows, page] = await Promise.all([
		readInbox(session, user, "1"),
		readArchive(session, user, null, { before: "", max: 1 }),
	]);
	return Math.max(rows[0]?.stamp ?? 0, page.lastStamp ?? 0);
}

/** Null if the user is not a member. */
export async function readGroup(
	session: Session,
	to: string,
): Promise<{ name: string | null; members: Member[] } | null> {
	const payload = xml("query", { xmlns: "urn:xmpp:muclight:0#info" });
	try {
		const { answer } = await session.request({ what: `The group ${to}`, type: "get", to, payload });
		const info = answer.getChild("query");
		const name = info?.getChild("configuration")?.getChildText("roomname") ?? null;
		return { name, members: readMembers(info?.getChild("occupants")) };
	} catch (error) {
		if (isNotFound(error)) return null;
		throw error;
	}
}

export async function findUploadService(session: Session, user: string): Promise<string> {
	const discover = async (to: string | undefined, kind: string, child: string) => {
		const payload = xml("query", { xmlns: `${DISCO}#${kind}` });
		const { answer } = await ask(session, "disco", {
			what: "The list of services",
			type: "get",
			to,
			payload,
		});
		return answer.getChild("query")?.getChildren(child) ?? [];
	};
	const services = await discover(domainOf(user), "items", "item");
	try {
		// All at once, so that a gateway which is down delays nothing.
		return await Promise.any(
			services.map(async ({ attrs: { jid } }) => {
				const features = await discover(jid, "info", "feature");
				return jid && features.some(({ attrs }) => attrs.var === UPLOAD) ? jid : Promise.reject();
			}),
		);
	} catch (all) {
		const temporary = (all as AggregateError).errors.find((error) => error?.temporary);
		throw temporary ?? new ChatError("unsupported", "The server needs the plugin upload.");
	}
}

export async function requestSlot(
	session: Session,
	to: string,
	file: { name: string; type: string; size: number },
): Promise<{ put: string; get: string; headers: [string, string][] }> {
	const attrs = { xmlns: UPLOAD, filename: file.name, size: String(file.size), "content-type": file.type };
	const what = `The upload of ${file.name}`;
	const { answer } = await session.request({ what, type: "get", to, payload: xml("request", attrs) });
	const [put, get] = ["put", "get"].map((name) => answer.getChild("slot", UPLOAD)?.getChild(name));
	if (!put?.attrs.url || !get?.attrs.url) throw new ChatError("refused", `${what} got no URL from ${to}.`);
	return {
		put: put.attrs.url,
		get: get.attrs.url,
		headers: put.getChildren("header").map((header) => [header.attrs.name ?? "", header.text()]),
	};
}
