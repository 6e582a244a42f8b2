// One connection to the server, from the login to its end: requests, acknowledgements and the check for life.
//
// A session is never resumed. The client must be able to catch up from the archive anyway, as after a restart,
// so that is its only way. It also lets contacts see at once that a closed page is offline.

import Connection from "@xmpp/websocket/lib/Connection.js";
import Socket from "@xmpp/websocket/lib/Socket.js";
import xml, { type Element } from "@xmpp/xml";
import NodeWebSocket from "ws";
import { ChatError } from "./errors.js";
import { bare, base64, domainOf, NS, randomId } from "./form.js";

const SASL = "urn:ietf:params:xml:ns:xmpp-sasl";
const SM = "urn:xmpp:sm:3";
const STREAMS = "http://etherx.jabber.org/streams";

/** Node's own WebSocket can't be aborted. For browsers, `ws` is an empty stand-in. */
class AnySocket extends Socket {
	#socket?: WebSocket & { terminate?(): void };

	override connect(url: string): void {
		this.url = url;
		this.#socket = new ("terminate" in NodeWebSocket.prototype ? NodeWebSocket : WebSocket)(url, [
			"xmpp",
		]);
		this._attachSocket(this.#socket);
	}

	override end(): void {
		if (this.#socket?.terminate) this.#socket.terminate();
		else this.#socket?.close();
	}
}

/** Leaves stream errors to the session; xmpp.js would reconnect by itself after some of them. */
class Stream extends Connection {
	override Socket = AnySocket;
	/** None, since the session has its own timer, which it can also cancel. */
	override timeout = 0;

	/** XML reads a literal carriage return as a line feed, and xmpp.js does not escape it. */
	override write(text: string): Promise<void> {
		return super.write(text.replaceAll("\r", "&#13;"));
	}

	override _onElement(element: Element): void {
		this.emit("element", element);
	}
}

/** The condition and the explanation in an error of a stanza, a login or the stream. */
function describe(error: Element | undefined): { reason: string; text: string } {
	const reason =
		error?.getChildElements().find((child) => child.name !== "text")?.name ?? "undefined-condition";
	const text = error?.getChildText("text");
	return { reason, text: text ? `${text} (${reason})` : reason };
}

export function refusal(stanza: Element, what: string): ChatError {
	const error = stanza.getChild("error");
	const { reason, text } = describe(error);
	const temporary = error?.attrs.type === "wait" || reason === "internal-server-error";
	return new ChatError("refused", `${what} was refused: ${text}`, { reason, temporary });
}

export interface Query {
	/** Begins the text of an error. */
	what: string;
	type: "get" | "set";
	/** The default is the user's own account. */
	to?: string;
	payload: Element;
}

/** Archives and the inbox send their `results` in messages, before the `answer`. */
export interface Reply {
	answer: Element;
	results: Element[];
}

interface Request {
	query: Query;
	results: Element[];
	settle(outcome: Reply | ChatError): void;
}

export interface Settings {
	user: string;
	url: string;
	timeout: number;
	/** The same for all sessions of a client, so that each replaces what is left of the one before. */
	resource: string;
}

export class Session {
	/** Resolves with the cause. */
	readonly ended: Promise<ChatError>;
	#cause?: ChatError;
	#setEnded!: (cause: ChatError) => void;
	readonly #settings: Settings;
	readonly #stream: Stream;
	readonly #onStanza: (stanza: Element) => void;
	readonly #requests = new Map<string, Request>();
	#onLoginStep?: (element: Element) => void;
	#timer?: ReturnType<typeof setTimeout>;
	#silentTicks = 0;
	/** Stanzas are counted from the end of the login on (XEP-0198). */
	#isCounting = false;
	#received = 0;
	#acknowledged = 0;
	readonly #unacknowledged: ((() => void) | undefined)[] = [];

	constructor(settings: Settings, onStanza: (stanza: Element) => void) {
		const { user, url } = settings;
		const lost = (cause?: Error) => {
			const what = this.#isCounting ? `The connection to ${url} was lost` : `Can't connect to ${url}`;
			this.end(
				new ChatError("unreachable", cause?.message ? `${what}: ${cause.message}` : what, { cause }),
			);
		};
		this.#settings = settings;
		this.#onStanza = onStanza;
		this.ended = new Promise((resolve) => {
			this.#setEnded = resolve;
		});
		this.#stream = new Stream({ domain: domainOf(user) });
		this.#stream.on("element", (element) => this.#receive(element));
		this.#stream.on("error", lost);
		this.#stream.on("close", () => lost());
		this.#stream.on("disconnect", () => lost());
	}

