// Counts the unread messages that come from an archive, which Converse takes for read, and shares with the
// user's other devices what she has read (XEP-0490).

import { compareIds, idKey, isGap, isRoom } from "./archive.js";

const NODE = "urn:xmpp:mds:displayed:0", PUBSUB = "http://jabber.org/protocol/pubsub";
const OPTIONS = { FORM_TYPE: PUBSUB + "#publish-options", "pubsub#persist_items": "true",
	"pubsub#max_items": "max",
	"pubsub#send_last_published_item": "never", "pubsub#access_model": "whitelist" };
const SETTLE_MS = 300;
export const MAX_COUNT = 99;                   // more are not fetched just to be counted

export const unreadOf = (chat) => chat.get(isRoom(chat) ? "num_unread_general" : "num_unread") ?? 0;
// Without notices, errors, changes and the placeholders for older history.
export const messagesOf = (chat) => chat.messages.filter((m) =>
	chat.isChatMessage(m) && (m.get("body") || m.get("plaintext") || m.isRetracted()));
export const isVisible = (message) => !message.get("retracted") && !message.get("moderated");

// Gives noteRead(jid, id), for a marker (XEP-0333) that another device has sent, and noteInvited(jid, id),
// for a room's invitation with that id in the user's archive.
export function followReading(_converse, { stx }) {
	const { api, state } = _converse;
	const published = new Map(), marked = new Map(), invited = new Map(), due = new Set();
	const me = () => _converse.session.get("bare_jid");
	const archiveOf = (chat) => isRoom(chat) ? chat.get("jid") : me();
	const idOf = (chat, message) => message.get(idKey(_converse, chat));
	let hasPositions = false;

	function publish(chat, id) {
		api.sendIQ(stx`<iq type="set" xmlns="jabber:client"><pubsub xmlns="${PUBSUB}">
			<publish node="${NODE}"><item id="${chat.get("jid")}"><displayed xmlns="${NODE}">
				<stanza-id xmlns="urn:xmpp:sid:0" by="${archiveOf(chat)}" id="${id}"/>
			</displayed></item></publish>
			<publish-options><x xmlns="jabber:x:data" type="submit">${Object.entries(OPTIONS).map(
				([name, value]) => stx`<field var="${name}"><value>${value}</value></field>`)}
			</x></publish-options></pubsub></iq>`).catch(console.warn);
	}

	// The messages after the last one that the user has written or read. Another device may have marked
	// any entry of the archive, such as a reaction. In a room that she has never read, they begin with
	// her invitation, since the server's ids grow across its archives.
	function count(chat) {
		const jid = chat.get("jid"), messages = messagesOf(chat);
		const ids = [published.get(jid), marked.get(jid), chat.get("read_id")].filter(Boolean);
		const start = ids.length > 0 ? published.get(jid) : invited.get(jid);
		const at = messages.findLastIndex((m) => m.get("sender") === "me" ||
			ids.includes(idOf(chat, m)) || ids.includes(m.get("msgid")) || ids.includes(m.id) ||
			compareIds(idOf(chat, m), start) < 0);
		const isShown = !chat.isHidden(), read = isShown ? messages.at(-1) : messages[at];
		const n = isShown ? 0 : messages.slice(at + 1).filter(isVisible).length;
		const all = chat.messages.models;
		const gap = all.slice(all.indexOf(messages[at]) + 1).findLast(isGap);

		if (!isShown && n <= MAX_COUNT && gap && !gap.get("fetching"))
			gap.fetchMissingMessages().catch(console.warn);
		if (read !== messages[at] && idOf(chat, read))
			publish(chat, idOf(chat, read));
		if (n === unreadOf(chat) && read?.id === chat.get("read_id"))
			return;
		// A room's num_unread counts only mentions.
		chat.save({ read_id: read?.id, ...isRoom(chat)
			? { num_unread_general: n, num_unread: Math.min(n, chat.get("num_unread")) }
				: { num_unread: n } });
	}

	function countSoon(chat) {
		if (!hasPositions || !["chatbox", "chatroom"].includes(chat?.get("type")) || due.has(chat))
			return;
		due.add(chat);
		setTimeout(async () => {
			await chat.messages.fetched;
			await chat.msg_chain;
			due.delete(chat);
			if (api.connection.connected() && state.chatboxes.get(chat.id) === chat)
				count(chat);
		}, SETTLE_MS);
	}

	function note(positions, jid, id) {
		positions.set(jid, id);
		countSoon(state.chatboxes.get(jid));
	}

	function readItems(stanza) {
		const items = stanza.querySelectorAll(`:scope > * > items[node="${NODE}"] > item`);

		if ((stanza.getAttribute("from") ?? me()) === me())
			for (const item of items)
				note(published, item.getAttribute("id"),
					item.querySelector("stanza-id")?.getAttribute("id"));
		return true;
	}

	async function fetchPositions() {
		api.connection.get().addHandler(readItems, PUBSUB + "#event", "message");
		const answer = await api.sendIQ(stx`<iq type="get" xmlns="jabber:client">
			<pubsub xmlns="${PUBSUB}"><items node="${NODE}"/></pubsub></iq>`, undefined, false);

		if (answer)
			readItems(answer);
		hasPositions = true;
		state.chatboxes.forEach(countSoon);
	}

	api.listen.on("addClientFeatures", () => api.disco.own.features.add(NODE + "+notify"));
	for (const event of ["connected", "reconnected"])
		api.listen.on(event, () => void fetchPositions());
	api.listen.on("afterMessagesFetched", (chat) => {
		chat.messages.on("add change:retracted", () => countSoon(chat));
		chat.on("change:hidden", () => countSoon(chat));
		chat.ui.on("change:scrolled", () => countSoon(chat));
		countSoon(chat);               // the positions may have come first
	});
	api.listen.on("message", ({ attrs }) =>
		attrs?.is_carbon && attrs.sender === "me" && attrs.marker === "displayed" &&
			note(marked, attrs.contact_jid, attrs.marker_id));
	document.addEventListener("visibilitychange", () => state.chatboxes.forEach(countSoon));
	return { noteRead: (jid, id) => note(marked, jid, id),
		noteInvited: (jid, id) => compareIds(id, invited.get(jid)) < 0 || note(invited, jid, id) };
}
