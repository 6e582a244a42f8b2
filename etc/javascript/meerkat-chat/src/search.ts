// A search in the user's chats. Her direct chats share an archive and each group has its own, so the pages of
// those are merged by time.

import type { ChatState, Host } from "./chat.js";
import { ChatError } from "./errors.js";
import type { Item } from "./form.js";
import { check, checkCount, checkText } from "./input.js";
import { hasReason, inTurns, isNotFound, QUERIES_MAX, readArchive } from "./queries.js";
import type { Search, SearchResult } from "./types.js";

const PAGE = 50;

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
				const result = this.#resultOf(newest.items.pop());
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

	#resultOf(item: Item | undefined): SearchResult | undefined {
		const entry = item?.entry;
		if (!item || (entry?.kind !== "message" && entry?.kind !== "edit")) return undefined;
		const { chat, type, from, time, text, files, data } = entry;
		const client_id = entry.kind === "edit" ? entry.target : entry.client_id;
		const key = `${chat} ${from} ${client_id}`;
		if (this.#found.has(key) || !this.#host.isChat(entry)) return undefined;
		this.#found.add(key);
		// Without both, the server has found the notice that stands in for data or encrypted text.
		if ((!text && files.length === 0) || this.#host.chat(chat).isOutdated(item)) return undefined;
		return { chat, type, from, client_id, time, text, files, data, edited: entry.kind === "edit" };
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
