// One chat: what the app does with it, and what the client tells it.

import xml from "@xmpp/xml";
import type { ChatError } from "./errors.js";
import { fold } from "./fold.js";
import { type Item, isObject, keyOf, NS, randomId, writeMessage } from "./form.js";
import { check, checkContent, checkFields, checkText } from "./input.js";
import { Outbox, type OwnItem } from "./outbox.js";
import { type InboxRow, readArchive, readGroup } from "./queries.js";
import type { Session } from "./session.js";
import { type Read, Timeline } from "./timeline.js";
import type { Chat, Draft, Entry, Header, Member, Message } from "./types.js";
import { Typing } from "./typing.js";

const FIELDS = ["text", "files", "data", "reply_to"];
/** A chat whose history the app has not loaded keeps between this many entries and twice as many. */
const KEPT = 500;
/** So many of the last entries are searched for a `client_id` that the app has chosen. */
const REPEAT_DEPTH = 200;

/** What a chat needs of its client. */
export interface Host {
	readonly user: string;
	readonly timeout: number;
	/** The server's time that divides history from news; see timeline.ts. */
	since(): number;
	/** The session, once it has caught up. */
	session(): Session | undefined;
	/** Runs `work` when the client is online, and again if the connection is lost meanwhile. */
	online<T>(work: (session: Session) => Promise<T>): Promise<T>;
	checkStarted(): void;
	isOnline(user: string): boolean;
	/** Puts the chat at the top of the list, or removes it. */
	list(chat: ChatState, isListed: boolean): void;
	/** Reads the list again. Without `isNeeded`, only if an answer is under way, which is outdated. */
	recount(isNeeded: boolean): void;
	changed(): void;
	arrived(item: Item, chat: ChatState): void;
	report(error: ChatError): void;
}

export class ChatState implements Chat {
	name: string | null = null;
	members: Member[] = [];
	unread = 0;
	readonly address: string;
	readonly type: Header["type"];
	readonly #host: Host;
	readonly #timeline = new Timeline();
	readonly #outbox: Outbox;
	readonly #typing: Typing;
	readonly #errors = new Map<string, ChatError>();
	#folded?: Message[];
	#isLoaded = false;
	#isTrimming = false;
	#isSearching = false;
	#isOrderDue = false;
	/** The key of the notice by which the user has returned to the group, until the archive is read up to it. */
	#return?: string;
	#caughtUpIn?: Session;
	/** The end of the queue of archive queries, which must not overlap. */
	#reading: Promise<unknown> = Promise.resolve();
	/** The inbox's row when the list was last read. */
	#row?: InboxRow;
	/** The id of the last message that was counted, and the last id that a read position has named. */
	#lastId?: string;
	#markedId?: string;

