// Applies edits, deletions, reactions and read positions to the messages that they name. The server does not
// check who edits or deletes a message, so the author is compared here.

import type { ChatError } from "./errors.js";
import { type Item, keyOf } from "./form.js";
import type { Message } from "./types.js";

export type Outcome = (key: string) => "sending" | ChatError | undefined;

const ERASED = { text: null, reply_to: null, data: null, encrypted: false, edited: false, deleted: true };

function setReactions(message: Message, user: string, reactions: string[]): void {
	// A Map, because a reaction can be any text, such as "__proto__".
	const all = new Map(Object.entries(message.reactions));
	for (const [reaction, users] of all)
		all.set(
			reaction,
			users.filter((other) => other !== user),
		);
	for (const reaction of new Set(reactions)) all.set(reaction, [...(all.get(reaction) ?? []), user]);
	message.reactions = Object.fromEntries([...all].filter(([, users]) => users.length > 0));
}

/** What remains of a deleted edit looks like a deleted message, but its deletion names another one. */
function withoutDeletedEdits(items: Item[]): Item[] {
	const targets = new Map<string, string>();
	for (const { key, entry } of items) if (entry.kind === "delete") targets.set(key, entry.target);
	return items.filter(
		({ entry, deletion }) =>
			!deletion || (targets.get(keyOf(entry.from, deletion)) ?? entry.id) === entry.id,
	);
}

/** `items` are in their order, and may have repeats. */
export function fold(items: Item[], outcomeOf: Outcome = () => undefined): Message[] {
	const messages: Message[] = [];
	const [byKey, byId] = [new Map<string, Message>(), new Map<string, Message>()];
	// Both count the messages up to an entry.
	const [positions, readers] = [new Map<string, number>(), new Map<string, number>()];
	const applied = new Set<string>();

	for (const { key, entry } of withoutDeletedEdits(items)) {
		const outcome = outcomeOf(key);
		const error = typeof outcome === "object" ? outcome : null;
		if (applied.has(key) || (error && entry.kind !== "message")) {
			// A repeated message has a second id in a group.
			const first = byKey.get(key);
			if (first && !byId.has(entry.id)) byId.set(entry.id, first);
		} else if (entry.kind === "message") {
			const status = error ? "failed" : outcome ? "sending" : "sent";
			const message: Message = { ...entry, status, error, edited: false, reactions: {}, read_by: [] };
			messages.push(message);
			byKey.set(key, message);
			if (!byId.has(entry.id)) byId.set(entry.id, message);
		} else if (entry.kind === "edit") {
			const message = byKey.get(keyOf(entry.from, entry.target));
			const { text, reply_to, data, files, encrypted } = entry;
			if (message && !message.deleted) {
				Object.assign(message, { text, reply_to, data, files, encrypted, edited: true });
				byKey.set(key, message); // Some apps name the previous edit.
			}
		} else if (entry.kind === "delete") {
			const message = byKey.get(keyOf(entry.from, entry.target)) ?? byId.get(entry.target);
			if (message?.from === entry.from) Object.assign(message, ERASED, { files: [], reactions: {} });
		} else if (entry.kind === "reactions") {
			const message = byId.get(entry.target);
			if (message && !message.deleted) setReactions(message, entry.from, entry.reactions);
		} else if (entry.kind === "read") {
			readers.set(entry.from, Math.max(readers.get(entry.from) ?? 0, positions.get(entry.target) ?? 0));
		}
		applied.add(key);
		if (!positions.has(entry.id)) positions.set(entry.id, messages.length);
	}
	for (const [reader, count] of readers)
		for (const message of messages.slice(0, count))
			if (message.from !== reader) message.read_by.push(reader);
	return messages;
}
