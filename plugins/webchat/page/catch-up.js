// Finds the conversations that have had messages while the chat was closed. Converse fetches their history.

import { readArchive } from "./archive.js";

const MAX_CHATS = 50;
const MARKERS = "urn:xmpp:chat-markers:0", ROOM_USER = "http://jabber.org/protocol/muc#user";

// Converse lists a new chat only when it is ready. A message or a click before that would make a second one,
// which is never shown.
function createOnce({ chatboxes }) {
	const { create } = chatboxes, pending = new Map();

	chatboxes.create = (jid, ...rest) => {
		if (!pending.has(jid))
			pending.set(jid, create(jid, ...rest).finally(() => pending.delete(jid)));
		return pending.get(jid);
	};
}

// noteRead(jid, id) is called with the last marker that another device has sent in each conversation.
export function catchUp(_converse, { Strophe }, noteRead) {
	const { api, state } = _converse;

	async function run() {
		await api.waitUntil("chatBoxesFetched");
		await api.waitUntil("rosterContactsFetched");
		// Converse stores this model with the conversations, and clears it with them.
		const list = state.chatboxes.get("controlbox"), since = list.get("caught_up");
		const entries = await readArchive(api, since), blocked = await api.blocklist.get();
		const peers = new Set(), markers = new Map();

		for (const { message, time } of entries) {
			const [from, to] = ["from", "to"].map((a) =>
				Strophe.getBareJidFromJid(message.getAttribute(a)));
			const isOwn = from === _converse.session.get("bare_jid"), peer = isOwn ? to : from;
			const marker = isOwn && message.getElementsByTagNameNS(MARKERS, "displayed")[0];

			if (time === since || !peer?.includes("@") || blocked.get(peer) ||
			    !["chat", "normal", null].includes(message.getAttribute("type")) ||
			    message.getElementsByTagNameNS(ROOM_USER, "x").length > 0)
				continue;
			if (marker && !markers.has(peer))
				markers.set(peer, marker.getAttribute("id"));
			if (message.querySelector(":scope > body, :scope > encrypted > payload") &&
				!message.querySelector(":scope > :is(replace, retract, reactions)") &&
				peers.size < MAX_CHATS)
				peers.add(peer);
		}
		markers.forEach((id, peer) => noteRead(peer, id));
		for (const peer of peers)
			(await api.chats.get(peer, {}, true))?.save({ closed: false });
		list.save({ caught_up: entries[0]?.time ?? since });
	}
	createOnce(api);
	for (const event of ["connected", "reconnected"])
		api.listen.on(event, () => void run().catch(console.warn));
}
