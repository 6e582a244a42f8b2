// The messages that the server has not acknowledged. They are shown as waiting, or as not sent.
//
// Converse forgets them when a session can't be resumed, and its tabs overwrite each other's lists of
// messages. So each has an entry of its own in the browser's storage: {jid, attrs, since, stream}. attrs are
// those of Converse's message, since is where to look for it in the archive, and stream is the resumable
// stream (XEP-0198) on which it was sent. The message has the attribute `delivery` while it has an entry.

import { outboxPrefix } from "./lib/chat-copies.js";
import { t } from "./lib/parts.js";
import { sharedLogin } from "./lib/shared-login.js";
import { parse, storage } from "./lib/storage.js";
import { completeUntil, isRoom, readArchive, timeAtEnd } from "./archive.js";

const MAX_ENTRIES = 100, ANSWER_MS = 20000;
// Converse merges the writes of 50 ms, and skips undefined in doing so. So null clears an attribute.
const NO_ERROR = { error: null, error_text: null, error_condition: null, is_error: false };
const QUEUED = Symbol("in the place of a stanza that is sent later");

let store, prefix;

const keys = () => Object.keys(store ?? {}).filter((key) => key.startsWith(prefix));
const readEntry = (message) => parse(store.getItem(prefix + message.id));
const nextEvent = (model, name) => new Promise((resolve) => model.once(name, resolve));

// Gives a function that resolves to the current connection, as soon as there is one: {isOpen, closed}.
function followConnection({ api, state }) {
	let announce, link, next = new Promise((resolve) => announce = resolve);

	for (const event of ["connected", "reconnected"])
		api.listen.on(event, () => {
			// These events come late, so the connection may have been lost again.
			if (!api.connection.authenticated())
				return;
			link = { isOpen: true };
			link.closed = new Promise((resolve) => link.close = resolve);
			announce(link);
		});
	state.connfeedback.on("change:connection_status", () => {
		if (!link?.isOpen)
			return;
		link.isOpen = false;
		link.close();
		next = new Promise((resolve) => announce = resolve);
	});
	return () => next;
}

function drawStates({ api }, { html }, sendAgain, discard) {
	const { prototype } = api.elements.registry["converse-chat-message"];
	const { renderMessageText } = prototype;
	const waiting = () => html`<span class="delivery waiting">${t("waiting")}</span>`;
	// Deleting a correction would also hide the message that has arrived.
	const unsent = (message) => html`<div class="delivery unsent"><strong>${t("unsent")}</strong>
		<button type="button" @click=${() => sendAgain(message)}>${t("send_again")}</button>
		<button type="button" ?hidden=${message.get("edited")}
			@click=${() => discard(message)}>${t("discard")}</button></div>`;

	prototype.renderMessageText = function () {
		const mark = { waiting, unsent }[this.model.get("delivery")];

		return [renderMessageText.call(this), mark?.(this.model)];
	};
}

// Converse's form refuses a message while there is no connection. It looks before its first await.
function allowWritingOffline({ api }) {
	const { prototype } = api.elements.registry["converse-message-form"], { onFormSubmitted } = prototype;

	prototype.onFormSubmitted = function (event) {
		const connection = api.connection.get() ?? {}, { authenticated } = connection;

		connection.authenticated ||= this.model.get("type") === "chatbox";
		try {
			return onFormSubmitted.call(this, event);
		} finally {
			connection.authenticated = authenticated;
		}
	};
}

