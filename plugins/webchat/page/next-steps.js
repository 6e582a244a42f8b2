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
	const { invitations } = await request("GET",
		`/api/v1/accounts/${encodeURIComponent(sharedLogin.name())}/features`,
			sharedLogin.authorization());

	if (invitations)
		return link(pages.account + "#/invitations", t("invite"), "step");
	return (await fetch("/console/", { method: "HEAD" })).ok
		? link("/console/#/invitations", t("invite_as_admin")) : "";
}

async function startGroup(api, u) {
	const service = await u.muc.getDefaultMUCService();

	if (!service)
		return api.modal.show("converse-add-muc-modal", {});
	const name = (await api.prompt(t("start_group"), t("group_help"), t("group_name")) || "").trim();

	if (name === "")
		return;
	await api.rooms.open(`${u.getUniqueId().slice(-12)}@${service}`, { name,
		hidden_occupants: false, auto_configure: true,
			roomconfig: { ...PRIVATE_ROOM, roomname: name } }, true);
}

// Gives the element for the list.
export function nextSteps({ api }, { Model, u }, pages) {
	const invite = invitation(pages).catch(() => "");
	const find = () => api.modal.show(api.settings.get("allow_non_roster_messaging")
		? "converse-new-chat-modal" : "converse-add-contact-modal", { model: new Model() });

	function draw() {
		const steps = el("div", { class: "next-steps" }, button(t("find"), find, "step"),
			button(t("start_group"), () => startGroup(api, u), "step"));

		invite.then((e) => e && steps.append(e.cloneNode(true)));
		return steps;
	}
	document.body.append(el("main", { id: "welcome" }, el("h1", {}, t("welcome")),
		el("p", {}, t("welcome_help")), draw()));
	return draw();
}
