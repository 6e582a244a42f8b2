// Asks about each invitation to a room (XEP-0249) once, with the names of its sender and of the room.
//
// Converse takes the archive's copy for another invitation, from the user herself. That copy still counts,
// since another device may have got the invitation while the chat was closed.

import { entryOf } from "./archive.js";

const NS = "jabber:x:conference";
const MAX_AGE_MS = 7 * 86400000, MAX_REMEMBERED = 100;

export function adaptInvitations(_converse, { Strophe }) {
	const { api, state, exports } = _converse;
	const asking = new Set();              // rooms

	async function personName(jid) {
		const contact = state.roster.get(jid);
		const vcard = contact?.get("nickname") ? null : await api.vcard.get(jid).catch(() => null);

		return vcard?.nickname || vcard?.fullname || contact?.getDisplayName() || jid;
	}

	async function roomName(jid) {
		const info = await api.disco.info(jid).catch(() => null);

		return info?.querySelector("identity[name]")?.getAttribute("name") || jid;
	}

	async function ask(from, x) {
		const jid = x.getAttribute("jid");

		if (!api.settings.get("auto_join_on_invite")) {
			const [contact, name] = await Promise.all([personName(from), roomName(jid)]);

			if (!await api.hook("confirmDirectMUCInvitation",
				{ contact, jid: name, reason: x.getAttribute("reason") }, false))
				return;
		}
		await api.rooms.open(jid, { password: x.getAttribute("password") }, true);
	}

	async function onInvitation(stanza) {
		const me = _converse.session.get("bare_jid");
		const result = (stanza.getAttribute("from") ?? me) === me &&
			stanza.querySelector(":scope > result");
		const { message, time } = result ? entryOf(result) : { message: stanza };
		const x = [...message.querySelectorAll(":scope > x[jid]")].find((e) => e.namespaceURI === NS);
		const from = Strophe.getBareJidFromJid(message.getAttribute("from"));

		if (!x || from === me || message.getAttribute("type") === "error" ||
		    Date.now() - Date.parse(time) > MAX_AGE_MS)
			return;
		await api.waitUntil("chatBoxesFetched");
		await api.waitUntil("rosterContactsFetched");
		if (result && api.settings.get("allow_bookmarks"))
			await api.waitUntil("bookmarksInitialized");
		const room = x.getAttribute("jid"), key = `${room} ${from} ${message.getAttribute("id")}`;
		const list = state.chatboxes.get("controlbox");
		const answered = () => list.get("invitations") ?? [];

		// A room that she has left keeps its bookmark.
		if (asking.has(room) || state.chatboxes.get(room) ||
		    (result && (answered().includes(key) || state.bookmarks?.get(room))))
			return;
		asking.add(room);
		await ask(from, x).finally(() => asking.delete(room));
		list.save({ invitations: [...answered(), key].slice(-MAX_REMEMBERED) });
	}

	// A tap beside the question is no answer.
	for (const type of ["mousedown", "click"])
		addEventListener(type, (event) => asking.size > 0 &&
			event.target.matches?.("converse-confirm-modal, .modal-backdrop") &&
			event.stopPropagation(), true);
	exports.onDirectMUCInvitation = (stanza) => onInvitation(stanza).catch(console.warn);
}
