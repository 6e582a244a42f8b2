// Converts between stanzas and the JSON form. The server's counterpart is core/xml/chat.c, and both are tested
// with test/lib/support/chat_examples.json. Any app may have written a stanza, so each part may be missing.

import xml, { type Child, type Element } from "@xmpp/xml";
import type { ChatError } from "./errors.js";
import type { Attachment, Content, Entry, Header, Member } from "./types.js";

export const NS = {
	affiliations: "urn:xmpp:muclight:0#affiliations",
	automatic: "urn:meerkat:chat:automatic:0",
	blocking: "urn:xmpp:blocking",
	correction: "urn:xmpp:message-correct:0",
	delay: "urn:xmpp:delay",
	fallback: "urn:xmpp:fallback:0",
	file: "urn:xmpp:file:metadata:0",
	forward: "urn:xmpp:forward:0",
	hints: "urn:xmpp:hints",
	json: "urn:xmpp:json:0",
	link: "jabber:x:oob",
	markers: "urn:xmpp:chat-markers:0",
	payload: "urn:xmpp:json-msg:0",
	reactions: "urn:xmpp:reactions:0",
	reply: "urn:xmpp:reply:0",
	retract: "urn:xmpp:message-retract:1",
	sharing: "urn:xmpp:sfs:0",
	sid: "urn:xmpp:sid:0",
	states: "http://jabber.org/protocol/chatstates",
	url: "http://jabber.org/protocol/url-data",
};
const ENCRYPTIONS = [
	"eu.siacs.conversations.axolotl",
	"urn:xmpp:omemo:1",
	"urn:xmpp:omemo:2",
	"jabber:x:encrypted",
	"urn:xmpp:openpgp:0",
];
/** Of fallback text. Further ranges stay in the text. */
const RANGES_MAX = 64;

/** An entry, with what the library knows besides. */
export interface Item {
	entry: Entry;
	/** The same for all copies and repeats of the entry. */
	key: string;
	/** The server's time in milliseconds, unless the entry has arrived without delay. */
	stamp?: number;
	/** Orders what was sent or has arrived live, until the archive gives it a place. */
	turn?: number;
	/** In what remains of a deleted message: the `client_id` of the deletion. */
	deletion?: string;
	/** A program has sent it in its author's name, so she has read nothing. */
	isAutomatic?: boolean;
}

/** The server's note in the history that the recipient's side has refused the entry with that key. */
export interface Refusal {
	key: string;
	cursor: string;
	error: ChatError;
}

/** The kinds that a user can send. */
export type OwnEntry = Exclude<Entry, { kind: "members" }>;

export const keyOf = (from: string | null, clientId: string): string => `${from} ${clientId}`;
export const bare = (address: string): string => address.replace(/\/.*/s, "");
export const resourceOf = (address: string): string => address.slice(bare(address).length + 1);
export const domainOf = (address: string): string => address.slice(address.indexOf("@") + 1);
export const isFileUrl = (url: string): boolean => /^https?:\/\/[^ \t\r\n]*$/i.test(url);
export const isObject = (value: unknown): value is Record<string, unknown> =>
	typeof value === "object" && value !== null && !Array.isArray(value);

/** Null for all but a JSON object. */
export function parseObject(json: string | null | undefined): Record<string, unknown> | null {
	try {
		const value = JSON.parse(json || "0");
		return isObject(value) ? value : null;
	} catch {
		return null;
	}
}

/** Of the text's UTF-8. */
export const base64 = (text: string): string =>
	btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

