// What a user can do next. It fills the pane while no chat is open, and follows the list on a phone.

import { button, dialog, el, t } from "./lib/parts.js";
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
	return [...names].map(([jid, label]) => ["member " + jid, label, { type: "checkbox" }])
		.sort((a, b) => a[1].localeCompare(b[1]));
}

async function createGroup(api, jid, name, members) {
	const room = await api.rooms.open(jid, { name, auto_configure: true,
		roomconfig: { ...PRIVATE_ROOM, roomname: name } }, true);

	while (!room.isEntered() || !room.features.get("membersonly"))
		await new Promise((changed) => [room.session, room.features].forEach((m) =>
			m.once("change", changed)));
	// They must be members before they follow the invitation.
	await room.updateMemberLists(members.map((jid) => ({ jid, affiliation: "member" })));
	members.forEach((jid) => room.directInvite(jid));
}

async function startGroup(_converse, u) {
	const { api } = _converse, service = await u.muc.getDefaultMUCService();

	if (!service)
		return api.modal.show("converse-add-muc-modal", {});
	dialog({ title: t("start_group"), text: t("group_help"),
		fields: [["name", t("group_name"), { check: (name) => !name.trim() && t("group_unnamed") }],
			...peopleFields(_converse)],
		action({ name, ...people }) {
			const members = Object.keys(people).filter((key) => people[key])
				.map((key) => key.split(" ")[1]);

			createGroup(api, `${u.getUniqueId().slice(-12)}@${service}`, name.trim(), members)
				.catch(console.warn);
		} });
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