export function addOutbox(_converse, env) {
	const { api, state, exports } = _converse, { Strophe, stx, u } = env, { send } = api;
	const connected = followConnection(_converse), otherTabs = new BroadcastChannel("meerkat outbox");
	const queues = new WeakMap();          // of each chat: a promise for the end of its steps
	const queued = new WeakSet();          // messages that have not left this tab yet
	const { createMessageStanza } = exports.ChatBox.prototype;
	const streamId = () => _converse.session.get("smacks_stream_id");
	const unacked = () => _converse.session.get("unacked_stanzas") ?? [];
	const ping = (id) => stx`<iq type="get" id="${id}" to="${_converse.session.get("domain")}"
		xmlns="jabber:client"><ping xmlns="urn:xmpp:ping"/></iq>`;
	const inTurn = (chat, step) =>
		queues.set(chat, Promise.resolve(queues.get(chat)).then(step).catch(console.warn));

	function writeEntry(message, stream) {
		const { chatbox } = message.collection;

		store.setItem(prefix + message.id, JSON.stringify({ jid: chatbox.get("jid"),
			attrs: message.attributes, since: completeUntil(chatbox), stream }));
	}

	const tellTabs = (message, isSent) => otherTabs.postMessage({ prefix, isSent, id: message.id,
		jid: message.collection.chatbox.get("jid"), origin_id: message.get("origin_id") });

	// origin_id tells the version, since the user may have corrected the message meanwhile.
	function confirm(message, origin_id) {
		if (!message.collection || !message.get("delivery") || message.get("origin_id") !== origin_id)
			return;
		tellTabs(message, true);
		message.save({ delivery: null },
			{ success: () => message.get("delivery") || store.removeItem(prefix + message.id) });
	}

	// Whether the server has taken all that was sent so far. The ping proves its arrival, also over
	// BOSH or if Converse has miscounted. The acknowledgement proves that it survives a crash.
	async function isAcknowledged(link) {
		const id = u.getUniqueId(), { session } = _converse;
		const answer = api.sendIQ(ping(id), ANSWER_MS, false);

		if (session.get("smacks_enabled"))
			send(stx`<r xmlns="${Strophe.NS.SM}"/>`);
		if (await Promise.race([answer, link.closed]) === null && link.isOpen)
			api.connection.reconnect();
		while (link.isOpen && unacked().some((stanza) => stanza.includes(id)))
			await Promise.race([nextEvent(session, "change:unacked_stanzas"), link.closed]);
		return link.isOpen;
	}

	// Gives the connection, once the chat can use it.
	async function ready(chat) {
		for (;;) {
			const link = await connected();

			await chat.initialized;
			while (link.isOpen && isRoom(chat) && !chat.isEntered())
				await Promise.race([nextEvent(chat.session, "change:connection_status"),
					link.closed]);
			if (link.isOpen)
				return link;
		}
	}

	async function transmit(chat, message) {
		let link, stanza;

		// Encrypting may need the server.
		do {
			link = await ready(chat);
			if (!isRoom(chat))
				message.set({ from: _converse.session.get("jid") });
			stanza = await Promise.race([createMessageStanza.call(chat, message), link.closed]);
		} while (!link.isOpen);
		if (!queued.delete(message) || !message.collection)
			return;
		const origin_id = message.get("origin_id");

		send(stanza);
		writeEntry(message, streamId());
		// A room can still refuse the message, so only its copy confirms it.
		isAcknowledged(link).then((isTaken) => isTaken && !isRoom(chat) &&
			message.get("delivery") === "waiting" && confirm(message, origin_id));
	}

	function sendLater(chat, message) {
		message.save({ delivery: "waiting" });
		writeEntry(message);
		queued.add(message);
		inTurn(chat, () => transmit(chat, message).catch((problem) => {
			console.warn(problem);
			queued.delete(message);
			message.save({ delivery: "unsent" });
		}));
	}

	// It keeps its ids, so that a recipient who has it after all can tell.
	function sendAgain(message) {
		const { chatbox } = message.collection;

		tellTabs(message, false);
		message.set(message.get("edited") ? NO_ERROR : { ...NO_ERROR, time: timeAtEnd(chatbox) });
		sendLater(chatbox, message);
	}

	function discard(message) {
		tellTabs(message, false);
		store.removeItem(prefix + message.id);
		message.destroy();
	}

	// Makes the chat show the entries.
	async function restore(chat) {
		await chat.messages.fetched;
		for (const { jid, attrs } of keys().map((key) => parse(store.getItem(key)) ?? {})) {
			const known = jid === chat.get("jid") && chat.messages.get(attrs.id);

			if (known === undefined)
				chat.messages.create(attrs);
			else if (known && known.get("origin_id") !== attrs.origin_id)
				known.save(attrs);
			else if (known && !known.get("delivery"))
				store.removeItem(prefix + attrs.id);
		}
	}

	// Decides about the messages that were sent on an earlier connection.
	async function settle(chat) {
		await restore(chat);
		const open = chat.messages.filter((m) => m.get("delivery") && !queued.has(m))
			.map((message) => ({ message, attrs: { ...message.attributes }, ...readEntry(message) }));

		if (open.length === 0)
			return;
		const link = await ready(chat), since = open.map((entry) => entry.since ?? "").sort()[0];
		const entries = await isAcknowledged(link) && await Promise.race([link.closed,
			readArchive(api, since || undefined, chat).catch(() => [])]);

		if (!link.isOpen)
			return;
		const archived = entries.map(({ message }) =>
			message.querySelector(":scope > origin-id")?.getAttribute("id"));
		// A resumption proves less than an archive: Converse drops stanzas if it has miscounted.
		const hasArchive = isRoom(chat) ? chat.features.get("mam_enabled")
			: entries.length > 0 || Boolean(completeUntil(chat));

		for (const { message, attrs, stream } of open) {
			const isResumed = stream && stream === streamId() &&
				message.get("delivery") === "waiting";

			if (archived.includes(attrs.origin_id) || (isResumed && !hasArchive))
				confirm(message, attrs.origin_id);
			else if (!message.collection || !message.get("delivery") || queued.has(message))
				continue;
			else if (readEntry(message))
				message.save({ delivery: "unsent" });
			else
				message.destroy();     // given up at a logout or in another tab
		}
	}

	// Another tab has learnt that the message has arrived, or has sent it again or deleted it.
	function onOtherTab({ data }) {
		const message = data.prefix === prefix &&
			state.chatboxes.get(data.jid)?.messages.get(data.id);

		if (!message || !message.get("delivery"))
			return;
		queued.delete(message);
		// It must not leave with a resumed session. Converse counts stanzas, so a ping replaces it.
		_converse.session.save({ unacked_stanzas: unacked().map((stanza) =>
			stanza.includes(data.origin_id) ? ping(u.getUniqueId()).toString() : stanza) });
		if (data.isSent)
			message.set({ delivery: null });
		else if (!message.get("edited"))
			message.collection.remove(message);
	}

	store = storage(sharedLogin.isTemporary() ? "sessionStorage" : "localStorage");
	prefix = outboxPrefix(sharedLogin.name());
	otherTabs.onmessage = onOtherTab;
	api.send = (stanza) => stanza === QUEUED ? undefined : send(stanza);
	for (const { prototype } of [exports.ChatBox, exports.MUC]) {
		const { sendMessage } = prototype;

		// Without a message as the result, the form keeps the text.
		prototype.sendMessage = function (attrs) {
			return keys().length < MAX_ENTRIES ? sendMessage.call(this, attrs)
				: api.alert("error", t("unsent"), t("outbox_full", { n: MAX_ENTRIES }));
		};
		prototype.createMessageStanza = function (message) {
			sendLater(this, message);
			return QUEUED;
		};
	}
	api.listen.on("afterMessagesFetched", (chat) => {
		// A room's member has messages too, and the address of the direct chat with him.
		if (chat instanceof exports.MUCOccupant)
			return;
		chat.messages.on("change:error_condition", (message, condition) =>
			condition && message.get("delivery") && message.save({ delivery: "unsent" }));
		settle(chat).catch(console.warn);
	});
	api.listen.on("chatReconnected", (chat) => void settle(chat).catch(console.warn));
	// A room's copy, a carbon or the archive's copy.
	api.listen.on("getUpdatedMessageAttributes", (message, changes, attrs) => {
		confirm(message, attrs.origin_id);
		return changes;
	});
	// A new conversation may be missing from the list that another tab has stored.
	api.waitUntil("chatBoxesFetched").then(() => api.waitUntil("rosterContactsFetched")).then(() => {
		for (const { jid, attrs } of keys().map((key) => parse(store.getItem(key)) ?? {}))
			if (attrs?.type === "chat")
				api.chats.get(jid, {}, true);
	});
	drawStates(_converse, env, sendAgain, discard);
	allowWritingOffline(_converse);
}
