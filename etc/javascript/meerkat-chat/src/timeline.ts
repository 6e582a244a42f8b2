// The entries of one chat, in the order of the server's archive.
//
// The time of the client's first connection divides the archive. What is older is paged backwards when the app
// asks. What is newer arrives live, and is also paged forwards after each break, so there are no gaps. Paging
// never continues from a live entry, because the user's own messages come without a cursor.

import type { ChatError } from "./errors.js";
import { type Item, keyOf, type Refusal } from "./form.js";
import { isNotFound, type Page, type Range } from "./queries.js";

const PAGE = 50;

/** Cursors are decimal numbers that are too large for JavaScript's. */
const isBefore = (a: string, b: string): boolean => (a.length === b.length ? a < b : a.length < b.length);

export type Read = (range: Range) => Promise<Page>;

export class Timeline {
	hasOlder = true;
	#archived: Item[] = [];
	/** What has arrived live since the last forward page. */
	readonly #recent = new Map<string, Item>();
	/** The keys of all that has arrived live or by a forward page. */
	readonly #seen = new Set<string>();
	/** The latest one for each key. It covers the attempts before it. */
	readonly #refusals = new Map<string, Refusal>();
	/** The cursors at the two ends of `#archived`. */
	#oldest?: string;
	#newest?: string;
	#newestStamp?: number;
	#turns = 0;
	#lastArrival = 0;

	get items(): Item[] {
		return this.itemsWith([]);
	}

	/** Also has the user's unconfirmed entries. A refused attempt gives way to a later one. */
	itemsWith(waiting: Item[]): Item[] {
		const turnOf = ({ turn }: Item) => turn ?? this.#turns + 1;
		const recent = [...this.#recent.values(), ...waiting].sort((a, b) => turnOf(a) - turnOf(b));
		return [...this.#archived, ...recent].filter((item) => !this.isRefused(item) || !this.has(item.key));
	}

	/** An answer can arrive before the acknowledgement, so an entry gets its place when it is sent. */
	sent(item: Item): void {
		item.turn = ++this.#turns;
	}

	/** Whether something has arrived since the item was sent. Only the archive knows which was first. */
	hasCrossed({ turn = Infinity }: Item): boolean {
		return turn < this.#lastArrival;
	}

	/** Whether there is such an entry that the history does not mark as refused. */
	has(key: string): boolean {
		const recent = this.#recent.get(key);
		return (!!recent && !this.isRefused(recent)) || this.#hasArchived(key);
	}

	/** Whether all entries from that time of the server on are loaded. */
	reaches(stamp: number): boolean {
		return !this.hasOlder || (this.#archived.find((item) => item.stamp)?.stamp ?? Infinity) < stamp;
	}

	/** The message with that key, or the one that the edit with that key belongs to, if it is loaded. */
	originalOf(key: string): Item | undefined {
		for (const item of this.items.reverse()) {
			if (item.key !== key) continue;
			if (item.entry.kind !== "edit") return item;
			key = keyOf(item.entry.from, item.entry.target);
		}
		return undefined;
	}

	isRefused({ key, entry: { cursor } }: Item): boolean {
		const refusal = this.#refusals.get(key);
		return !!refusal && !!cursor && isBefore(cursor, refusal.cursor);
	}

	errorOf(key: string): ChatError | undefined {
		const refusal = this.#refusals.get(key);
		return refusal && !this.has(key) ? refusal.error : undefined;
	}

	get recentCount(): number {
		return this.#recent.size;
	}

	/** Returns false for a repeat. */
	see({ key }: Item): boolean {
		return !this.#seen.has(key) && !!this.#seen.add(key);
	}

	add(item: Item): void {
		if (this.#hasArchived(item.key)) return;
		item.turn ??= this.#recent.get(item.key)?.turn;
		if (item.turn === undefined) item.turn = this.#lastArrival = ++this.#turns;
		this.#recent.set(item.key, item);
	}

	remove(key: string): void {
		this.#recent.delete(key);
		this.#archived = this.#archived.filter((item) => item.key !== key);
	}

	async loadOlderPage(read: Read, since: number, max = PAGE): Promise<void> {
		try {
			const before = this.#oldest ?? "";
			const page = await read({ before, end: before ? undefined : since, max });
			this.#noteRefusals(page);
			for (const item of page.items) if (!this.isRefused(item)) this.#recent.delete(item.key);
			this.#archived.unshift(...page.items);
			this.#oldest = page.first ?? this.#oldest;
			this.hasOlder = !page.isComplete;
		} catch (error) {
			// The retention has removed the rest, or the user is not in the group.
			if (!isNotFound(error)) throw error;
			this.hasOlder = false;
		}
	}

	/** Pages to the end of the archive. `onPage` also gets the entries that have arrived live. */
	async catchUp(read: Read, since: number, onPage: (items: Item[]) => void): Promise<void> {
		const earlier = [...this.#recent.values()];
		for (let page: Page | undefined; !page?.isComplete;) {
			const after = this.#newest;
			try {
				page = await read({
					after,
					start: after ? undefined : (this.#newestStamp ?? since + 1),
					max: PAGE,
				});
			} catch (error) {
				if (!isNotFound(error)) throw error;
				if (!after) break; // The user is not in the group.
				this.#newest = undefined; // That entry was removed, so its time has to do.
				continue;
			}
			this.#noteRefusals(page);
			for (const { key } of page.items) this.#recent.delete(key);
			this.#archived.push(...page.items);
			this.#newest = page.last ?? after;
			this.#newestStamp = page.lastStamp ?? this.#newestStamp;
			onPage(page.items);
		}
		// The archive lacks these, such as refused messages. They must not stay below all later ones.
		for (const item of earlier.filter(({ key }) => this.#recent.delete(key))) {
			const at = this.#archived.findLastIndex(({ entry }) => entry.time <= item.entry.time);
			this.#archived.splice(at + 1, 0, item);
		}
	}

	/** Forgets all but about the last `count` entries. They can be loaded again. */
	trim(count: number): void {
		const excess = this.#archived.length - count;
		const at = this.#archived.findIndex(({ entry }, index) => index >= excess && entry.cursor);
		if (at <= 0) return;
		for (const { key } of this.#archived.splice(0, at)) this.#seen.delete(key);
		this.#oldest = this.#archived[0]?.entry.cursor ?? undefined;
		this.hasOlder = true;
	}

	#hasArchived(key: string): boolean {
		return this.#archived.some((item) => item.key === key && !this.isRefused(item));
	}

	#noteRefusals({ refusals }: Page): void {
		for (const refusal of refusals)
			if (isBefore(this.#refusals.get(refusal.key)?.cursor ?? "", refusal.cursor))
				this.#refusals.set(refusal.key, refusal);
	}
}