/** Unlike crypto.randomUUID(), this also works in pages without HTTPS. */
export function randomId(): string {
	const bytes = crypto.getRandomValues(new Uint8Array(12));
	return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

const childId = (message: Element, name: string, xmlns: string): string | null =>
	message.getChild(name, xmlns)?.attrs.id || null;

function readFile(url: string | null | undefined, file?: Element): Attachment[] {
	const field = (name: string) => file?.getChildText(name, NS.file) || null;
	const size = field("size") ?? "";
	if (!url || !isFileUrl(url)) return [];
	return [{ url, name: field("name"), type: field("media-type"), size: /^\d+$/.test(size) ? +size : null }];
}

/** Links (XEP-0066) beside shared files only repeat them for older apps. */
function readFiles(message: Element): Attachment[] {
	const shared = message.getChildren("file-sharing", NS.sharing).flatMap((sharing) => {
		const source = sharing.getChild("sources", NS.sharing)?.getChild("url-data", NS.url);
		return readFile(source?.attrs.target, sharing.getChild("file", NS.file));
	});
	if (shared.length > 0) return shared;
	return message.getChildren("x", NS.link).flatMap((link) => readFile(link.getChildText("url", NS.link)));
}

/** If it is no JSON object, its fallback stays in the text. */
const readData = (message: Element): Content["data"] =>
	parseObject(message.getChild("payload", NS.payload)?.getChildText("json", NS.json));

/** The code points of the body that only stand in for one of the understood parts (XEP-0428). */
function fallbackRanges(message: Element, understood: unknown[]): [number, number][] {
	return message
		.getChildren("fallback", NS.fallback)
		.filter((fallback) => understood.includes(fallback.attrs.for))
		.flatMap((fallback): [number, number][] => {
			if (fallback.getChildElements().length === 0) return [[0, Infinity]];
			return fallback
				.getChildren("body", NS.fallback)
				.map(({ attrs: { start, end } }) =>
					start || end ? [Number(start), Number(end)] : [0, Infinity],
				);
		})
		.slice(0, RANGES_MAX);
}

function readContent(message: Element): Content | null {
	const body = message.getChildText("body", message.getNS()) ?? "";
	const [reply_to, data, files] = [
		childId(message, "reply", NS.reply),
		readData(message),
		readFiles(message),
	];
	const encrypted = message.getChildElements().some((child) => ENCRYPTIONS.includes(child.getNS() ?? ""));
	const ranges = fallbackRanges(message, [
		...(files.length > 0 ? [NS.sharing, NS.link] : []),
		reply_to && NS.reply,
		data && NS.payload,
	]);
	// Older apps send a file as its URL alone.
	const isHidden = encrypted || (ranges.length === 0 && body === files[0]?.url);
	const kept = Array.from(body).filter((_, at) => !ranges.some(([start, end]) => at >= start && at < end));
	const text = isHidden ? null : kept.join("") || null;
	const deleted = !!message.getChild("retracted") && !body && files.length === 0 && !data;
	if (!text && !data && files.length === 0 && !encrypted && !deleted) return null;
	return { text, reply_to, data, files, encrypted, deleted };
}

export const readMembers = (list: Element | undefined): Member[] =>
	(list?.getChildren("user") ?? []).map((user) => ({
		jid: user.text(),
		role: user.attrs.affiliation as Member["role"],
	}));

function readKind(message: Element, header: Header): Entry | null {
	if (!header.from) {
		const changes = message.getChild("x", NS.affiliations);
		return changes ? { kind: "members", ...header, from: null, members: readMembers(changes) } : null;
	}
	const older = message.getChild("apply-to", "urn:xmpp:fasten:0");
	let target: string | null | undefined =
		childId(message, "retract", NS.retract) ?? (older?.getChild("retract") && older.attrs.id);
	if (target) return { kind: "delete", ...header, target };

	target = childId(message, "reactions", NS.reactions);
	if (target) {
		const all = message.getChild("reactions", NS.reactions)?.getChildren("reaction", NS.reactions) ?? [];
		return {
			kind: "reactions",
			...header,
			target,
			reactions: all.map((one) => one.text()).filter(Boolean),
		};
	}
	target = childId(message, "displayed", NS.markers);
	if (target && !message.getChildText("body")) return { kind: "read", ...header, target };

	const content = readContent(message);
	target = childId(message, "replace", NS.correction);
	if (!content) return null;
	return target
		? { kind: "edit", ...header, target, ...content }
		: { kind: "message", ...header, ...content };
}

/** The chat that a message belongs to, and its author, who is "" in a group's own notices. */
export function readAddresses(message: Element, user: string): Pick<Header, "chat" | "type" | "from"> {
	const { from = user, to = user, type } = message.attrs;
	if (type === "groupchat") return { chat: bare(from), type: "group", from: resourceOf(from) };
	return { chat: bare(from) === user ? bare(to) : bare(from), type: "direct", from: bare(from) };
}

/** Null if the message has no JSON form, as a receipt. `place` is what the server has said beside it. */
export function readItem(
	message: Element,
	user: string,
	place: { cursor?: string; stamp?: number },
): Item | null {
	if (message.attrs.type === "error" || message.attrs.type === "headline") return null;
	const { chat, type, from } = readAddresses(message, user);
	const archive = type === "group" ? chat : user;
	const stanzaId = message.getChildren("stanza-id", NS.sid).find(({ attrs }) => attrs.by === archive);
	const cursor = place.cursor ?? stanzaId?.attrs.id ?? null;
	const client_id = message.attrs.id || cursor || randomId();
	const id = type === "group" ? (stanzaId?.attrs.id ?? cursor ?? client_id) : client_id;
	const time = new Date(place.stamp ?? Date.now()).toISOString();
	const entry = readKind(message, { id, client_id, cursor, chat, type, from, time });
	const deletion = message.getChild("retracted", NS.retract)?.attrs.id;
	const isAutomatic = !!message.getChild("automatic", NS.automatic);
	return entry && { entry, key: keyOf(entry.from, client_id), stamp: place.stamp, deletion, isAutomatic };
}

export function readStamp(delay: Element | undefined): number | undefined {
	return Date.parse(delay?.attrs.stamp ?? "") || undefined;
}

const fallback = (xmlns: string, range = {}): Element =>
	xml("fallback", { xmlns: NS.fallback, for: xmlns }, xml("body", range));

function writeFile({ url, name, type, size }: Attachment, index: number): Child {
	const metadata = xml(
		"file",
		{ xmlns: NS.file },
		type ? xml("media-type", {}, type) : null,
		name ? xml("name", {}, name) : null,
		size !== null && xml("size", {}, String(size)),
	);
	const sources = xml("sources", {}, xml("url-data", { xmlns: NS.url, target: url }));
	return [
		xml("file-sharing", { xmlns: NS.sharing, id: String(index + 1) }, metadata, sources),
		xml("x", { xmlns: NS.link }, xml("url", {}, url)),
	];
}

/** The body also has the files' URLs, or a notice in place of the data, for apps that know only text. */
function writeContent({ text, files, data, reply_to }: Content): Child {
	const body = [text, ...files.map((file) => file.url)].filter(Boolean).join("\n");
	const length = (part: string | null) => String(Array.from(part ?? "").length);
	const json = data && xml("json", { xmlns: NS.json }, JSON.stringify(data));
	return [
		xml("body", {}, body || "This app cannot show this message."),
		files.map(writeFile),
		files.length > 0 && fallback(NS.sharing, { start: length(text), end: length(body) }),
		json && xml("payload", { xmlns: NS.payload, datatype: "urn:meerkat:chat:data" }, json),
		!body && fallback(NS.payload),
		reply_to ? xml("reply", { xmlns: NS.reply, id: reply_to }) : null,
	];
}

function writeKind(entry: OwnEntry): Child {
	switch (entry.kind) {
		case "message":
			return [writeContent(entry), xml("markable", { xmlns: NS.markers })];
		case "edit":
			return [writeContent(entry), xml("replace", { xmlns: NS.correction, id: entry.target })];
		case "delete":
			return [
				xml("body", {}, "This message was deleted."),
				xml("retract", { xmlns: NS.retract, id: entry.target }),
				fallback(NS.retract),
			];
		case "reactions":
			return xml(
				"reactions",
				{ xmlns: NS.reactions, id: entry.target },
				entry.reactions.map((reaction) => xml("reaction", {}, reaction)),
			);
		case "read":
			return xml("displayed", { xmlns: NS.markers, id: entry.target });
	}
}

export const writeMessage = (to: string, type: Header["type"], id?: string, ...children: Child[]): Element =>
	xml("message", { to, type: type === "group" ? "groupchat" : "chat", id }, children);

export const writeEntry = (entry: OwnEntry): Element =>
	writeMessage(
		entry.chat,
		entry.type,
		entry.client_id,
		writeKind(entry),
		xml("store", { xmlns: NS.hints }),
	);
