// Asks about each invitation to a room (XEP-0249, XEP-0045) once, with the names of sender and room.
//
// Converse takes the archive's copy for another invitation, from the user herself. That copy still counts,
// since another device may have got the invitation while the chat was closed.

import { t } from "./lib/parts.js";
import { entryOf } from "./archive.js";
import { conditionOf } from "./connection.js";
import { whenClosed } from "./membership.js";

const NS = "jabber:x:conference";
const REMOVAL = ":scope > x:has(status[code='101']) > item:is([affiliation=none], [affiliation=outcast])";
const MAX_AGE_MS = 7 * 86400000, MAX_REMEMBERED = 100, BOOKMARKS_MS = 5000;

// noteInvited(room, id) is called with the id that a room's own invitation has in the user's archive.
export function adaptInvitations(_converse, { Strophe, stx }, noteInvited) {
	const { api, state, exports } = _converse;
	const asking = new Map();              // by room: a promise for the answer
	const askedNames = new Map();          // by room: its name in the question
	const isOurs = (room) => Strophe.getDomainFromJid(room) === api.settings.get("muc_domain");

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
		return invite && sender === message.getAttribute("from") && isOurs(sender) &&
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

	// A room refuses its archive to those whom it does not admit, but also to those without its password.
	async function isShutOut(room) {
		const [info, answer] = await Promise.all([api.disco.info(room).catch(() => null),
			api.sendIQ(stx`<iq type="set" to="${room}" xmlns="jabber:client">
				<query xmlns="${Strophe.NS.MAM}"><set xmlns="${Strophe.NS.RSM}"><max>0</max>
				</set></query></iq>`, undefined, false)]);

		return Boolean(info?.querySelector("feature[var=muc_unsecured]")) && answer !== null &&
			conditionOf(answer) === "forbidden";
	}

	// The room has told her that she is no longer a member.
	function withdraw(room) {
		const name = askedNames.get(room);
		const question = name && [...document.querySelectorAll("converse-confirm-modal")]
			.find((modal) => modal.state.get("messages").join().includes(name));

		if (!question)
			return;
		// It does not close while it is fading in.
		question.addEventListener("shown.bs.modal", () => question.modal.hide());
		question.modal.hide();
	}

	async function ask({ from, room, reason, password, isByRoom }) {
		if (!api.settings.get("auto_join_on_invite")) {
			const isByAdministrator = isByRoom && from === Strophe.getDomainFromJid(room);
			const [contact, name] = await Promise.all([
				isByAdministrator ? t("administrator") : personName(from), roomName(room)]);

			askedNames.set(room, name);
			if (!await api.hook("confirmDirectMUCInvitation",
				{ contact, jid: name, reason }, false).finally(() => askedNames.delete(room)))
				return;
		}
		const refused = state.chatboxes.get(room);

		await api.rooms.open(room, { password }, true);
		refused?.rejoin();
	}

	// isOld: it is from the archive. isDelayed: it has waited for her login.
	async function isOpenQuestion({ room, isByRoom }, isOld, isDelayed) {
		// By the time of this answer, a removal just before the invitation has been noticed.
		const hasMembership = await isMember(room);

		await whenClosed(room);
		const chat = state.chatboxes.get(room), bookmark = state.bookmarks?.get(room);

		if (chat ? !chat.session?.get("disconnection_message") || chat.isEntered()
			: (isOld || isByRoom) && bookmark?.get("autojoin"))
			return false;
		// Somebody who invites her just now may not have made her a member yet.
		if (!hasMembership && (isOld || isDelayed) && isOurs(room) && await isShutOut(room))
			return false;
		// A room that she has left keeps its bookmark.
		return !isOld || hasMembership || !(bookmark || isByRoom);
	}

	async function onInvitation(stanza) {
		const me = _converse.session.get("bare_jid");
		const result = (stanza.getAttribute("from") ?? me) === me &&
			stanza.querySelector(":scope > result");
		const { message, time, id } = result ? entryOf(result) : { message: stanza,
			id: [...stanza.querySelectorAll(":scope > stanza-id")]
				.find((e) => e.getAttribute("by") === me)?.getAttribute("id") };
		const invitation = read(message);

		if (!invitation || invitation.from === me || message.getAttribute("type") === "error")
			return;
		if (invitation.isByRoom && id)
			noteInvited(invitation.room, id);
		if (Date.now() - Date.parse(time) > MAX_AGE_MS)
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
		    !await isOpenQuestion(invitation, Boolean(result),
			    stanza.querySelector(":scope > delay")))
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
			else if (stanza.querySelector(REMOVAL))
				withdraw(stanza.getAttribute("from"));
			return true;
		}, null, "message"));
	// A tap beside the question is no answer.
	for (const type of ["mousedown", "click"])
		addEventListener(type, (event) => asking.size > 0 &&
			event.target.matches?.("converse-confirm-modal, .modal-backdrop") &&
			event.stopPropagation(), true);
	exports.onDirectMUCInvitation = (stanza) => onInvitation(stanza).catch(console.warn);
}
