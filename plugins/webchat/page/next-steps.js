// What a user can do next. It fills the pane while no chat is open, and follows the list on a phone.

import { button, el, t } from "./lib/parts.js";
import { request } from "./lib/request.js";
import { sharedLogin } from "./lib/shared-login.js";

const PRIVATE_ROOM = { membersonly: true, whois: "anyone", persistentroom: true, publicroom: false };

// Another tab, so that the chat stays connected.
const link = (href, text, kind) => el("a", { href, target: "_blank", rel: "noopener", class: kind }, text);

async function invitation(pages) {
	if (!pages.account)
		return "";
	const { invitations, administrator } = await request("GET",
		`/api/v1/accounts/${encodeURIComponent(sharedLogin.name())}/features`,
			sharedLogin.authorization());

	if (invitations)
		return link(pages.account + "#/invitations", t("invite"), "step");
	return administrator && (await fetch("/console/", { method: "HEAD" })).ok
		? link("/console/#/invitations", t("invite"), "step") : "";
}

// The user's contacts, and others whom she has written with, as checkboxes.
function peopleFields({ state, session }) {
	const people = [...state.chatboxes.where({ type: "chatbox" }), ...state.roster.models];
	const names = new Map(people.map((person) => [person.get("jid"), person.getDisplayName()]));

	names.delete(session.get("bare_jid"));
	return [...names].map(([jid, label], k) => ({ type: "checkbox", name: "member-" + k, jid, label }))
		.sort((a, b) => a.label.localeCompare(b.label));
}

async function startGroup(_converse, u) {
	const { api } = _converse, service = await u.muc.getDefaultMUCService();

	if (!service)
		return api.modal.show("converse-add-muc-modal", {});
	const fields = [{ name: "reason", label: t("group_name"), required: true },
		...peopleFields(_converse)];
	const [title, ...people] = await api.confirm(t("start_group"), t("group_help"), fields) || [];
	const name = title?.value.trim();

	if (!name)
		return;
	const room = await api.rooms.open(`${u.getUniqueId().slice(-12)}@${service}`, { name,
		auto_configure: true, roomconfig: { ...PRIVATE_ROOM, roomname: name } }, true);
	const members = people.filter(({ value }) => value).map(({ jid }) => jid);

	while (!room.isEntered() || !room.features.get("membersonly"))
		await new Promise((changed) => [room.session, room.features].forEach((m) =>
			m.once("change", changed)));
	// They must be members before they follow the invitation.
	await room.updateMemberLists(members.map((jid) => ({ jid, affiliation: "member" })));
	members.forEach((jid) => room.directInvite(jid));
}

// Gives the element for the list.
export function nextSteps(_converse, { Model, u }, pages) {
	const { api } = _converse, invite = invitation(pages).catch(() => "");
	const find = () => api.modal.show(api.settings.get("allow_non_roster_messaging")
		? "converse-new-chat-modal" : "converse-add-contact-modal", { model: new Model() });

	function draw() {
		const steps = el("div", { class: "next-steps" }, button(t("find"), find, "step"),
			button(t("start_group"), () => startGroup(_converse, u), "step"));

		invite.then((e) => e && steps.append(e.cloneNode(true)));
		return steps;
	}
	document.body.append(el("main", { id: "welcome" }, el("h1", {}, t("welcome")),
		el("p", {}, t("welcome_help")), draw()));
	return draw();
}
