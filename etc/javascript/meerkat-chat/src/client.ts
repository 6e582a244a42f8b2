// The client: it stays connected, catches up after each break, and passes stanzas to their chats.

import xml, { type Element } from "@xmpp/xml";
import { disablePush, enablePush, readBlocked, readWebPushKey, setBlocked } from "./account.js";
import { ChatState, type Host } from "./chat.js";
import { ChatError } from "./errors.js";
import { fold } from "./fold.js";
import { bare, domainOf, NS, randomId, readAddresses, readItem, readStamp } from "./form.js";
import { createGroup } from "./groups.js";
import { CONVERSATION, readInbox, readNewestStamp } from "./inbox.js";
import { check, checkAddress, checkDevice, checkFields, checkGroupFields, checkProfile } from "./input.js";
import { ChatList } from "./list.js";
import { Profiles } from "./profiles.js";
import { enableCarbons, inTurns, QUERIES_MAX } from "./queries.js";
import { moderate } from "./rest.js";
import { SavedEntries } from "./saved.js";
import { search } from "./search.js";
import { refusal, Session, type Settings } from "./session.js";
import type {
	Attachment,
	Chat,
	Events,
	GroupFields,
	Options,
	OwnProfile,
	Profile,
	ProfileChanges,
	PushDevice,
	Search,
	Status,
} from "./types.js";
import { Uploads } from "./uploads.js";

const CARBONS = "urn:xmpp:carbons:2";
/** Milliseconds between attempts to connect. */
const DELAY_MIN = 500;
const DELAY_MAX = 10_000;
/** A token can expire on its way, so a second one is tried. More would get the user's address banned. */
const TOKENS_MAX = 2;
/** Of each group, so many members' profiles are read with the list. */
const MEMBERS_FIRST = 10;

/** From connect() until the client is offline again. */
interface Run {
	session?: Session;
	connected?: Promise<void>;
	/** Ends the delay before the next attempt. */
	wake?: () => void;
}

export class ChatClient {
	/** The user's address. */
	readonly user: string;
	readonly #settings: Settings;
	readonly #token: Options["token"];
	readonly #groupDomain: string;
	readonly #host: Host;
	readonly #listeners = { change: new Set(), message: new Set(), entry: new Set(), error: new Set() };
	readonly #chats = new Map<string, ChatState>();
	readonly #list: ChatList;
	readonly #profiles: Profiles;
	readonly #uploads: Uploads;
	#blocked: string[] = [];
	/** The online devices of each contact. */
	readonly #devices = new Map<string, Set<string>>();
	#run?: Run;
	/** The session, once it has caught up. Until then, live messages are held, so that they keep their order. */
	#session?: Session;
	#held: Element[] = [];
	/** Calls that wait for the client to be online or offline. */
	#waiting: (() => void)[] = [];
	#error: ChatError | null = null;
	#since?: number;
	#isChangeDue = false;

