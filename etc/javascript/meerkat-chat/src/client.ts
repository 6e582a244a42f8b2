// The client: it stays connected, catches up after each break, and passes stanzas to their chats.

import xml, { type Element } from "@xmpp/xml";
import { ChatState, type Host } from "./chat.js";
import { ChatError } from "./errors.js";
import { fold } from "./fold.js";
import { bare, domainOf, NS, randomId, readAddresses, readItem, readStamp } from "./form.js";
import { check, checkAddress, checkFields, checkText } from "./input.js";
import {
	enableCarbons,
	findUploadService,
	type InboxRow,
	readInbox,
	readNewestStamp,
	requestSlot,
} from "./queries.js";
import { refusal, Session, type Settings } from "./session.js";
import type { Attachment, Chat, Events, Options, Status } from "./types.js";

const CARBONS = "urn:xmpp:carbons:2";
/** Milliseconds between attempts to connect. */
const DELAY_MIN = 500;
const DELAY_MAX = 10_000;
/** A token can expire on its way, so a second one is tried. More would get the user's address banned. */
const TOKENS_MAX = 2;
/** The server works on ten queries of a session at once. */
const QUERIES_MAX = 8;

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
	#listed: ChatState[] = [];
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
	#uploadService?: string;
	#isChangeDue = false;
	/** While the list is being read again. */
	#recounting?: { isDue: boolean };

	constructor(options: Options) {
		checkFields(options, "The options", ["user", "token", "url", "groupDomain", "timeout"]);
		const user = checkAddress(options.user);
		const { token, url = `wss://${domainOf(user)}/xmpp-websocket`, timeout = 45_000 } = options;
		check(
			typeof token === "function",
			"token must be a function, since each connection needs a fresh one.",
		);
		check(/^wss?:\/\/./.test(url), `The url must begin with wss:// or ws://, but is "${url}".`);
		check(timeout > 0 && timeout < 2 ** 31, "The timeout must be a number of milliseconds.");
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
			list: (chat, isListed) => {
				this.#listed = [
					...(isListed ? [chat] : []),
					...this.#listed.filter((other) => other !== chat),
				];
			},
			recount: (isNeeded) => {
				if (this.#recounting) this.#recounting.isDue = true;
				else if (isNeeded) this.#recount();
			},
			changed: () => this.#changed(),
			arrived: (item, chat) => {
				const [message] = fold([item]);
				this.#emit("entry", item.entry, chat);
				if (message && message.from !== user && !message.deleted)
					this.#emit("message", message, chat);
			},
			report: (error) => this.#emit("error", error),
		};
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
		return this.#listed;
	}

	/** The number of unread messages in all chats. */
	get unread(): number {
		return this.#listed.reduce((sum, chat) => sum + chat.unread, 0);
	}

	/** Resolves when `chats` is filled. If it does, the client reconnects by itself from then on. */
	connect(): Promise<void> {
		this.#run ??= {};
		const run = this.#run;
		run.connected ??= new Promise((resolve, reject) => {
			this.#stayConnected(run, resolve).then(reject, reject);
		});
		return run.connected;
	}

	/** Messages that the server has not confirmed yet fail. */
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

	/** The server tells this only of the user's contacts. */
	isOnline(user: string): boolean {
		return this.#devices.has(checkAddress(user));
	}

	/** Stores a file on the server. Put the result into the `files` of a message. */
	async upload(blob: Blob, name = (blob as File)?.name): Promise<Attachment> {
		check(blob instanceof Blob, "upload() takes a File or a Blob.");
		check(checkText(name, "The name"), "A Blob needs a name: upload(blob, name).");
		const file = { name, type: blob.type || "application/octet-stream", size: blob.size };
		const { put, get, headers } = await this.#online(async (session) => {
			this.#uploadService ??= await findUploadService(session, this.user);
			return requestSlot(session, this.#uploadService, file);
		});
		const request = {
			method: "PUT",
			body: blob,
			headers: new Headers([...headers, ["content-type", file.type]]),
		};
		const response = await fetch(put, request).catch((cause) => {
			throw new ChatError("unreachable", `Can't upload ${name} to ${new URL(put).origin}: ${cause}`, {
				cause,
			});
		});
		await response.body?.cancel();
		if (response.ok) return { url: get, ...file };
		const temporary = response.status >= 500;
		throw new ChatError("refused", `The upload of ${name} got HTTP status ${response.status}.`, {
			temporary,
		});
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
	}

	/** Returns why it has stopped. */
	async #stayConnected(run: Run, onConnected: () => void): Promise<ChatError> {
		let [wasOnline, failures, refusals] = [false, 0, 0];
		this.#changed();
		while (this.#run === run) {
			const session = new Session(
				this.#settings,
				(stanza) => this.#run === run && this.#receive(stanza),
			);
			run.session = session;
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
			if (error.code === "unauthorized" ? ++refusals === TOKENS_MAX : !wasOnline) {
				this.#stop(error);
				if (wasOnline) this.#emit("error", error);
				return error;
			}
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
			throw new ChatError("token", "The token function must return a string that is not empty.");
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
		this.#setList(await readInbox(session, this.user));

		const all = [...this.#chats.values()];
		const work = async () => {
			for (let chat = all.pop(); chat; chat = all.pop()) {
				try {
					if (chat.type === "group") await chat.readGroup(session);
					await chat.catchUp(session);
				} catch (error) {
					// One chat that is refused for good must not keep the user from all others.
					if (!(error instanceof ChatError) || error.temporary || !session.isOpen) throw error;
					this.#emit("error", error);
				}
			}
		};
		await Promise.all(Array.from({ length: QUERIES_MAX }, work));
	}

	#setList(inbox: InboxRow[]): void {
		const rows = new Map(
			inbox.filter((row) => this.#isChat(row)).map((row) => [this.#chat(row.chat), row]),
		);
		for (const chat of this.#chats.values()) chat.setRow(rows.get(chat));
		this.#listed = [...new Set([...this.#listed.filter((chat) => chat.hasWaiting), ...rows.keys()])];
	}

	/** An answer is dropped if something was counted meanwhile, since it may or may not include that. */
	async #recount(): Promise<void> {
		const recounting = { isDue: true };
		this.#recounting = recounting;
		try {
			while (recounting.isDue) {
				const inbox = await this.#online((session) => {
					recounting.isDue = false;
					return readInbox(session, this.user);
				});
				if (!recounting.isDue) this.#setList(inbox);
			}
		} catch (error) {
			if ((error as ChatError).code !== "offline") this.#emit("error", error as ChatError);
		}
		this.#recounting = undefined;
		this.#changed();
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
		this.#online((session) => chat.readGroup(session)).catch((error) => {
			if (error.code !== "offline") this.#emit("error", error);
		});
	}
}