	get isOpen(): boolean {
		return !this.#cause;
	}

	async logIn(getToken: () => Promise<string>): Promise<void> {
		const { user, url, timeout, resource } = this.#settings;
		let late = new ChatError("token", `The token function did not return within ${timeout} ms.`);
		this.#timer = setTimeout(() => this.end(late), timeout);
		const token = await this.#unlessEnded(getToken());
		late = new ChatError("timeout", `${url} did not answer within ${timeout} ms.`);

		await this.#unlessEnded(this.#stream.connect(url));
		await this.#authenticate(
			await this.#step(() => this.#stream.open({ domain: domainOf(user) })),
			token,
		);
		if (!(await this.#step(() => this.#stream.restart())).getChild("sm", SM))
			throw new ChatError("unsupported", "The server needs the plugin sm.");
		const payload = xml(
			"bind",
			{ xmlns: "urn:ietf:params:xml:ns:xmpp-bind" },
			xml("resource", {}, resource),
		);
		await this.request({ what: "The session", type: "set", payload });
		const answer = await this.#step(() => this.#stream.send(xml("enable", { xmlns: SM })));
		if (!answer.is("enabled", SM))
			throw new ChatError("unreachable", `The session was refused: ${describe(answer).text}`);

		clearTimeout(this.#timer);
		this.#timer = setInterval(() => this.#tick(), timeout / 3);
	}

	/** `onAcknowledged` runs when the server has stored the stanza, and never if the session ends before. */
	send(stanza: Element, onAcknowledged?: () => void): void {
		if (this.#isCounting) this.#unacknowledged.push(onAcknowledged);
		this.#write(stanza);
		if (onAcknowledged) this.#write(xml("r", { xmlns: SM }));
	}

	request(query: Query): Promise<Reply> {
		const { timeout } = this.#settings;
		const id = randomId();
		return new Promise((resolve, reject) => {
			if (this.#cause) return reject(this.#cause);
			const settle = (outcome: Reply | ChatError) => {
				clearTimeout(timer);
				this.#requests.delete(id);
				if (outcome instanceof ChatError) reject(outcome);
				else resolve(outcome);
			};
			const timer = setTimeout(
				() => settle(new ChatError("timeout", `${query.what} got no answer within ${timeout} ms.`)),
				timeout,
			);
			if ("queryid" in query.payload.attrs) query.payload.attrs.queryid = id;
			this.#requests.set(id, { query, results: [], settle });
			this.send(xml("iq", { type: query.type, to: query.to, id }, query.payload));
		});
	}

	/** Drops the connection. Only the first cause counts. */
	end(cause: ChatError): void {
		if (this.#cause) return;
		this.#cause = cause;
		clearTimeout(this.#timer);
		this.#stream.socket?.end();
		this.#setEnded(cause);
		for (const request of this.#requests.values()) request.settle(cause);
	}

	/** Ends in order. Without the last acknowledgement, the server would deliver messages again. */
	async close(cause: ChatError): Promise<void> {
		if (this.#isCounting && this.isOpen) {
			const timer = setTimeout(() => this.end(cause), 2000);
			this.#write(xml("a", { xmlns: SM, h: String(this.#received) }));
			this.#write(xml("close", { xmlns: "urn:ietf:params:xml:ns:xmpp-framing" }));
			await this.ended;
			clearTimeout(timer);
		}
		this.end(cause);
	}

	async #authenticate(features: Element, token: string): Promise<void> {
		const { user, url } = this.#settings;
		const offered = features.getChild("mechanisms", SASL)?.getChildren("mechanism") ?? [];
		if (!offered.some((mechanism) => mechanism.text() === "PLAIN")) {
			const advice = "Use wss://, and check that the host type has jwt in its setting auth.";
			throw new ChatError("unsupported", `${url} accepts no tokens. ${advice}`);
		}
		const encoded = base64(`\0${user.split("@")[0]}\0${token}`);
		const auth = xml("auth", { xmlns: SASL, mechanism: "PLAIN" }, encoded);
		const answer = await this.#step(() => this.#stream.send(auth));
		if (answer.is("success", SASL)) return;

		const { reason, text } = describe(answer);
		if (reason === "temporary-auth-failure")
			throw new ChatError("unreachable", `The server can't check tokens now: ${text}`, { reason });
		const advice =
			"Check its secret, sub, aud and exp, and that the account exists and is not suspended.";
		throw new ChatError("unauthorized", `The token of ${user} was refused: ${text}. ${advice}`, {
			reason,
		});
	}

	/** Returns the server's next element. */
	#step(start: () => Promise<void>): Promise<Element> {
		return this.#unlessEnded(
			new Promise((resolve, reject) => {
				this.#onLoginStep = resolve;
				start().catch(reject);
			}),
		);
	}

	async #unlessEnded<T>(work: Promise<T>): Promise<T> {
		const checked = work.catch((cause) => {
			const text = `Can't connect to ${this.#settings.url}: ${cause?.message}`;
			this.end(cause instanceof ChatError ? cause : new ChatError("unreachable", text, { cause }));
		});
		const value = await Promise.race([checked, this.ended]);
		if (this.#cause) throw this.#cause;
		return value as T;
	}

	#write(element: Element): void {
		if (this.#cause) return;
		this.#stream
			.send(element)
			.catch((cause) => this.end(new ChatError("unreachable", `Can't send: ${cause}`, { cause })));
	}

	/** A network can swallow a connection without any error. */
	#tick(): void {
		this.#silentTicks++;
		if (this.#silentTicks === 2) this.#write(xml("r", { xmlns: SM }));
		if (this.#silentTicks === 3)
			this.end(new ChatError("timeout", `${this.#settings.url} has fallen silent.`));
	}

	#receive(element: Element): void {
		if (this.#cause) return;
		this.#silentTicks = 0;
		if (element.is("error", STREAMS)) {
			const { reason, text } = describe(element);
			this.end(
				new ChatError("unreachable", `The server has ended the connection: ${text}`, {
					reason,
					temporary: reason !== "host-unknown",
				}),
			);
		} else if (element.is("r", SM)) {
			this.#write(xml("a", { xmlns: SM, h: String(this.#received) }));
		} else if (element.is("a", SM)) {
			const count = Math.max(0, Number(element.attrs.h) - this.#acknowledged);
			this.#acknowledged += count;
			for (const onAcknowledged of this.#unacknowledged.splice(0, count)) onAcknowledged?.();
		} else if (["message", "presence", "iq"].includes(element.name)) {
			if (this.#isCounting) this.#received++;
			if (element.name === "iq") this.#receiveIq(element);
			else if (!this.#receiveResult(element)) this.#onStanza(element);
		} else {
			this.#isCounting ||= element.is("enabled", SM);
			this.#onLoginStep?.(element);
		}
	}

	/** Only whoever was asked may answer. */
	#requestOf(stanza: Element, id = ""): Request | undefined {
		const { user } = this.#settings;
		const request = this.#requests.get(id);
		const senders = request?.query.to ? [request.query.to] : [user, domainOf(user)];
		return senders.includes(bare(stanza.attrs.from ?? user)) ? request : undefined;
	}

	#receiveResult(message: Element): boolean {
		const result = message.getChild("result");
		const request = result && this.#requestOf(message, result.attrs.queryid);
		if (result) request?.results.push(result);
		return !!request;
	}

	#receiveIq(iq: Element): void {
		const { user } = this.#settings;
		const { type, id, from } = iq.attrs;
		if (type === "result" || type === "error") {
			const request = this.#requestOf(iq, id);
			request?.settle(
				type === "error" ? refusal(iq, request.query.what) : { answer: iq, results: request.results },
			);
		} else if (iq.getChild("ping", "urn:xmpp:ping")) {
			this.send(xml("iq", { type: "result", to: from, id }));
		} else if (iq.getChildElements()[0]?.getNS() === NS.blocking && (from ?? user) === user) {
			this.send(xml("iq", { type: "result", to: from, id }));
			this.#onStanza(iq);
		} else {
			const condition = xml("service-unavailable", { xmlns: "urn:ietf:params:xml:ns:xmpp-stanzas" });
			this.send(
				xml("iq", { type: "error", to: from, id }, xml("error", { type: "cancel" }, condition)),
			);
		}
	}
}