	constructor(address: string, type: Header["type"], host: Host) {
		this.address = address;
		this.type = type;
		this.#host = host;
		this.#typing = new Typing(
			(state) =>
				host
					.session()
					?.send(writeMessage(address, type, undefined, xml(state, { xmlns: NS.states }))),
			() => host.changed(),
		);
		this.#outbox = new Outbox({
			timeout: host.timeout,
			prepare: (item) => this.#prepare(item),
			flush: () => this.flush(),
			accepted: (item) => {
				this.#timeline.see(item);
				this.#timeline.add(item);
				this.#outbox.settle(item.key);
				this.#changed();
				if (this.#needsRecount(item.entry, true)) host.recount(true);
				if (this.#timeline.hasCrossed(item)) this.#putInOrder();
			},
			failed: (item, error) => {
				this.#errors.set(item.key, error);
				this.#timeline.add(item);
				// The attempt has listed a group that the user is not in.
				if (type === "group" && error.reason === "item-not-found") host.list(this, false);
				this.#changed();
				this.flush();
			},
		});
	}

	get messages(): Message[] {
		this.#folded ??= this.#fold([]);
		return this.#folded;
	}

	get last(): Message | null {
		const listed = this.#row?.last;
		const lastOf = (messages: Message[]) => messages.findLast(({ deleted }) => !deleted);
		return lastOf(this.messages) ?? (listed && lastOf(this.#fold([listed]))) ?? null;
	}

	get hasOlder(): boolean {
		return this.#timeline.hasOlder;
	}

	get online(): boolean {
		return this.#host.isOnline(this.address);
	}

	get typists(): string[] {
		return this.#typing.users;
	}

	async load(count = 30): Promise<void> {
		check(typeof count === "number" && count >= 0, "The count must be a number of messages.");
		this.#isLoaded = true;
		await this.#loadUntil(() => this.messages.length >= count);
	}

	loadOlder(count = 30): Promise<void> {
		return this.load(this.messages.length + count);
	}

	async send(draft: string | Draft): Promise<Message> {
		const fields = typeof draft === "string" ? { text: draft } : draft;
		checkFields(fields, "A message", [...FIELDS, "client_id"]);
		const header = this.#header(checkText(fields.client_id, "client_id") ?? undefined);
		const item = this.#item({ kind: "message", ...header, ...checkContent(fields) });
		const find = () =>
			this.messages.findLast(({ from, client_id }) => keyOf(from, client_id) === item.key);
		// After a refusal, a server without the plugin chat has the first attempt in its history, unmarked.
		item.mayBeRepeat = !!fields.client_id && this.#errors.get(item.key)?.code !== "refused";
		if (fields.client_id && (this.#errors.has(item.key) || find()?.error)) this.#discard(item.key);
		this.#typing.stop("active");
		await (fields.client_id && find() ? this.#outbox.get(item.key) : this.#enqueue(item));
		return find() ?? (fold([item])[0] as Message);
	}

	async edit(which: string | Message, changes: string | Omit<Draft, "client_id">): Promise<void> {
		const fields = typeof changes === "string" ? { text: changes } : changes;
		const message = this.#find(which);
		checkFields(fields, "An edit", FIELDS);
		check(message.from === this.#host.user, "Only its author can edit a message.");
		check(!message.deleted && !message.error, "A deleted or failed message can't be edited.");
		const content = checkContent({ ...message, ...fields });
		await this.#enqueue(
			this.#item({ kind: "edit", ...this.#header(), target: message.client_id, ...content }),
		);
	}

	async delete(which: string | Message): Promise<void> {
		const { from, id, client_id, error } = this.#find(which);
		check(from === this.#host.user, "Only its author can delete a message.");
		if (error) this.#discard(keyOf(from, client_id));
		else await this.#enqueue(this.#item({ kind: "delete", ...this.#header(), target: id }));
	}

	async react(which: string | Message, reactions: string[]): Promise<void> {
		const target = this.#find(which).id;
		check(
			Array.isArray(reactions) && reactions.every((reaction) => checkText(reaction, "A reaction")),
			'The reactions must be an array of emojis, such as ["👍"].',
		);
		await this.#enqueue(
			this.#item({ kind: "reactions", ...this.#header(), target, reactions: [...reactions] }),
		);
	}

	async markRead(): Promise<void> {
		const { user } = this.#host;
		// The user's own message resets the count, but tells the others nothing.
		const theirs = this.messages.findLast(({ from }) => from !== user);
		const target =
			this.unread > 0 ? this.#lastId : theirs?.read_by.includes(user) ? undefined : theirs?.id;
		if (target === undefined || target === this.#markedId) return;
		const done = this.#enqueue(this.#item({ kind: "read", ...this.#header(), target }));
		this.#markedId = target;
		await done;
	}

	typing(): void {
		if (this.#host.session()) this.#typing.keyPressed();
	}

	/** For JSON.stringify(), which would leave out the getters. */
	toJSON(): object {
		const { address, type, name, members, unread, last, online, typists } = this;
		return { address, type, name, members, unread, last, online, typists };
	}

	// The methods below are the client's.

	get hasWaiting(): boolean {
		return this.#outbox.items.length > 0;
	}

	setRow(row: InboxRow | undefined): void {
		const last = row?.last?.entry;
		this.#row = row;
		this.unread = row?.unread ?? 0;
		this.#lastId = last?.kind === "members" ? last.client_id : last?.id;
		if (!this.hasWaiting) this.#markedId = undefined;
	}

	async catchUp(session: Session): Promise<void> {
		const since = this.#host.since();
		const isUnused = !this.#isLoaded && !this.hasWaiting && this.#timeline.items.length === 0;
		if (isUnused && (this.#row?.stamp ?? 0) <= since) return;
		await this.#read(session, (read) =>
			this.#timeline.catchUp(read, since, (items) => {
				for (const item of items) {
					// What was said in her absence is history, not news.
					if (this.#return === undefined) this.#take(item);
					else if (item.key === this.#return) this.#return = undefined;
				}
				this.#changed();
			}),
		);
		this.#caughtUpIn = session;
		this.flush(); // A page may have confirmed what the next entry waits for.
	}

	async readGroup(session: Session): Promise<void> {
		const group = await readGroup(session, this.address);
		this.name = group?.name ?? this.name;
		this.members = group?.members ?? [];
		this.#host.changed();
	}

	/** An entry has arrived live, or from offline storage. */
	receive(item: Item): void {
		// An older one has its place in the history, which may not be loaded.
		const isNews = item.stamp === undefined || item.stamp > this.#host.since();
		if (isNews) this.#timeline.add(item);
		this.#take(item);
		const isMember = ({ jid, role }: Member) => jid === this.#host.user && role !== "none";
		const hasJoined =
			item.entry.kind === "members" &&
			item.entry.members.some(isMember) &&
			!this.members.some(isMember);
		if (hasJoined && (this.#isLoaded || this.#timeline.items.length > 1)) {
			this.#return = item.key;
			this.#timeline.hasOlder = true;
			this.#putInOrder();
		}
		this.#changed();
		this.flush();
	}

	receiveTyping(user: string, isTyping: boolean): void {
		this.#typing.set(user, isTyping);
	}

	/** A refusal can also come after the server has accepted the entry. */
	receiveRefusal(clientId: string, error: ChatError): void {
		const key = keyOf(this.#host.user, clientId);
		if (this.#outbox.refuse(key, error) || this.#errors.has(key)) return;
		this.#errors.set(key, error);
		this.#changed();
		this.#host.report(error);
	}

	flush(): void {
		const session = this.#host.session();
		if (!session || this.#isSearching) return;
		const doubtful = this.#outbox.items.filter((item) => item.mayBeRepeat);
		if (doubtful.length > 0 && !this.#hasRepeatDepth()) {
			this.#search();
			return;
		}
		for (const item of doubtful) {
			item.mayBeRepeat = false;
			if (this.#timeline.has(item.key)) this.#outbox.settle(item.key);
		}
		if (doubtful.length > 0) this.#changed();
		this.#outbox.flush(session);
	}

	longestSent(session: Session): { length: number; fail(error: ChatError): void } | undefined {
		const longest = this.#outbox.longest(session);
		return (
			longest && { length: longest.length, fail: (error) => this.#outbox.settle(longest.key, error) }
		);
	}

	sessionEnded(): void {
		this.#return = undefined;
		this.#typing.reset();
	}

	failWaiting(error: ChatError): void {
		for (const { key } of this.#outbox.items) this.#outbox.settle(key, error);
	}

	#fold(first: Item[]): Message[] {
		return fold([...first, ...this.#timeline.itemsWith(this.#outbox.items)], (key) =>
			this.#outbox.get(key) ? "sending" : (this.#errors.get(key) ?? this.#timeline.errorOf(key)),
		);
	}

	#changed(): void {
		this.#folded = undefined;
		this.#host.changed();
		if (!this.#isLoaded && !this.#isTrimming && this.#timeline.recentCount > KEPT) this.#trim();
	}

	/** After the queries that run now, since those may have missed the latest entries. */
	async #putInOrder(): Promise<void> {
		if (this.#isOrderDue) return;
		this.#isOrderDue = true;
		await this.#reading;
		this.#isOrderDue = false;
		await this.#host.online((session) => this.catchUp(session)).catch((error) => this.#report(error));
		this.#host.recount(true);
		this.#host.changed();
	}

	#report(error: ChatError): void {
		if (error.code !== "offline") this.#host.report(error);
	}

	/** Catching up first gives the entries the cursors from which history can be loaded later. */
	async #trim(): Promise<void> {
		this.#isTrimming = true;
		try {
			await this.#host.online((session) => this.catchUp(session));
			if (!this.#isLoaded) this.#timeline.trim(KEPT);
		} catch {
			return; // The next entry tries again.
		} finally {
			this.#isTrimming = false;
		}
		this.#changed();
	}

	#loadUntil(isEnough: () => boolean): Promise<void> {
		return this.#host.online(async (session) => {
			if (this.#caughtUpIn !== session) await this.catchUp(session);
			await this.#read(session, async (read) => {
				while (this.hasOlder && !isEnough()) {
					await this.#timeline.loadOlderPage(read, this.#host.since());
					this.#changed();
				}
			});
		});
	}

	#hasRepeatDepth(): boolean {
		return !this.hasOlder || this.#timeline.items.length >= REPEAT_DEPTH;
	}

	/** All entries wait meanwhile, so they keep their order. Once is enough, as later entries arrive live. */
	async #search(): Promise<void> {
		this.#isSearching = true;
		try {
			await this.#loadUntil(() => this.#hasRepeatDepth());
		} catch (error) {
			for (const { key, mayBeRepeat } of this.#outbox.items)
				if (mayBeRepeat) this.#outbox.settle(key, error as ChatError);
		}
		this.#isSearching = false;
		this.flush();
	}

	#read(session: Session, work: (read: Read) => Promise<void>): Promise<void> {
		const of = { chat: this.address, type: this.type };
		const done = this.#reading.then(() =>
			work((range) => readArchive(session, this.#host.user, of, range)),
		);
		this.#reading = done.catch(() => {});
		return done;
	}

	#find(which: string | Message): Message {
		const id = isObject(which) ? which.id : which;
		const all = this.messages.length > 0 || !this.last ? this.messages : [this.last];
		const message =
			all.find((one) => one.id === id && (!isObject(which) || one.from === which.from)) ??
			all.find((one) => one.client_id === id && one.from === this.#host.user);
		check(message, `The chat ${this.address} has no message ${JSON.stringify(id)} among those loaded.`);
		return message;
	}

	#header(id = randomId()): Header {
		const [chat, type, from] = [this.address, this.type, this.#host.user];
		return { id, client_id: id, cursor: null, chat, type, from, time: new Date().toISOString() };
	}

	#item(entry: OwnItem["entry"]): OwnItem {
		return { entry, key: keyOf(entry.from, entry.client_id) };
	}

	#discard(key: string): void {
		this.#errors.delete(key);
		this.#timeline.remove(key);
		this.#changed();
	}

	#enqueue(item: OwnItem): Promise<void> {
		this.#host.checkStarted();
		const done = this.#outbox.add(item);
		if (item.mayBeRepeat) this.#host.list(this, true);
		else this.#count(item.entry);
		this.#changed();
		this.flush();
		return done;
	}

	/** An entry can name one of the user's messages by the id that it had before the group gave it one. */
	#prepare(item: OwnItem): void {
		const { entry } = item;
		if (this.type === "direct") this.#timeline.sent(item);
		const named = "reply_to" in entry ? entry.reply_to : entry.target;
		if (this.type === "group" && named !== null) {
			const id =
				this.#timeline.items.find(({ key }) => key === keyOf(entry.from, named))?.entry.id ?? named;
			Object.assign(entry, "reply_to" in entry ? { reply_to: id } : { target: id });
			this.#changed();
		}
		// The count may have been read from the inbox since the entry was made.
		this.#count(entry);
	}

	/** Takes note of an entry that the server has sent, in whichever way. */
	#take(item: Item): void {
		const { entry, key, stamp } = item;
		if (this.#timeline.isRefused(item) || !this.#timeline.see(item)) return;
		const isOwn = this.#outbox.settle(key) || this.#errors.delete(key);
		const isLive = stamp === undefined && key !== this.#row?.last?.key;
		if (isLive) this.#count(entry);
		const isListed = stamp !== undefined && stamp <= (this.#row?.stamp ?? this.#host.since());
		if (!isListed && this.#needsRecount(entry, isLive)) this.#host.recount(true);
		if (entry.kind === "message") this.#typing.set(entry.from, false);
		if (!isOwn) this.#host.arrived(item, this);
	}

	#roleIn(entry: Entry): Member["role"] | undefined {
		if (entry.kind !== "members") return undefined;
		return entry.members.find(({ jid }) => jid === this.#host.user)?.role;
	}

	/** Whether only the server knows what the entry does to the list. */
	#needsRecount(entry: Entry, isLive: boolean): boolean {
		if (entry.kind === "read") return entry.from === this.#host.user && this.unread > 0;
		if (entry.kind === "message") return !isLive && entry.id !== this.#lastId;
		return entry.kind === "delete" || !!this.#roleIn(entry);
	}

	/** Anticipates the server's inbox, so that a new message and its reading need no query. */
	#count(entry: Entry): void {
		const isOwn = entry.from === this.#host.user;
		const role = this.#roleIn(entry);
		if (role === "none") {
			this.members = [];
			this.#return = undefined;
			this.setRow(undefined);
			this.#host.list(this, false);
		} else if (entry.kind === "message") {
			this.unread = isOwn ? 0 : this.unread + 1;
			this.#lastId = entry.id;
			this.#host.list(this, true);
		} else if (entry.kind === "read" && isOwn && entry.target === this.#lastId) {
			this.unread = 0;
		} else {
			return;
		}
		this.#host.recount(false);
	}
}
