// One chat: what the app does with it, and what the client tells it.

import xml from "@xmpp/xml";
import { reportMessage } from "./account.js";
import type { ChatError } from "./errors.js";
import { fold } from "./fold.js";
import { type Item, isObject, keyOf, NS, randomId, writeMessage } from "./form.js";
import { changeRole, configureGroup, readGroup } from "./groups.js";
import { type InboxRow, setProperty } from "./inbox.js";
import {
	check,
	checkAddress,
	checkContent,
	checkCount,
	checkFields,
	checkGroupFields,
	checkText,
} from "./input.js";
import type { ChatList } from "./list.js";
import { Outbox, type OwnItem } from "./outbox.js";
import { isNotFound, readArchive, readMarks } from "./queries.js";
import type { SavedEntries } from "./saved.js";
import { search } from "./search.js";
import type { Session } from "./session.js";
import { type Read, Timeline } from "./timeline.js";
import type {
	Chat,
	Draft,
	Entry,
	GroupFields,
	Header,
	Member,
	Message,
	Profile,
	Report,
	Search,
	SearchResult,
} from "./types.js";
import { Typing } from "./typing.js";

const FIELDS = ["text", "files", "data", "reply_to"];
/** A chat whose history the app has not loaded keeps between this many entries and twice as many. */
const KEPT = 500;
/** So many of the last entries are searched for a `client_id` that the app has chosen. */
const REPEAT_DEPTH = 200;
/** The largest page of a server with default settings. */
const JUMP_PAGE = 250;
/** A hundred years, in seconds. */
const MUTE_MAX = 100 * 365 * 86_400;

/** What a chat and the other parts need of their client. */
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
	profile(user: string): Profile;
	/** Deletes somebody else's message in a group. */
	moderate(group: string, id: string): Promise<void>;
	list(): ChatList;
	readonly saved?: SavedEntries;
	chat(address: string): ChatState;
	/** Also those that are not listed. */
	chats(): Iterable<ChatState>;
	/** Whether an entry or a row belongs to one of the library's chats. */
	isChat(of: Pick<Header, "chat" | "type">): boolean;
	changed(): void;
	arrived(item: Item, chat: ChatState): void;
	/** For a failure that no call is waiting for. */
	report(error: ChatError): void;
}