	constructor(options: Options) {
		checkFields(options, "The options", [
			"user",
			"token",
			"url",
			"groupDomain",
			"timeout",
			"storage",
			"apiUrl",
		]);
		const user = checkAddress(options.user);
		const { token, url = `wss://${domainOf(user)}/xmpp-websocket`, timeout = 45_000 } = options;
		check(
			typeof token === "function",
			"token must be a function, since each connection needs a fresh one.",
		);
		check(/^wss?:\/\/./.test(url), `The url must begin with wss:// or ws://, but is "${url}".`);
		check(timeout > 0 && timeout < 2 ** 31, "The timeout must be a number of milliseconds.");
		const { storage, apiUrl = String(url).replace(/^ws(s?:\/\/[^/?]*).*/, "http$1/api/v1") } = options;
		check(
			/^https?:\/\/./.test(apiUrl),
			`The apiUrl must begin with https:// or http://, but is "${apiUrl}".`,
		);
		check(
			storage === undefined ||
				(typeof storage?.setItem === "function" && typeof storage.key === "function"),
			"The storage must have the methods of localStorage.",
		);
		const api = { url: String(apiUrl).replace(/\/$/, ""), user, timeout, token: () => this.#getToken() };
		// Calls that the app has ended by disconnect() are no news to it.
		const report = (error: ChatError) => void (error.code !== "offline" && this.#emit("error", error));
		this.user = user;
		this.#token = token;
		this.#settings = { user, url: String(url), timeout, resource: `app-${randomId()}` };
		this.#groupDomain = options.groupDomain ?? `muclight.${domainOf(user)}`;
		this.#host = {
			user,
			timeout,
			since: () => this.#since ?? 0,
			session: () => this.#session,
			online: (work) => this.#online(work),
			checkStarted: () => this.#checkStarted(),
			isOnline: (other) => this.isOnline(other),
			profile: (other) => this.#profiles.get(other),
			moderate: (group, id) => this.#online(async () => {}).then(() => moderate(api, group, id)),
			list: () => this.#list,
			saved:
				storage &&
				new SavedEntries(storage, user, {
					restore: (item) => this.#chat(item.entry.chat).restore(item),
					report,
				}),
			chat: (address) => this.#chat(address),
			chats: () => this.#chats.values(),
			isChat: (of) => this.#isChat(of),
			changed: () => this.#changed(),
			arrived: (item, chat) => {
				const [message] = fold([item]);
				this.#emit("entry", item.entry, chat);
				if (message && message.from !== user && !message.deleted)
					this.#emit("message", message, chat);
			},
			report,
		};
		this.#list = new ChatList(this.#host);
		this.#profiles = new Profiles(this.#host);
		this.#uploads = new Uploads(this.#host);
	}

	/** While it is `connecting`, calls wait and messages are queued. */
	get status(): Status {
		return this.#session ? "online" : this.#run ? "connecting" : "offline";
	}

	/** Why the client is not online, if something has failed. */
	get error(): ChatError | null {
		return this.#error;
	}

	/** The user's chats, the most recent first. */
	get chats(): readonly Chat[] {
		return this.#list.chats;
	}

	/** The number of unread messages in all chats. */
	get unread(): number {
		return this.#list.chats.reduce((sum, chat) => sum + chat.unread, 0);
	}

	/** The addresses that the user blocks. */
	get blocked(): readonly string[] {
		return this.#blocked;
	}

	/** Resolves when `chats` is filled. Unless `retry` is false, it outlasts failures that are temporary. */
	connect(options?: { retry?: boolean }): Promise<void> {
		this.#run ??= {};
		const run = this.#run;
		run.connected ??= new Promise((resolve, reject) => {
			this.#host.saved?.open();
			this.#stayConnected(run, options?.retry !== false, resolve).then(reject, reject);
		});
		return run.connected;
	}

	/** Messages that the server has not confirmed yet fail. Those in a `storage` wait for the next connect(). */
	async disconnect(): Promise<void> {
		const session = this.#run?.session;
		const cause = new ChatError("offline", "The client was disconnected.");
		this.#error = null;
		this.#stop(cause);
		await session?.close(cause);
	}

	/** The chat with a user or a group. It is listed in `chats` once it has a message. */
	chat(address: string): Chat {
		return this.#chat(checkAddress(address));
	}

	/** The server tells this of the user's contacts, and where the site allows it of her groups' members. */
	isOnline(user: string): boolean {
		return this.#devices.has(checkAddress(user));
	}

	/** The user becomes its owner. It lacks those of `members` who have blocked her. */
	async createGroup(group: GroupFields & { members?: string[] } = {}): Promise<Chat> {
		checkFields(group, "A group", ["name", "data", "members"]);
		check(Array.isArray(group.members ?? []), "The members must be an array of addresses.");
		const others = [...new Set(group.members?.map(checkAddress))].filter((user) => user !== this.user);
		const { name, data } = checkGroupFields(group);
		const fields = { name: name ?? undefined, data: data ?? undefined };
		const address = `${randomId()}@${this.#groupDomain}`;
		await this.#online(async (session) => {
			await createGroup(session, address, fields, others);
			await this.#chat(address).readGroup(session);
		});
		await this.#list.reread("all");
		return this.#chat(address);
	}

	/** Finds the first `count` (30) messages in the user's chats that have all the words. */
	search(words: string, count?: number): Promise<Search> {
		const groups = () => this.#list.chats.filter(({ type }) => type === "group");
		return search(this.#host, words, count, () => [null, ...groups()]);
	}

	/** What the client knows now. It reads the profile if need be, and then reports a `change`. */
	profile(user: string = this.user): Profile {
		return this.#profiles.get(checkAddress(user));
	}

	/** Reads a profile from the server. Only the user's own has `data`. */
	async loadProfile(user: string = this.user): Promise<OwnProfile> {
		return this.#profiles.load(checkAddress(user));
	}

	/** Changes the given fields of the user's profile. Null removes one. */
	async setProfile(changes: ProfileChanges): Promise<void> {
		const { picture, ...rest } = checkProfile(changes);
		const isFile = picture instanceof Blob;
		const url = isFile ? (await this.#uploads.store(picture, "picture", true)).url : picture;
		await this.#profiles.change({ ...rest, picture: url });
	}

	block(user: string): Promise<void> {
		return this.#setBlocked(user, true);
	}

	unblock(user: string): Promise<void> {
		return this.#setBlocked(user, false);
	}

	/** Registers this device for push notifications. */
	async enablePush(device: PushDevice): Promise<void> {
		const checked = checkDevice(device, domainOf(this.user));
		await this.#online((session) => enablePush(session, checked));
	}

	async disablePush(device: PushDevice): Promise<void> {
		const checked = checkDevice(device, domainOf(this.user));
		await this.#online((session) => disablePush(session, checked));
	}

	/** The `applicationServerKey` for a browser's `pushManager.subscribe()`. */
	webPushKey(): Promise<string> {
		return this.#online((session) => readWebPushKey(session, `push.${domainOf(this.user)}`));
	}

	/** Stores a file on the server. Put the result into the `files` of a message. */
	async upload(blob: Blob, name = (blob as File)?.name): Promise<Attachment> {
		return this.#uploads.store(blob, name, false);
	}

	/** Returns a function that removes the listener. */
	on<Name extends keyof Events>(event: Name, listener: Events[Name]): () => void {
		const names = Object.keys(this.#listeners);
		check(names.includes(event), `There is no event "${event}", only ${names.join(", ")}.`);
		check(typeof listener === "function", "The listener must be a function.");
		this.#listeners[event].add(listener);
		return () => void this.#listeners[event].delete(listener);
	}

	/** Each listener runs in a microtask, so it sees a finished state, and can't break ours by throwing. */
	#emit<Name extends keyof Events>(event: Name, ...values: Parameters<Events[Name]>): void {
		const listeners = this.#listeners[event] as Set<(...values: unknown[]) => void>;
		if (event === "error" && listeners.size === 0) console.error(...values);
		for (const listener of listeners)
			queueMicrotask(() => listeners.has(listener) && listener(...values));
	}

	#changed(): void {
		if (this.#isChangeDue) return;
		this.#isChangeDue = true;
		queueMicrotask(() => {
			this.#isChangeDue = false;
			this.#emit("change");
		});
	}

	#chat(address: string): ChatState {
		const chat = this.#chats.get(address) ?? new ChatState(address, this.#typeOf(address), this.#host);
		this.#chats.set(address, chat);
		return chat;
	}

	#typeOf(address: string): Chat["type"] {
		return domainOf(address) === this.#groupDomain ? "group" : "direct";
	}

	/** Anybody can send a message of the type groupchat that names another author, so only groups may. */
	#isChat({ chat, type }: { chat: string; type: Chat["type"] }): boolean {
		return type === this.#typeOf(chat);
	}

	async #setBlocked(user: string, isBlocked: boolean): Promise<void> {
		const jid = checkAddress(user);
		await this.#online(async (session) => {
			await setBlocked(session, jid, isBlocked);
			await this.#readBlocked(session);
		});
	}

	async #readBlocked(session: Session): Promise<void> {
		this.#blocked = await readBlocked(session);
		this.#changed();
	}

	#checkStarted(): void {
		if (this.#run) return;
		const text = this.#error ? `The client is offline. ${this.#error.message}` : "Call connect() first.";
		throw new ChatError("offline", text);
	}

	async #online<T>(work: (session: Session) => Promise<T>): Promise<T> {
		for (;;) {
			this.#checkStarted();
			const session = this.#session;
			try {
				if (session?.isOpen) return await work(session);
			} catch (error) {
				if (session?.isOpen) throw error;
			}
			if (this.#run && !this.#session?.isOpen)
				await new Promise<void>((wake) => this.#waiting.push(wake));
		}
	}

	#setSession(session: Session | undefined): void {
		this.#session = session;
		if (!session) {
			this.#devices.clear();
			for (const chat of this.#chats.values()) chat.sessionEnded();
		}
		for (const wake of this.#waiting.splice(0)) wake();
		this.#changed();
	}

	#stop(cause: ChatError): void {
		this.#run?.wake?.();
		this.#run = undefined;
		this.#setSession(undefined);
		for (const chat of this.#chats.values()) chat.failWaiting(cause);
		this.#host.saved?.close();
	}

	/** Returns why it has stopped. */
	async #stayConnected(run: Run, retries: boolean, onConnected: () => void): Promise<ChatError> {
		let [wasOnline, hasWarned, failures, refusals] = [false, false, 0, 0];
		this.#changed();
		while (this.#run === run) {
			const session = new Session(
				this.#settings,
				(stanza) => this.#run === run && this.#receive(stanza),
			);
			run.session = session;
			this.#host.saved?.takeOver();
			try {
				await session.logIn(() => this.#getToken());
				refusals = 0;
				await this.#catchUp(session);
				if (this.#run === run && session.isOpen) {
					this.#goOnline(session);
					[wasOnline, failures] = [true, 0];
					onConnected();
				}
			} catch (cause) {
				session.end(
					cause instanceof ChatError ? cause : new ChatError("unreachable", `${cause}`, { cause }),
				);
			}
			const error = await session.ended;
			if (this.#run !== run) break;
			this.#error = error;
			this.#setSession(undefined);
			this.#failOversized(session, error);
			const isRefused = error.code === "unauthorized";
			if (isRefused ? ++refusals === TOKENS_MAX : !wasOnline && !(retries && error.temporary)) {
				this.#stop(error);
				if (wasOnline) this.#emit("error", error);
				return error;
			}
			// Otherwise a wrong url would look like a slow server.
			if (!wasOnline && !isRefused && !hasWarned) this.#emit("error", error);
			hasWarned ||= !isRefused;
			await this.#delay(run, failures++);
		}
		return new ChatError("offline", "The client was disconnected.");
	}

	/** It is random, so that the clients of a lost node do not all return at once. */
	#delay(run: Run, failures: number): Promise<void> {
		const longest = Math.min(DELAY_MIN * 2 ** failures, DELAY_MAX);
		return new Promise((resolve) => {
			const timer = setTimeout(resolve, longest * (0.5 + Math.random() / 2));
			run.wake = () => {
				clearTimeout(timer);
				resolve();
			};
		});
	}

	async #getToken(): Promise<string> {
		let token: unknown;
		try {
			token = await this.#token();
		} catch (cause) {
			throw new ChatError("token", `The token function has failed: ${cause}`, { cause });
		}
		if (typeof token !== "string" || !token.trim())
			throw new ChatError("token", "The token function must return a string that is not empty.", {
				temporary: typeof token === "string",
			});
		// The server would refuse it, and the client would then give up.
		if (/[\s<{]/.test(token.trim()))
			throw new ChatError(
				"token",
				"The token function has returned no token, but perhaps an error page.",
			);
		return token.trim();
	}

	/** Messages start to arrive before anything is read, so that none falls between the two. */
	async #catchUp(session: Session): Promise<void> {
		this.#since ??= await readNewestStamp(session, this.user);
		await enableCarbons(session);
		session.send(xml("presence"));
		this.#list.set(await readInbox(session, this.user));

		// One thing that is refused for good must not keep the user from all others.
		const goOn = (error: unknown) => {
			if (!(error instanceof ChatError) || error.temporary || !session.isOpen) throw error;
			this.#emit("error", error);
		};
		const inTurn = inTurns(QUERIES_MAX);
		const catchUp = async (chat: ChatState) => {
			if (chat.type === "group") await chat.readGroup(session);
			await chat.catchUp(session);
		};
		await Promise.all([
			this.#readBlocked(session).catch(goOn),
			...Array.from(this.#chats.values(), (chat) => inTurn(() => catchUp(chat)).catch(goOn)),
		]);
		const people = this.#list.chats.map((chat) =>
			chat.type === "group" ? chat.members.slice(0, MEMBERS_FIRST).map(({ jid }) => jid) : chat.address,
		);
		await this.#profiles.readFirst(session, [this.user, ...people.flat()]);
	}

	#goOnline(session: Session): void {
		for (const message of this.#held.splice(0)) this.#receiveMessage(message);
		this.#error = null;
		this.#setSession(session);
		for (const chat of this.#chats.values()) chat.flush();
	}

	/** The server ends the connection at a message that is too long. Sending it again would do so for ever. */
	#failOversized(session: Session, { reason, message }: ChatError): void {
		if (reason !== "policy-violation" || !message.includes("exceeds a limit")) return;
		const sent = [...this.#chats.values()].flatMap((chat) => chat.longestSent(session) ?? []);
		const [longest] = sent.sort((a, b) => b.length - a.length);
		const text = `The message has ${longest?.length} bytes, which is more than the server allows.`;
		longest?.fail(new ChatError("refused", text, { reason }));
	}

	#receive(stanza: Element): void {
		if (stanza.name === "presence") this.#receivePresence(stanza);
		else if (stanza.name === "iq")
			this.#online((session) => this.#readBlocked(session)).catch(this.#host.report);
		else if (this.#session) this.#receiveMessage(stanza);
		else this.#held.push(stanza);
	}

	#receivePresence({ attrs: { from = this.user, type } }: Element): void {
		const devices = this.#devices.get(bare(from)) ?? new Set();
		if (type === undefined) devices.add(from);
		else if (type !== "unavailable") return;
		else if (from === bare(from)) devices.clear();
		else devices.delete(from);
		if (devices.size > 0) this.#devices.set(bare(from), devices);
		else this.#devices.delete(bare(from));
		this.#changed();
	}

	#receiveMessage(stanza: Element): void {
		// Only the user's own account sends copies of what her other devices send and get (XEP-0280 11).
		const isOwn = (stanza.attrs.from ?? this.user) === this.user;
		const copy = isOwn && (stanza.getChild("sent", CARBONS) ?? stanza.getChild("received", CARBONS));
		const message = copy ? copy.getChild("forwarded", NS.forward)?.getChild("message") : stanza;
		// The chat was muted or archived, or is unread again after a refusal.
		const changed = isOwn && stanza.getChild("x", CONVERSATION)?.attrs.jid;
		if (changed && this.#chats.has(changed)) this.#list.reread(this.#chat(changed));
		if (!message) return;

		const addresses = readAddresses(message, this.user);
		const { chat: address, from } = addresses;
		if (message.attrs.type === "error") {
			// Notices of typing have no id, and their refusal is of no interest.
			const { id } = message.attrs;
			if (id) this.#chat(address).receiveRefusal(id, refusal(message, `The message to ${address}`));
		} else if (this.#isChat(addresses)) {
			const delays = [stanza, message].flatMap((one) => one.getChildren("delay", NS.delay));
			const stamp = readStamp(delays.find(({ attrs }) => attrs.from === domainOf(this.user)));
			const item = readItem(message, this.user, { stamp });
			const state = message.getChildElements().find((child) => child.getNS() === NS.states);
			if (item) this.#chat(address).receive(item);
			if (state && from !== this.user && stamp === undefined)
				this.#chats.get(address)?.receiveTyping(from, state.name === "composing");
			if (!from) this.#refreshGroup(this.#chat(address));
		}
	}

	/** A group's own notices are about its members or its name. */
	#refreshGroup(chat: ChatState): void {
		this.#online((session) => chat.readGroup(session)).catch(this.#host.report);
	}
}
