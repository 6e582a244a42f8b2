// Asks about each invitation to a room (XEP-0249, XEP-0045) once, with the names of sender and room.
//
// Converse takes the archive's copy for another invitation, from the user herself. That copy still counts,
// since another device may have got the invitation while the chat was closed.

import { entryOf } from "./archive.js";
import { conditionOf } from "./connection.js";
import { whenClosed } from "./membership.js";

const NS = "jabber:x:conference";
const MAX_AGE_MS = 7 * 86400000, MAX_REMEMBERED = 100, BOOKMARKS_MS = 5000;

export function adaptInvitations(_converse, { Strophe, stx }) {
	const { api, state, exports } = _converse;
	const asking = new Map();              // by room: a promise for the answer

	async function personName(jid) {
		const contact = state.roster.get(jid);
		const vcard = contact?.get("nickname") ? null : await api.vcard.get(jid).catch(() => null);

		return vcard?.nickname || vcard?.fullname || contact?.getDisplayName() || jid;
	}

	async function roomName(jid) {
		const info = await api.disco.info(jid).catch(() => null);

		return info?.querySelector("identity[name]")?.getAttribute("name") || jid;
	}

	// Our own rooms also invite whom an administrator has made a member. Others could name any sender.
	function read(message) {
		const sender = Strophe.getBareJidFromJid(message.getAttribute("from"));
		const x = [...message.querySelectorAll(":scope > x[jid]")].find((e) => e.namespaceURI === NS);
		const invite = message.querySelector(":scope > x > invite[from]");

		if (x)
			return { from: sender, room: x.getAttribute("jid"), reason: x.getAttribute("reason"),
				password: x.getAttribute("password") };
		return invite && sender === message.getAttribute("from") &&
			Strophe.getDomainFromJid(sender) === api.settings.get("muc_domain") &&
			{ from: Strophe.getBareJidFromJid(invite.getAttribute("from")), room: sender,
				isByRoom: true, reason: invite.querySelector("reason")?.textContent,
				password: invite.parentElement.querySelector("password")?.textContent };
	}

	// Only members get this list.
	async function isMember(room) {
		const answer = await api.sendIQ(stx`<iq type="get" to="${room}" xmlns="jabber:client">
			<query xmlns="${Strophe.NS.MUC_ADMIN}"><item affiliation="member"/></query></iq>`,
		undefined, false);

		return answer !== null && !conditionOf(answer);
	}

	async function ask({ from, room, reason, password }) {
		if (!api.settings.get("auto_join_on_invite")) {
			const [contact, name] = await Promise.all([personName(from), roomName(room)]);

			if (!await api.hook("confirmDirectMUCInvitation",
				{ contact, jid: name, reason }, false))
				return;
		}
		const refused = state.chatboxes.get(room);

		await api.rooms.open(room, { password }, true);
		refused?.rejoin();
	}

	// isOld: it is from the archive.
	async function isOpenQuestion({ room, isByRoom }, isOld) {
		// By the time of this answer, a removal just before the invitation has been noticed.
		const hasMembership = await isMember(room);

		await whenClosed(room);
		const chat = state.chatboxes.get(room), bookmark = state.bookmarks?.get(room);

		if (chat ? !chat.session?.get("disconnection_message") || chat.isEntered()
			: (isOld || isByRoom) && bookmark?.get("autojoin"))
			return false;
		// A room that she has left keeps its bookmark.
		return !isOld || hasMembership || !(bookmark || isByRoom);
	}

	async function onInvitation(stanza) {
		const me = _converse.session.get("bare_jid");
		const result = (stanza.getAttribute("from") ?? me) === me &&
			stanza.querySelector(":scope > result");
		const { message, time } = result ? entryOf(result) : { message: stanza };
		const invitation = read(message);

		if (!invitation || invitation.from === me || message.getAttribute("type") === "error" ||
		    Date.now() - Date.parse(time) > MAX_AGE_MS)
			return;
		await api.waitUntil("chatBoxesFetched");
		await api.waitUntil("rosterContactsFetched");
		if ((result || invitation.isByRoom) && api.settings.get("allow_bookmarks"))
			await Promise.race([api.waitUntil("bookmarksInitialized"),
				new Promise((resolve) => result || setTimeout(resolve, BOOKMARKS_MS))]);
		const { room, from } = invitation, key = `${room} ${from} ${message.getAttribute("id")}`;
		const list = state.chatboxes.get("controlbox");
		const answered = () => list.get("invitations") ?? [];

		if ((result && answered().includes(key)) ||
		    !await isOpenQuestion(invitation, Boolean(result)))
			return;
		// One answer holds for all invitations to the room that have come meanwhile.
		if (!asking.has(room))
			asking.set(room, ask(invitation).finally(() => asking.delete(room)));
		await asking.get(room);
		list.save({ invitations: [...answered(), key].slice(-MAX_REMEMBERED) });
	}

	for (const event of ["connected", "reconnected"])
		api.listen.on(event, () => void api.connection.get().addHandler((stanza) => {
			if (stanza.querySelector("x > invite"))
				exports.onDirectMUCInvitation(stanza);
			return true;
		}, null, "message"));
	// A tap beside the question is no answer.
	for (const type of ["mousedown", "click"])
		addEventListener(type, (event) => asking.size > 0 &&
			event.target.matches?.("converse-confirm-modal, .modal-backdrop") &&
			event.stopPropagation(), true);
	exports.onDirectMUCInvitation = (stanza) => onInvitation(stanza).catch(console.warn);
}