export class ChatState implements Chat {
	data: Chat["data"] = null;
	members: Chat["members"] = [];
	unread = 0;
	readonly address: string;
	readonly type: Header["type"];
	readonly #host: Host;
	readonly #timeline = new Timeline();
	readonly #outbox: Outbox;
	readonly #typing: Typing;
	readonly #errors = new Map<string, ChatError>();
	#groupName: string | null = null;
	/** The server's read positions, for marks that are older than the loaded entries. */
	#marks?: [string, string][];
	#folded?: Message[];
	#isLoaded = false;
	#isTrimming = false;
	#isSearching = false;
	/** Another client may have sent a restored entry just now. */
	#isSearchDue = false;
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
	/** The key of the user's last entry that has cleared the count. */
	#clearedBy?: string;
	/** The key of the last message that this client has written. It is shown as the last even if it fails. */
	#written?: string;
	/** The keys of the user's messages after the row's last one, which the other side has refused. */
	readonly #refused = new Set<string>();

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
			finished: ({ entry }) => host.saved?.remove(entry),
			accepted: (item) => {
				this.#timeline.see(item);
				this.#timeline.add(item);
				this.#outbox.settle(item.key);
				this.#changed();
				this.#recount(item.entry, true);
				if (this.#timeline.hasCrossed(item)) this.#putInOrder();
			},
			failed: (item, error) => {
				this.#errors.set(item.key, error);
				this.#timeline.add(item);
				this.#restoreCount(item.key);
				// The attempt has listed a group that the user is not in.
				if (type === "group" && error.reason === "item-not-found") host.list().remove(this);
				this.#changed();
				this.flush();
			},
		});
	}

	get name(): string | null {
		return this.type === "group" ? this.#groupName : this.#host.profile(this.address).name;
	}

	get picture(): string | null {
		return this.type === "group" ? null : this.#host.profile(this.address).picture;
	}

	get mutedUntil(): string | null {
		const until = this.#row?.mutedUntil ?? 0;
		return until > Date.now() ? new Date(until).toISOString() : null;
	}

	get archived(): boolean {
		return this.#row?.archived ?? false;
	}

	get readPositions(): Record<string, string> {
		const positions = new Map(this.#marks);
		for (const { entry } of this.#timeline.items)
			if (entry.kind === "read") positions.set(entry.from, entry.target);
		// Among loaded messages, a mark for an earlier one moves nothing back.
		for (const { id, read_by } of this.messages) for (const reader of read_by) positions.set(reader, id);
		const members = new Set(this.members.map(({ jid }) => jid));
		return Object.fromEntries(
			[...positions].filter(([user]) => this.type === "direct" || members.has(user)),
		);
	}

	get messages(): Message[] {
		this.#folded ??= this.#fold([]);
		return this.#folded;
	}

	get last(): Message | null {
		const listed = this.#row?.last;
		const lastOf = (messages: Message[]) =>
			messages.findLast(({ deleted, error, from, client_id }) => {
				const key = keyOf(from, client_id);
				return !deleted && (key === this.#written || !(error || this.#refused.has(key)));
			});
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
		checkCount(count);
		this.#isLoaded = true;
		await this.#loadUntil(() => this.messages.length >= count);
		if (this.#marks || !this.hasOlder) return;
		// The messages are of use without them, and the next load() asks again.
		this.#marks = await this.#host
			.online((session) => readMarks(session, this.address))
			.catch(() => undefined);
		this.#host.changed();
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
		if (fields.client_id && (this.#errors.has(item.key) || find()?.error)) this.#discard(item.entry);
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
		const message = this.#find(which);
		const { user } = this.#host;
		if (message.from !== user) await this.#moderate(message);
		else if (message.error) {
			this.#discard(message);
			// The attempt has put the chat at the top. The next connection reads the whole list anyway.
			if (this.#host.session()) await this.#host.list().reread(this);
		} else await this.#enqueue(this.#item({ kind: "delete", ...this.#header(), target: message.id }));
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

	async markRead(which?: string | Message): Promise<void> {
		const { user } = this.#host;
		// The user's own message resets the count, but tells the others nothing.
		const end = which === undefined ? undefined : this.#find(which);
		const theirs = end ?? this.messages.findLast(({ from }) => from !== user);
		const isNew = theirs && theirs.from !== user && !theirs.read_by.includes(user);
		const target = !end && this.unread > 0 ? this.#lastId : isNew ? theirs.id : undefined;
		if (target === undefined || target === this.#markedId) return;
		const done = this.#enqueue(this.#item({ kind: "read", ...this.#header(), target }));
		this.#markedId = target;
		await done;
	}

	typing(): void {
		if (this.#host.session()) this.#typing.keyPressed();
	}

	async mute(seconds = Infinity): Promise<void> {
		check(typeof seconds === "number" && seconds >= 0, "mute() takes a number of seconds; 0 ends it.");
		await this.#setProperty("mute", String(Math.ceil(Math.min(seconds, MUTE_MAX))));
	}

	async archive(isArchived = true): Promise<void> {
		check(typeof isArchived === "boolean", "archive() takes true or false.");
		await this.#setProperty("archive", String(isArchived));
	}

	async report(which: string | Message, report: Report = {}): Promise<void> {
		const { user } = this.#host;
		const message = this.#find(which);
		checkFields(report, "A report", ["reason", "text"]);
		const { reason = "spam" } = report;
		const text = checkText(report.text, "The text");
		check(reason === "spam" || reason === "abuse", 'The reason must be "spam" or "abuse".');
		check(message.from !== user, "The user can't report her own message.");
		// The list's last message has no cursor, nor has a live one without the plugin stanza-id.
		if (!message.cursor) await this.#host.online((session) => this.catchUp(session));
		const stored = message.cursor ? message : await this.jumpTo(message);
		check(stored?.cursor, "The server's history does not have that message.");
		await this.#host.online((session) => reportMessage(session, user, stored, { reason, text }));
	}

	search(words: string, count?: number): Promise<Search> {
		return search(this.#host, words, count, () => [this]);
	}

	async jumpTo(result: SearchResult): Promise<Message | null> {
		check(
			result?.chat === this.address,
			`jumpTo() takes a result of a search, from the chat ${this.address}.`,
		);
		const find = () => this.#timeline.originalOf(keyOf(result.from, result.client_id));
		this.#isLoaded = true;
		await this.#loadUntil(() => !!find(), JUMP_PAGE);
		const key = find()?.key;
		return this.messages.find((one) => keyOf(one.from, one.client_id) === key && !one.deleted) ?? null;
	}

	async update(fields: GroupFields): Promise<void> {
		checkFields(fields, "A change of a group", ["name", "data"]);
		const checked = checkGroupFields(fields);
		check(checked.name !== undefined || checked.data !== undefined, "Give a name or data.");
		await this.#changeGroup((session) => configureGroup(session, this.address, checked));
	}

	async add(user: string): Promise<void> {
		await this.#changeRole(user, (role) => (role === "none" ? "member" : role));
	}

	async setRole(user: string, role: "owner" | "member"): Promise<void> {
		check(role === "owner" || role === "member", 'The role must be "owner" or "member".');
		await this.#changeRole(user, () => role);
	}

	async remove(user: string): Promise<void> {
		if (checkAddress(user) === this.#host.user) await this.leave();
		else await this.#changeRole(user, () => "none");
	}

	async leave(): Promise<void> {
		await this.#changeRole(this.#host.user, () => "none").catch((error) => {
			if (!isNotFound(error)) throw error;
		});
		await this.#host.list().reread(this);
	}

	/** For JSON.stringify(), which would leave out the getters. */
	toJSON(): object {
		const { address, type, name, picture, data, members, unread, last, online, typists } = this;
		const { mutedUntil, archived } = this;
		return {
			address,
			type,
			name,
			picture,
			data,
			members,
			unread,
			last,
			online,
			typists,
			mutedUntil,
			archived,
		};
	}

	// The methods below are the client's.

	get hasWaiting(): boolean {
		return this.#outbox.items.length > 0;
	}

	get isSending(): boolean {
		return this.#outbox.items.some(({ entry }) => entry.kind === "message");
	}

	/** Whether the chat has a later edit or a deletion of what a search has found. The server's index lags. */
	isOutdated({ key, entry: found }: Item): boolean {
		const named = found.kind === "edit" ? found.target : found.client_id;
		const ids = [named, found.id, this.#timeline.originalOf(keyOf(found.from, named))?.entry.id];
		const items = this.#timeline.items.filter(({ entry }) => entry.from === found.from);
		const lastEdit = items.findLast(({ entry }) => entry.kind === "edit" && entry.target === named);
		return (
			(!!lastEdit && lastEdit.key !== key) ||
			items.some(({ entry }) => entry.kind === "delete" && ids.includes(entry.target))
		);
	}

	/** An entry from the app's storage, which an earlier client has left unconfirmed. */
	restore(item: OwnItem): void {
		if (this.#outbox.get(item.key)) return;
		if (this.#errors.has(item.key)) this.#discard(item.entry);
		item.mayBeRepeat = this.#isSearchDue = true;
		const report = (error: unknown) => this.#host.report(error as ChatError);
		try {
			this.#enqueue(item).catch(report);
		} catch (error) {
			report(error);
		}
	}

	setRow(row: InboxRow | undefined): void {
		const last = row?.last?.entry;
		this.#row = row;
		this.unread = row?.unread ?? 0;
		this.#lastId = last?.kind === "members" ? last.client_id : last?.id;
		if (!this.hasWaiting) this.#markedId = undefined;
		this.#refused.clear();
		// A refusal reaches at most one of her clients. The others learn of it only by the row.
		if (this.type === "group" || (last && last.kind !== "message")) return;
		for (const { from, client_id, deleted, status } of this.messages.toReversed()) {
			const key = keyOf(from, client_id);
			if (key === row?.last?.key || (from !== this.#host.user && !deleted)) break;
			if (status !== "sending") this.#refused.add(key);
		}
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
		const { profile } = this.#host;
		this.#groupName = group?.name ?? this.#groupName;
		this.data = group?.data ?? null;
		// Getters, so that only the profiles are read that the app shows.
		this.members = (group?.members ?? []).map((member) => ({
			...member,
			get name() {
				return profile(member.jid).name;
			},
			get picture() {
				return profile(member.jid).picture;
			},
		}));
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
		this.#restoreCount(key);
		this.#changed();
		this.#host.report(error);
	}

	flush(): void {
		const session = this.#host.session();
		if (!session || this.#isSearching) return;
		const doubtful = this.#outbox.items.filter((item) => item.mayBeRepeat);
		if (doubtful.length > 0 && (this.#isSearchDue || !this.#hasRepeatDepth())) {
			this.#search();
			return;
		}
		for (const item of doubtful) {
			item.mayBeRepeat = false;
			if (!this.#timeline.has(item.key)) continue;
			this.#outbox.settle(item.key);
			this.#host.list().reread(this); // The attempt has put the chat at the top.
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
		for (const { key } of this.#outbox.items) this.#outbox.giveUp(key, error);
	}

	async #setProperty(name: string, value: string): Promise<void> {
		await this.#host.online((session) => setProperty(session, this.address, name, value));
		await this.#host.list().reread(this);
	}

	async #changeGroup(change: (session: Session) => Promise<void>): Promise<void> {
		check(this.type === "group", `The chat ${this.address} is no group.`);
		await this.#host.online(async (session) => {
			await change(session);
			await this.readGroup(session);
		});
	}

	#changeRole(user: string, decide: (role: Member["role"]) => Member["role"]): Promise<void> {
		const jid = checkAddress(user);
		return this.#changeGroup((session) => changeRole(session, this.address, jid, decide));
	}

	async #moderate({ id, deleted }: Message): Promise<void> {
		const isOwner = this.members.some(({ jid, role }) => jid === this.#host.user && role === "owner");
		check(isOwner, "Only its author or a group's owner can delete a message.");
		if (deleted) return;
		await this.#host.moderate(this.address, id);
		await this.#host.online((session) => this.catchUp(session));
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
		await this.#host.online((session) => this.catchUp(session)).catch(this.#host.report);
		this.#host.list().reread("all");
		this.#host.changed();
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

	#loadUntil(isEnough: () => boolean, page?: number): Promise<void> {
		return this.#host.online(async (session) => {
			if (this.#caughtUpIn !== session) await this.catchUp(session);
			await this.#read(session, async (read) => {
				while (this.hasOlder && !isEnough()) {
					await this.#timeline.loadOlderPage(read, this.#host.since(), page);
					this.#changed();
				}
			});
		});
	}

	#hasRepeatDepth(): boolean {
		const isSettled = ({ key, mayBeRepeat, sentAfter }: OwnItem) =>
			!mayBeRepeat ||
			sentAfter === undefined ||
			this.#timeline.reaches(sentAfter) ||
			this.#timeline.has(key);
		return (
			!this.hasOlder ||
			(this.#timeline.items.length >= REPEAT_DEPTH && this.#outbox.items.every(isSettled))
		);
	}

	/** All entries wait meanwhile, so they keep their order. Once is enough, as later entries arrive live. */
	async #search(): Promise<void> {
		this.#isSearching = true;
		if (this.#isSearchDue) this.#caughtUpIn = undefined;
		this.#isSearchDue = false;
		try {
			await this.#loadUntil(() => this.#hasRepeatDepth());
		} catch (error) {
			for (const { key, mayBeRepeat } of this.#outbox.items)
				if (mayBeRepeat) this.#outbox.giveUp(key, error as ChatError);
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

	#discard(entry: Header): void {
		const key = keyOf(entry.from, entry.client_id);
		this.#host.saved?.remove(entry);
		this.#errors.delete(key);
		this.#timeline.remove(key);
		this.#changed();
	}

	#enqueue(item: OwnItem): Promise<void> {
		this.#host.checkStarted();
		const done = this.#outbox.add(item);
		this.#host.saved?.put(item);
		if (item.entry.kind === "message") this.#written = item.key;
		if (!item.mayBeRepeat) this.#count(item);
		else if (item.entry.kind === "message") this.#host.list().lift(this);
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
		item.sentAfter ??= Math.max(this.#host.since(), this.#row?.stamp ?? 0);
		this.#host.saved?.put(item);
		// The count may have been read from the inbox since the entry was made.
		this.#count(item);
	}

	/** Takes note of an entry that the server has sent, in whichever way. */
	#take(item: Item): void {
		const { entry, key, stamp } = item;
		if (this.#timeline.isRefused(item) || !this.#timeline.see(item)) return;
		const isOwn = this.#outbox.settle(key) || this.#errors.delete(key);
		const isLive = stamp === undefined && key !== this.#row?.last?.key;
		if (isLive) this.#count(item);
		const isListed = stamp !== undefined && stamp <= (this.#row?.stamp ?? this.#host.since());
		if (!isListed) this.#recount(entry, isLive);
		if (entry.kind === "message") this.#typing.set(entry.from, false);
		if (!isOwn) this.#host.arrived(item, this);
	}

	#roleIn(entry: Entry): Member["role"] | undefined {
		if (entry.kind !== "members") return undefined;
		return entry.members.find(({ jid }) => jid === this.#host.user)?.role;
	}

	/** Asks the server, if only that knows what the entry does to the list. */
	#recount(entry: Entry, isLive: boolean): void {
		const isOwnMark = entry.kind === "read" && entry.from === this.#host.user;
		const isMissed = entry.kind === "message" && !isLive && entry.id !== this.#lastId;
		if (entry.kind === "delete" || (isOwnMark && this.unread > 0)) this.#host.list().reread(this);
		else if (isMissed || this.#roleIn(entry)) this.#host.list().reread("all");
	}

	/** An entry that has failed has read nothing. A server that has to undo that tells so later. */
	#restoreCount(key: string): void {
		if (key === this.#clearedBy) this.#host.list().reread(this);
	}

	#clearCount(key: string): void {
		if (this.unread > 0) this.#clearedBy = key;
		this.unread = 0;
	}

	/** Anticipates the server's inbox, so that a new message and its reading need no query. */
	#count({ entry, key, isAutomatic }: Item): void {
		const isOwn = entry.from === this.#host.user;
		const role = this.#roleIn(entry);
		if (role === "none") {
			this.members = [];
			this.#return = undefined;
			this.setRow(undefined);
			this.#host.list().remove(this);
		} else if (entry.kind === "message") {
			if (!isOwn) this.unread++;
			else if (!isAutomatic) this.#clearCount(key);
			this.#lastId = entry.id;
			this.#refused.delete(key);
			this.#host.list().lift(this, entry.id);
		} else if (entry.kind === "read" && isOwn && entry.target === this.#lastId) {
			this.#clearCount(key);
		} else {
			return;
		}
		this.#host.list().outdate(this);
	}
}
