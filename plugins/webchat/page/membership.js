// Ends memberships of rooms: the user's own, and another's on his card. A room that has ended hers leaves the
// list. Converse's "Leave" would only close the room.

import { button, dialog, el, modal, row, t } from "./lib/parts.js";
import { conditionOf, refusal } from "./connection.js";
import { afterDrawing } from "./rooms.js";

const REMOVED = ["301", "321", "322"];         // status codes of XEP-0045
const CHECK_MS = 3000;                         // after that, she is asked without the server's answer
const closing = new Map();                     // by the address of a room

// Resolves when a room that is being closed has left the list.
export const whenClosed = (jid) => closing.get(jid);

// Gives the element that tells the user which rooms she has lost.
export function followMembership(_converse, { Strophe: { NS }, stx }, connection, outbox) {
	const { api, state, exports } = _converse;
	const notices = el("div", { id: "lost-rooms", role: "status" });
	const me = () => _converse.session.get("bare_jid");
	const noticesOf = (jid) => [...notices.children].filter((notice) => notice.dataset.room === jid);

	function close(room, isAsked, reason) {
		const jid = room.get("jid");

		if (closing.has(jid) || !room.collection)
			return closing.get(jid);
		const unsent = outbox.forget(jid);
		const notice = el("div", { "data-room": jid },
			el("p", {}, t("room_lost", { name: room.getDisplayName() }),
				reason && ` (${reason})`),
			unsent.map((text) => el("p", {}, t("unsent"), ": ", text)),
			button(t("close"), () => notice.remove(), "step"));

		if (unsent.length > 0 || (!isAsked && noticesOf(jid).length === 0))
			notices.append(notice);
		closing.set(jid, room.close().finally(() => closing.delete(jid)));
		return closing.get(jid);
	}

	// The plugin `groups` would bring the member back at her next login.
	async function checkGroups(room, jid) {
		const answer = await connection.ask(stx`<iq type="get" xmlns="jabber:client">
			<membership xmlns="urn:meerkat:groups" room="${room.get("jid")}"
				jid="${jid}"/></iq>`);
		const group = answer.querySelector("membership")?.getAttribute("group");

		if (group)
			throw refusal(t("member_by_group", { group }));
	}

	async function checkOtherOwners(room) {
		const answer = await connection.ask(stx`<iq type="get" to="${room.get("jid")}"
			xmlns="jabber:client"><query xmlns="${NS.MUC_ADMIN}"><item affiliation="owner"/>
			</query></iq>`);
		const owners = conditionOf(answer) ? [] : answer.querySelectorAll("item");

		if (owners.length === 1 && owners[0].getAttribute("jid") === me())
			throw refusal(t("leave_last_owner"));
	}

	// Other rooms forget their members.
	const keepsMembers = ({ features }) =>
		!features.get("fetched") || features.get("persistent") || features.get("membersonly");

	async function checkLeaving(room) {
		await checkGroups(room, me());
		if (keepsMembers(room) && room.getOwnAffiliation() === "owner")
			await checkOtherOwners(room);
	}

	const askRoom = async (room, query) => conditionOf(await connection.ask(
		stx`<iq type="set" to="${room.get("jid")}" xmlns="jabber:client">${query}</iq>`));
	const removal = (jid) =>
		stx`<query xmlns="${NS.MUC_ADMIN}"><item affiliation="none" jid="${jid}"/></query>`;

	async function leave(room) {
		const rank = room.getOwnAffiliation();

		await checkGroups(room, me());
		if (keepsMembers(room)) {
			room.isLeaving = true;
			const error = await askRoom(room, ["owner", "admin"].includes(rank) ? removal(me())
				: stx`<query xmlns="${NS.MUC_REGISTER}"><remove/></query>`)
				.finally(() => room.isLeaving = false);

			if (error === "conflict")
				throw refusal(t("leave_last_owner"));
			if (error === "forbidden" && rank === "admin")
				throw refusal(t("leave_admin"));
			// She was no member, or has to get rid of a room that is broken.
			if (error && error !== "registration-required" && room.isEntered())
				throw refusal(t("room_refuses"));
		}
		await close(room, true);
	}

	async function remove(room, jid) {
		await checkGroups(room, jid);
		if (await askRoom(room, removal(jid)))
			throw refusal(t("room_refuses"));
		room.save({ sidebar_view: "occupants" });
	}

	async function askToLeave(room) {
		const name = room.getDisplayName();
		const problem = await Promise.race([checkLeaving(room).catch((thrown) => thrown),
			new Promise((resolve) => setTimeout(resolve, CHECK_MS))]);

		if (problem?.code === "refused")
			modal(t("leave_refused", { name }), (end) =>
				[el("p", {}, problem.message), row(button(t("close"), end))]);
		else
			dialog({ title: t("leave_title", { name }),
				text: t(room.features.get("membersonly") ? "leave_private" : "leave_open"),
				submit: t("leave"), kind: "danger", action: () => leave(room) });
	}

	const askToRemove = (room, member) => dialog({
		title: t("remove_title", { name: member.getDisplayName() }),
		text: t(room.features.get("membersonly") ? "remove_private" : "remove_open"),
		submit: t("remove_member"), kind: "danger", action: () => remove(room, member.get("jid")) });

	api.listen.on("getHeadingButtons", ({ model }, buttons) => buttons.map((b) =>
		b.name === "signout" ? { ...b, handler: (event) => {
			event.preventDefault();
			askToLeave(model);
		} } : b));
	afterDrawing(api, "converse-muc-occupant", (card) => {
		const { muc, model } = card;
		const ranks = { owner: ["owner", "admin", "member"], admin: ["member"] };

		card.querySelector(".remove-member")?.remove();
		if (model?.get("jid") && model.get("jid") !== me() &&
		    ranks[muc.getOwnAffiliation()]?.includes(model.get("affiliation")))
			card.querySelector(".occupant-details").append(el("li", { class: "remove-member" },
				button(t("remove_member"), () => askToRemove(muc, model))));
	});

	const { handleDisconnection, onErrorPresence } = exports.MUC.prototype;
	exports.MUC.prototype.handleDisconnection = function (attrs) {
		handleDisconnection.call(this, attrs);
		if (attrs.codes.some((code) => REMOVED.includes(code)))
			close(this, this.isLeaving, attrs.reason);
	};
	// It has happened while she was away. A room without a bookmark is one that she has only tried.
	exports.MUC.prototype.onErrorPresence = async function (stanza) {
		onErrorPresence.call(this, stanza);
		if (!stanza.querySelector("error[type=auth] > :is(registration-required, forbidden)"))
			return;
		// Her bookmark may have opened the room once more. Converse lists it after it has initialized it.
		await Promise.all([this.initialized, whenClosed(this.get("jid"))]);
		await new Promise((resolve) => setTimeout(resolve));
		if (this.get("bookmarked") || state.bookmarks?.get(this.get("jid")))
			close(this, false);
	};
	// Converse would open another conversation in the place of the room, which would then count as read.
	for (const { prototype } of [exports.ChatBox, exports.MUC]) {
		const { maybeShow } = prototype;

		prototype.maybeShow = function (force) {
			return force || closing.size === 0 ? maybeShow.call(this, force) : this;
		};
	}
	api.listen.on("enteredNewRoom", (room) => noticesOf(room.get("jid")).forEach((e) => e.remove()));
	return notices;
}
