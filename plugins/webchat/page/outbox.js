// The messages that the server has not acknowledged. They are shown as waiting, or as not sent.
//
// Converse forgets them when a session can't be resumed, and its tabs overwrite each other's lists of
// messages. So each has an entry of its own in the browser's storage: {jid, attrs, since, stream}. attrs are
// those of Converse's message, since is where to look for it in the archive, and stream is the resumable
// stream (XEP-0198) on which it was sent. The message has the attribute `delivery` while it has an entry.
// A model may also stand for a reaction or deletion (own-changes.js), or for a file (files.js).

import { outboxPrefix } from "./lib/chat-copies.js";
import { t } from "./lib/parts.js";
import { sharedLogin } from "./lib/shared-login.js";
import { parse, storage } from "./lib/storage.js";
import { completeUntil, isRoom, readArchive, timeAtEnd } from "./archive.js";
import { release, targetOf } from "./changes.js";
import { ANSWER_MS } from "./connection.js";
import { chooseFile, upload } from "./files.js";
import { changeStanzas, describeChange, unconfirmedChanges } from "./own-changes.js";

const MAX_ENTRIES = 100;
// Converse merges the writes of 50 ms, and skips undefined in doing so. So null clears an attribute.
const NO_ERROR = { error: null, error_text: null, error_condition: null, is_error: false };
const QUEUED = Symbol("in the place of a stanza that is sent later");

let store, prefix;

const keys = () => Object.keys(store ?? {}).filter((key) => key.startsWith(prefix));
const readEntry = (message) => parse(store.getItem(prefix + message.id));
const nextEvent = (model, name) => new Promise((resolve) => model.once(name, resolve));

function drawStates(_converse, { html }, sendAgain, discard) {
	const { prototype } = _converse.api.elements.registry["converse-chat-message"];
	const { renderMessageText } = prototype;
	const label = (message, key) =>
		(message.get("change") ? describeChange(message) + ": " : "") + t(key);
	const waiting = (message) => html`<span class="delivery waiting">${label(message, "waiting")}
		${message.get("is_upload") ? html`<progress aria-label=${t("attachment")}
			value=${message.get("progress") ?? 0}></progress>` : ""}</span>`;
	// Deleting a correction would also hide the message that has arrived.
	const unsent = (message) => html`<div class="delivery unsent">
		<strong>${label(message, "unsent")}</strong>
		<button type="button" ?hidden=${message.get("is_final")} @click=${() => sendAgain(message)}>${
			t(message.get("is_upload") && !message.file ? "file_again" : "send_again")}</button>
		<button type="button" ?hidden=${message.get("edited")} @click=${() => discard(message)}>${
			t(message.get("change") ? "cancel" : "discard")}</button></div>`;

	prototype.renderMessageText = function () {
		return [renderMessageText.call(this),
			[this.model, ...unconfirmedChanges(_converse, this.model)]
				.map((message) => ({ waiting, unsent })[message.get("delivery")]?.(message))];
	};
	// For this event, a message is drawn again.
	_converse.api.listen.on("afterMessagesFetched", (chat) =>
		chat.messages.on("add remove change:delivery", (model) => model.get("change") &&
			targetOf(_converse, chat, model.get("change"))?.trigger("contact:change")));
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

// Gives add(chat, attrs, file), discard(message) and forget(jid).
export function addOutbox(_converse, env, connection) {
	const changeStanza = changeStanzas(_converse, env);
	const { api, state, exports } = _converse, { Strophe, stx, u } = env, { send } = api;
	const otherTabs = new BroadcastChannel("meerkat outbox");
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

	// Without an entry, it has been applied before, and a later change may have followed.
	function finishChange(model, isNew) {
		store.removeItem(prefix + model.id);
		if (isNew)
			release(_converse, model);
		if (model.collection)
			model.destroy();
	}

	// origin_id tells the version, since the user may have corrected the message meanwhile.
	function confirm(message, origin_id) {
		if (!message.collection || !message.get("delivery") || message.get("origin_id") !== origin_id)
			return;
		tellTabs(message, true);
		if (message.get("change"))
			return finishChange(message, readEntry(message));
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
			const link = await connection.next();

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
			stanza = await Promise.race([link.closed, message.get("change")
				? changeStanza(chat, message) : createMessageStanza.call(chat, message)]);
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

	// Later messages don't wait for a file.
	async function transmitFile(chat, message) {
		const attrs = await upload(_converse, env, connection, message);

		if (!queued.delete(message) || !message.collection)
			return;
		sendLater(chat, await chat.createMessage(attrs));
		discard(message);
	}

	function sendLater(chat, message) {
		const fail = (problem) => {
			console.warn(problem);
			queued.delete(message);
			if (message.collection)
				message.save({ delivery: "unsent", is_final: Boolean(problem?.isFinal),
					...problem?.code === "refused" && { error_text: problem.message } });
		};

		message.save({ delivery: "waiting" });
		writeEntry(message);
		queued.add(message);
		if (message.get("is_upload"))
			transmitFile(chat, message).catch(fail);
		else
			inTurn(chat, () => transmit(chat, message).catch(fail));
	}

	function hasRoom() {
		if (keys().length >= MAX_ENTRIES)
			api.alert("error", t("unsent"), t("outbox_full", { n: MAX_ENTRIES }));
		return keys().length < MAX_ENTRIES;
	}

	async function add(chat, attrs, file) {
		if (hasRoom())
			sendLater(chat, Object.assign(await chat.createMessage(attrs), { file }));
	}

	// For a room that the user has lost. Gives the texts that she has written.
	function forget(jid) {
		const entries = keys().map((key) => ({ key, ...parse(store.getItem(key)) }))
			.filter((entry) => entry.jid === jid);

		entries.forEach(({ key }) => store.removeItem(key));
		return entries.flatMap(({ attrs }) => attrs.plaintext ?? attrs.body ?? []);
	}

	// It keeps its ids, so that a recipient who has it after all can tell.
	async function sendAgain(message) {
		const { chatbox } = message.collection;

		if (message.get("is_upload") && !message.file) {
			message.file = await chooseFile();
			if (!message.file || !message.collection)
				return;
			message.set({ body: message.file.name, message: message.file.name });
		}
		tellTabs(message, false);
		message.set(message.get("edited") || message.get("change") ? NO_ERROR
			: { ...NO_ERROR, time: timeAtEnd(chatbox) });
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
		if (data.isSent && message.get("change"))
			finishChange(message, true);
		else if (data.isSent)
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
			return hasRoom() ? sendMessage.call(this, attrs) : undefined;
		};
		prototype.createMessageStanza = function (message) {
			// An edited reply has lost its quote, but Converse would still cut that much from it.
			if (message.get("edited"))
				message.set({ fallback: null });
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
		chat.messages.on("copied", confirm);
		chat.messages.on("change:retracted", (message) => confirm(message, message.get("origin_id")));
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
	return { add, discard, forget };
}
