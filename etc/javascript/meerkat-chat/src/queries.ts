// What all requests share, and those for carbons, archives and read positions.

import xml, { type Element } from "@xmpp/xml";
import { ChatError } from "./errors.js";
import { bare, type Item, keyOf, NS, type Refusal, readItem, readStamp } from "./form.js";
import { type Query, type Reply, refusal, type Session } from "./session.js";
import type { Header } from "./types.js";

export const DISCO = "http://jabber.org/protocol/disco";
const MAM = "urn:xmpp:mam:2";
const RSM = "http://jabber.org/protocol/rsm";

/** The server works on ten queries of a session at once. */
export const QUERIES_MAX = 8;

export const hasReason = (error: unknown, reason: string): error is ChatError =>
	error instanceof ChatError && error.reason === reason;

export const isNotFound = (error: unknown): boolean => hasReason(error, "item-not-found");

/** Returns a function that runs work in the order of its calls, and at most `max` at once. */
export function inTurns(max: number): <T>(work: () => Promise<T>) => Promise<T> {
	const waiting: (() => void)[] = [];
	let running = 0;
	return async (work) => {
		if (running < max) running++;
		else await new Promise<void>((start) => waiting.push(start));
		try {
			return await work();
		} finally {
			if (waiting.length > 0) waiting.shift()?.();
			else running--;
		}
	};
}

/** For requests that a server answers if it runs the plugin. */
export async function ask(session: Session, plugin: string, query: Query): Promise<Reply> {
	try {
		return await session.request(query);
	} catch (cause) {
		if (cause instanceof ChatError && cause.reason === "service-unavailable" && !cause.temporary)
			throw new ChatError("unsupported", `The server needs the plugin ${plugin}.`, { cause });
		throw cause;
	}
}

export const children = (
	values: Record<string, string | undefined>,
	make: (name: string, value: string) => Element,
) => Object.entries(values).map(([name, value]) => value !== undefined && make(name, value));

export const submit = (type: string, fields: Record<string, string | undefined>): Element =>
	xml(
		"x",
		{ xmlns: "jabber:x:data", type: "submit" },
		children({ FORM_TYPE: type, ...fields }, (name, value) =>
			xml("field", { var: name }, xml("value", {}, value)),
		),
	);

export const paging = (values: Record<string, string | undefined>): Element =>
	xml(
		"set",
		{ xmlns: RSM },
		children(values, (name, value) => xml(name, {}, value)),
	);

export function unwrap(result: Element): { message?: Element; stamp: number } {
	const forwarded = result.getChild("forwarded", NS.forward);
	return { message: forwarded?.getChild("message"), stamp: readStamp(forwarded?.getChild("delay")) ?? 0 };
}

export async function enableCarbons(session: Session): Promise<void> {
	const payload = xml("enable", { xmlns: "urn:xmpp:carbons:2" });
	await ask(session, "carbons", { what: "The request for copies", type: "set", payload });
}

/** Times are in milliseconds, and both are included. An empty `before` asks for the last page. */
export interface Range {
	start?: number;
	end?: number;
	after?: string;
	before?: string;
	/** Only entries that have these. */
	words?: string;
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
	{ start, end, after, before, words, max }: Range,
): Promise<Page> {
	const time = (ms?: number) => (ms === undefined ? undefined : new Date(ms).toISOString());
	const [to, peer] = of?.type === "group" ? [of.chat, undefined] : [undefined, of?.chat];
	const form = submit(MAM, {
		with: peer,
		start: time(start),
		end: time(end),
		"{urn:xmpp:fulltext:0}fulltext": words,
	});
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

/** The id that each person has last marked as read. Without the plugin markers, there are none. */
export async function readMarks(session: Session, peer: string): Promise<[string, string][]> {
	const payload = xml("query", { xmlns: "esl:xmpp:smart-markers:0", peer });
	try {
		const { answer } = await session.request({ what: "The read positions", type: "get", payload });
		return (answer.getChild("query")?.getChildren("marker") ?? []).flatMap(
			({ attrs: { type, from, id } }) =>
				type === "displayed" && from && id ? [[bare(from), id] as [string, string]] : [],
		);
	} catch (error) {
		if (error instanceof ChatError && !error.temporary && session.isOpen) return [];
		throw error;
	}
}
