// The user's chats, in the order and with the counts of the server's inbox.
//
// A message that arrives live has no time of the server. So the chats that have had one since the whole list
// was read come first, in the order of those messages, and the others follow by the inbox's times.

import type { ChatState, Host } from "./chat.js";
import type { ChatError } from "./errors.js";
import { type InboxRow, readConversation, readInbox } from "./inbox.js";

/** If more chats are to be read again, the whole list is. */
const SINGLE_MAX = 8;
/** A chat remembers the turns of so many messages. */
const TURNS_MAX = 100;

interface Place {
	/** Of the last message, or 0 if it is older than the reading of the whole list. */
	turn: number;
	stamp: number;
	/** The stamp at that reading. */
	readonly listedAt: number;
	/** By the ids of the messages since then. */
	readonly turns: Map<string, number>;
}

export class ChatList {
	/** A new array after each change of the order. */
	chats: ChatState[] = [];
	readonly #host: Host;
	readonly #places = new Map<ChatState, Place>();
	#turns = 0;
	/** What has to be read again, and what is being read. */
	readonly #due = new Set<ChatState | "all">();
	#asked?: ChatState | "all";
	#reading?: Promise<void>;

	constructor(host: Host) {
		this.#host = host;
	}

	set(inbox: InboxRow[]): void {
		const rows = new Map(
			inbox.filter((row) => this.#host.isChat(row)).map((row) => [this.#host.chat(row.chat), row]),
		);
		const sending = this.chats.filter((chat) => chat.isSending);
		for (const chat of this.#host.chats()) chat.setRow(rows.get(chat));
		this.#places.clear();
		for (const [chat, { stamp }] of rows)
			this.#places.set(chat, { turn: 0, stamp, listedAt: stamp, turns: new Map() });
		this.chats = [...rows.keys()];
		for (const chat of sending.reverse()) this.lift(chat);
	}

	/** Puts the chat at the top, for the message with that id. */
	lift(chat: ChatState, id?: string): void {
		const place = this.#places.get(chat) ?? { turn: 0, stamp: 0, listedAt: 0, turns: new Map() };
		place.turn = ++this.#turns;
		if (id !== undefined) place.turns.set(id, place.turn);
		if (place.turns.size > TURNS_MAX) place.turns.delete(place.turns.keys().next().value);
		this.#places.set(chat, place);
		this.chats = [chat, ...this.chats.filter((other) => other !== chat)];
	}

	remove(chat: ChatState): void {
		this.#places.delete(chat);
		this.chats = this.chats.filter((other) => other !== chat);
	}

	/** Something was counted. An answer that is under way may or may not include that, so it is dropped. */
	outdate(chat: ChatState): void {
		if (this.#asked === "all" || this.#asked === chat) this.#due.add(this.#asked);
	}

	/** It does not fail, but reports an error. */
	reread(what: ChatState | "all"): Promise<void> {
		this.#due.add(this.#asked === "all" ? "all" : what);
		this.#reading ??= this.#readDue();
		return this.#reading;
	}

	async #readDue(): Promise<void> {
		const { user } = this.#host;
		try {
			while (this.#due.size > 0)
				await this.#host.online(async (session) => {
					if (this.#due.has("all") || this.#due.size > SINGLE_MAX) this.#due.clear();
					const [asked = "all"] = this.#due;
					this.#due.delete(asked);
					this.#asked = asked;
					if (asked === "all") {
						const inbox = await readInbox(session, user);
						if (!this.#due.has(asked)) this.set(inbox);
					} else {
						const row = await readConversation(session, user, asked.address);
						if (!this.#due.has(asked) && !this.#place(asked, row)) this.#due.add("all");
					}
					this.#host.changed();
				});
		} catch (error) {
			this.#host.report(error as ChatError);
		}
		this.#asked = this.#reading = undefined;
	}

	/** Returns false if only the whole list tells where the chat belongs. */
	#place(chat: ChatState, row: InboxRow | undefined): boolean {
		if (!row) {
			chat.setRow(undefined);
			if (!chat.isSending) this.remove(chat);
			return true;
		}
		const { stamp, last } = row;
		const place = this.#places.get(chat);
		const turn = place?.turns.get(last?.entry.id ?? "") ?? 0;
		if (!place || (turn === 0 && stamp > place.listedAt)) return false;
		if (!chat.isSending && (turn !== place.turn || (turn === 0 && stamp !== place.stamp))) {
			const others = this.chats.filter((other) => other !== chat);
			const leads = others.map((other) => {
				const theirs = this.#places.get(other) as Place;
				return theirs.turn - turn || theirs.stamp - stamp;
			});
			if (leads.includes(0)) return false;
			this.chats = others.toSpliced(leads.filter((lead) => lead > 0).length, 0, chat);
			Object.assign(place, { turn, stamp });
		}
		chat.setRow(row);
		return true;
	}
}
