// A search in the user's chats. Her direct chats share an archive and each group has its own, so the pages of
// those are merged by time.

import type { ChatState, Host } from "./chat.js";
import { ChatError } from "./errors.js";
import { type Item, keyOf } from "./form.js";
import { check, checkCount, checkText } from "./input.js";
import { hasReason, inTurns, isNotFound, QUERIES_MAX, readArchive } from "./queries.js";
import type { Search, SearchResult } from "./types.js";

const PAGE = 50;
/** An edit's message is looked for among so many entries before it, as by the REST API. */
const TARGET_DEPTH = 1000;
const TARGET_PAGE = 250;

interface Archive {
	/** Null stands for all direct chats. */
	of: ChatState | null;
	/** The cursor of the next page, or undefined after the last one. */
	before?: string;
	/** What is read but not yet among the results, oldest first. */
	items: Item[];
}

const newestStamp = ({ items }: Archive): number => items.at(-1)?.stamp ?? -1;

class ArchiveSearch implements Search {
	results: SearchResult[] = [];
	readonly #host: Host;
	readonly #words: string;
	readonly #archives: Archive[];
	readonly #found = new Set<string>();
	readonly #alone = inTurns(1);
	readonly #inTurn = inTurns(QUERIES_MAX);

	constructor(host: Host, words: string, chats: (ChatState | null)[]) {
		this.#host = host;
		this.#words = words;
		this.#archives = chats.map((of) => ({ of, before: "", items: [] }));
	}

	get hasMore(): boolean {
		return this.#archives.some(({ before, items }) => before !== undefined || items.length > 0);
	}

	async loadMore(count = 30): Promise<void> {
		checkCount(count);
		await this.#alone(async () => {
			const wanted = this.results.length + count;
			while (this.results.length < wanted && this.hasMore) {
				await this.#fillAll();
				const newest = this.#archives.reduce((a, b) => (newestStamp(b) > newestStamp(a) ? b : a));
				const result = await this.#resultOf(newest.items.at(-1));
				newest.items.pop(); // After a failure, the next call tries it again.
				if (result) this.results = [...this.results, result];
			}
		});
	}

	/** After a failure, no query may be left running beside those of the next call. */
	async #fillAll(): Promise<void> {
		const empty = this.#archives.filter(
			({ before, items }) => before !== undefined && items.length === 0,
		);
		const all = await Promise.allSettled(empty.map((archive) => this.#inTurn(() => this.#fill(archive))));
		for (const outcome of all) if (outcome.status === "rejected") throw outcome.reason;
	}

	async #fill(archive: Archive): Promise<void> {
		const of = archive.of && { chat: archive.of.address, type: archive.of.type };
		try {
			while (archive.before !== undefined && archive.items.length === 0) {
				const range = { words: this.#words, before: archive.before, max: PAGE };
				const page = await this.#host.online((session) =>
					readArchive(session, this.#host.user, of, range),
				);
				archive.items = page.items.filter(({ entry }) => of || entry.type === "direct");
				archive.before = page.isComplete ? undefined : page.first;
			}
		} catch (cause) {
			if (hasReason(cause, "feature-not-implemented"))
				throw new ChatError("unsupported", "The server needs `search: yes` in the plugin mam.", {
					cause,
				});
			// She has left the group, the retention has removed the rest, or the words are only punctuation.
			const isWordless = hasReason(cause, "bad-request") && !/[\p{L}\p{N}]/u.test(this.#words);
			if (!isNotFound(cause) && !isWordless) throw cause;
			archive.before = undefined;
		}
	}

	/** The message that an edit belongs to. Some apps name the previous edit. */
	async #originalOf({ entry: edit }: Item, target: string): Promise<Item | undefined> {
		let before = edit.cursor ?? undefined;
		for (let seen = 0, max = PAGE; before && seen < TARGET_DEPTH; seen += max, max = TARGET_PAGE) {
			const range = { before, max: Math.min(max, TARGET_DEPTH - seen) };
			const page = await this.#host
				.online((session) => readArchive(session, this.#host.user, edit, range))
				.catch((error) => (isNotFound(error) ? undefined : Promise.reject(error)));
			for (const item of page?.items.reverse() ?? []) {
				if (item.key !== keyOf(edit.from, target)) continue;
				if (item.entry.kind !== "edit") return item;
				target = item.entry.target;
			}
			before = page?.isComplete ? undefined : page?.first;
		}
		return undefined;
	}

	async #resultOf(item: Item | undefined): Promise<SearchResult | undefined> {
		const entry = item?.entry;
		if (!item || (entry?.kind !== "message" && entry?.kind !== "edit")) return undefined;
		if (!this.#host.isChat(entry)) return undefined;
		const { chat, type, from, text, files, data } = entry;
		const edited = entry.kind === "edit";
		const message = edited ? (await this.#originalOf(item, entry.target))?.entry : entry;
		if (message?.kind !== "message" || message.deleted) return undefined;
		const { client_id, time } = message;
		const key = `${chat} ${from} ${client_id}`;
		if (this.#found.has(key)) return undefined;
		this.#found.add(key);
		// Without both, the server has found the notice that stands in for data or encrypted text.
		if ((!text && files.length === 0) || this.#host.chat(chat).isOutdated(item)) return undefined;
		return { chat, type, from, client_id, time, text, files, data, edited };
	}
}

/** `chats` is asked when the client is online, and so knows the user's groups. */
export async function search(
	host: Host,
	words: string,
	count: number | undefined,
	chats: () => (ChatState | null)[],
): Promise<Search> {
	check(checkText(words, "The words")?.trim(), "A search needs words.");
	const found = new ArchiveSearch(host, words, await host.online(async () => chats()));
	await found.loadMore(count);
	return found;
}
