// The entries of one chat that the server has not confirmed yet, in the order in which the user made them.
//
// A direct message is confirmed by the server's acknowledgement, and one to a group by its copy, which has its
// id. After a break, the chat first catches up, which confirms what had arrived. Only the rest is sent again.
//
// A group gets one entry at a time. So an entry can name the id of the one before, and none overtakes
// another that has met the group's rate limit. A filter may drop an entry without an error, so one whose copy
// is overdue no longer holds up the others.

import type { Element } from "@xmpp/xml";
import { ChatError } from "./errors.js";
import { type Item, keyOf, type OwnEntry, writeEntry } from "./form.js";
import type { Session } from "./session.js";

const WAITING_MAX = 1000;
/** A group counts each member's messages for a second. */
const RATE_PAUSE = 1000;
/** The server acknowledges an entry after the group has handled it, so its copy or error is on the way. */
const COPY_DUE = 1000;

export interface OwnItem extends Item {
	entry: OwnEntry;
	/** The app has chosen its id, so an earlier client may have sent it. */
	mayBeRepeat?: boolean;
	/** Grows with each entry, also from one client to the next. */
	order?: number;
	/** A time of the server from before the entry was first sent. */
	sentAfter?: number;
}

interface Waiting {
	item: OwnItem;
	done: Promise<void>;
	settle(error?: ChatError): void;
	/** The session that has carried it, and the stanza, unless a rate limit has refused that. */
	session?: Session;
	attempt?: Element;
	isAcknowledged?: boolean;
	isOverdue?: boolean;
	timer?: ReturnType<typeof setTimeout>;
}

export interface Owner {
	timeout: number;
	/** Runs each time before an entry is sent. */
	prepare(item: OwnItem): void;
	accepted(item: OwnItem): void;
	/** No later client has to send it. */
	finished(item: OwnItem): void;
	/** The next entry may be sent. */
	flush(): void;
	failed(item: OwnItem, error: ChatError): void;
}

let lastOrder = 0;

export class Outbox {
	#waiting = new Map<string, Waiting>();
	readonly #owner: Owner;

	constructor(owner: Owner) {
		this.#owner = owner;
	}

	get items(): OwnItem[] {
		return Array.from(this.#waiting.values(), ({ item }) => item);
	}

	/** The outcome of an entry, if it is waiting. */
	get(key: string): Promise<void> | undefined {
		return this.#waiting.get(key)?.done;
	}

	add(item: OwnItem): Promise<void> {
		if (this.#waiting.size >= WAITING_MAX) {
			const text = `${WAITING_MAX} messages to ${item.entry.chat} are waiting already.`;
			throw new ChatError("refused", text, { reason: "resource-constraint", temporary: true });
		}
		let settle: Waiting["settle"] = () => {};
		const done = new Promise<void>((resolve, reject) => {
			settle = (error) => (error ? reject(error) : resolve());
		});
		this.#waiting.set(item.key, { item, done, settle });
		if (item.order === undefined) {
			item.order = Math.max(lastOrder + 1, Date.now() * 1000);
		} else {
			const sorted = [...this.#waiting].sort(
				([, a], [, b]) => (a.item.order ?? 0) - (b.item.order ?? 0),
			);
			this.#waiting = new Map(sorted);
		}
		lastOrder = Math.max(lastOrder, item.order);
		return done;
	}

	/** Sends what this session has not carried yet. */
	flush(session: Session): void {
		const overdue = new Set<string>();
		for (const waiting of this.#waiting.values()) {
			const { entry, key } = waiting.item;
			const named = "reply_to" in entry ? entry.reply_to : entry.target;
			// It needs the id that the other's copy brings.
			if (named !== null && overdue.has(keyOf(entry.from, named))) return;
			if (waiting.session !== session) this.#send(waiting, session);
			if (waiting.isOverdue) overdue.add(key);
			else if (entry.type === "group") return;
		}
	}

	/** Returns whether the entry was waiting. */
	refuse(key: string, error: ChatError): boolean {
		const waiting = this.#waiting.get(key);
		const session = waiting?.session;
		const isTooFast = error.reason === "policy-violation" && error.message.includes("too many messages");
		if (!session || !isTooFast || waiting.item.entry.type !== "group") return this.settle(key, error);
		waiting.isAcknowledged = false;
		waiting.isOverdue = false;
		waiting.attempt = undefined;
		clearTimeout(waiting.timer);
		waiting.timer = setTimeout(() => session.isOpen && this.#send(waiting, session), RATE_PAUSE);
		return true;
	}

	/** Returns whether the entry was waiting. */
	settle(key: string, error?: ChatError): boolean {
		const waiting = this.#waiting.get(key);
		if (waiting) this.#owner.finished(waiting.item);
		return this.giveUp(key, error);
	}

	/** Like settle(), but a later client may still send the entry. */
	giveUp(key: string, error?: ChatError): boolean {
		const waiting = this.#waiting.get(key);
		if (!waiting) return false;
		this.#waiting.delete(key);
		clearTimeout(waiting.timer);
		waiting.settle(error);
		if (error) this.#owner.failed(waiting.item, error);
		return true;
	}

	/** The longest entry that the session has carried without an acknowledgement. */
	longest(session: Session): { key: string; length: number } | undefined {
		return [...this.#waiting.values()]
			.filter((waiting) => waiting.session === session && !waiting.isAcknowledged)
			.map(({ item, attempt }) => ({ key: item.key, length: new Blob([String(attempt)]).size }))
			.sort((a, b) => b.length - a.length)[0];
	}

	#send(waiting: Waiting, session: Session): void {
		const { item } = waiting;
		waiting.session = session;
		if (waiting.isAcknowledged) {
			this.#awaitCopy(waiting, session);
			return;
		}
		this.#owner.prepare(item);
		const stanza = writeEntry(item.entry);
		waiting.attempt = stanza;
		session.send(stanza, () => {
			if (this.#waiting.get(item.key) !== waiting || waiting.attempt !== stanza) return;
			waiting.isAcknowledged = true;
			if (item.entry.type === "group") this.#awaitCopy(waiting, session);
			else this.#owner.accepted(item);
		});
	}

	/** A firewall rule can drop a message without an error. */
	#awaitCopy(waiting: Waiting, session: Session): void {
		const { key, entry } = waiting.item;
		const error = new ChatError("timeout", `The group ${entry.chat} has not confirmed the message.`);
		clearTimeout(waiting.timer);
		waiting.timer = setTimeout(() => {
			if (!session.isOpen) return;
			const left = Math.max(0, this.#owner.timeout - COPY_DUE);
			waiting.timer = setTimeout(() => session.isOpen && this.settle(key, error), left);
			waiting.isOverdue = true;
			this.#owner.flush();
		}, COPY_DUE);
	}
}
