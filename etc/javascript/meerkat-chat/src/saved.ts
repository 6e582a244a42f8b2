// Keeps the entries of the outboxes in the app's storage, so that they outlast a reload.
//
// Each entry has a key of its own, so tabs never overwrite each other's. It names its owner, which is one run of
// a client. An owner holds a Web Lock of that name, and whoever gets that lock next takes over its entries.
// So only one tab at a time sends an entry.

import { ChatError } from "./errors.js";
import { keyOf, randomId, writeEntry } from "./form.js";
import { checkAddress } from "./input.js";
import type { OwnItem } from "./outbox.js";
import type { OutboxStorage } from "./types.js";

interface Saved extends Pick<OwnItem, "entry" | "order" | "sentAfter"> {
	owner: string;
}

interface Run {
	readonly owner: string;
	/** Ends the locks that it holds, and those that it waits for. */
	readonly end: AbortController;
	readonly locks: Set<string>;
}

export interface Keeper {
	restore(item: OwnItem): void;
	report(error: ChatError): void;
}

export class SavedEntries {
	readonly #storage: OutboxStorage;
	readonly #user: string;
	readonly #keeper: Keeper;
	#run?: Run;

	constructor(storage: OutboxStorage, user: string, keeper: Keeper) {
		this.#storage = storage;
		this.#user = user;
		this.#keeper = keeper;
	}

	open(): void {
		this.#run = { owner: randomId(), end: new AbortController(), locks: new Set() };
		this.#hold(this.#run, this.#run.owner);
		this.takeOver();
	}

	close(): void {
		this.#run?.end.abort();
		this.#run = undefined;
	}

	/** Takes the entries of each other owner, as soon as that one has ended. */
	takeOver(): void {
		const run = this.#run;
		if (run) for (const { owner } of this.#read()) this.#hold(run, owner);
	}

	put({ entry, order, sentAfter }: OwnItem): void {
		const owner = this.#run?.owner;
		const text = JSON.stringify({ owner, order, sentAfter, entry });
		if (owner) this.#use((storage) => storage.setItem(this.#keyOf(entry), text));
	}

	remove(entry: { chat: string; client_id: string }): void {
		this.#use((storage) => storage.removeItem(this.#keyOf(entry)));
	}

	#keyOf({ chat, client_id }: { chat: string; client_id: string }): string {
		return `meerkat-chat ${this.#user} ${chat} ${client_id}`;
	}

	/** A full or forbidden storage must not keep a message from being sent. */
	#use(work: (storage: OutboxStorage) => void): void {
		try {
			work(this.#storage);
		} catch (cause) {
			const text = `The storage has failed, so unsent messages may not outlast a reload: ${cause}`;
			this.#keeper.report(new ChatError("storage", text, { cause }));
		}
	}

	/** The lock is kept to the end, because another tab may see the new owner's name only after a delay. */
	#hold({ owner: own, end: { signal }, locks }: Run, owner: string): void {
		if (locks.has(owner)) return;
		locks.add(owner);
		const restore = () => {
			if (owner === own || signal.aborted) return;
			for (const { entry, order, sentAfter } of this.#read().filter((saved) => saved.owner === owner))
				this.#keeper.restore({ entry, order, sentAfter, key: keyOf(entry.from, entry.client_id) });
		};
		const hold = async () => {
			restore();
			if (!signal.aborted) await new Promise((end) => signal.addEventListener("abort", end));
		};
		// Pages without HTTPS have no locks, and sandboxed frames are refused them.
		const manager = globalThis.navigator?.locks;
		if (manager) manager.request(`meerkat-chat ${owner}`, { signal }, hold).catch(restore);
		else restore();
	}

	/** In the order in which they were made. */
	#read(): Saved[] {
		const all: Saved[] = [];
		this.#use((storage) => {
			const keys = Array.from({ length: storage.length }, (_, at) => storage.key(at) ?? "");
			for (const key of keys.filter((key) => key.startsWith(`meerkat-chat ${this.#user} `)))
				all.push(...this.#parse(key, storage.getItem(key)));
		});
		return all.sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
	}

	/** What can't be read is left alone, since a later version of the library may have written it. */
	#parse(key: string, text: string | null): Saved[] {
		try {
			const saved: Saved = JSON.parse(text ?? "");
			const { entry, owner } = saved;
			checkAddress(entry.chat);
			writeEntry(entry);
			const isKnown = ["message", "edit", "delete", "reactions", "read"].includes(entry.kind);
			const isOwn = key === this.#keyOf(entry) && entry.from === this.#user;
			return isKnown && isOwn && typeof owner === "string" ? [saved] : [];
		} catch {
			return [];
		}
	}
}
