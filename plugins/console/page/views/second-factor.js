// Sets up and removes the codes of an authenticator app.

import { button, el, form, modal, row, t, tell } from "../lib/parts.js";
import { Problem, ask, get, part } from "../lib/server.js";
import { tabLogin } from "../lib/tab-login.js";
import { changeRights, dialogButton, note, qrImage } from "../common.js";

const pathOf = (jid) => `/accounts/${part(jid)}/admin-code`;

export const hasSecondFactor = async (jid) => (await get(pathOf(jid))).enabled;

export const removeSecondFactorButton = (ctx, jid, kind = "small danger") => dialogButton(t("remove_code"), {
	text: t("remove_code_help", { jid }), kind: "danger",
	action: () => changeRights(ctx, "DELETE", pathOf(jid)) }, kind);

function translateWrongCode(problem) {
	throw problem.code === "invalid" ? new Problem(400, problem.code, t("code_wrong")) : problem;
}

// The server stores the secret only together with a right code, so closing the dialog changes nothing.
async function setUp(ctx) {
	const path = pathOf(ctx.me.name), again = { again: true };
	const { secret, url, svg } = await ask("POST", path + "/prepare", { svg: true }, again);

	async function confirm({ code }) {
		const { grant } = await ask("PUT", path, { secret, code: code.replace(/\s/g, "") }, again)
			.catch(translateWrongCode);

		tabLogin.useGrant(grant);
		tell(t("done"));
		await ctx.refresh();
	}
	modal(t("set_up_code"), (close) => [el("p", {}, t("set_up_code_help")), svg && qrImage(svg),
		el("pre", { class: "url" }, secret.match(/.{4}/g).join(" ")),
		el("p", {}, el("a", { href: url }, t("open_authenticator"))),
		form({ fields: [["code", t("code"), { autocomplete: "one-time-code", inputmode: "numeric" }]],
			submit: t("enable"), action: (values) => confirm(values).then(close) },
		button(t("cancel"), close))]);
}

export async function ownSecondFactor(ctx) {
	if (!ctx.me.name.includes("@"))
		return note(t("listener_code"));
	const isOn = await hasSecondFactor(ctx.me.name);

	return el("div", { class: "sheet" }, el("p", {}, t(isOn ? "code_is_on" : "code_is_off")),
		row(button(t(isOn ? "replace_code" : "set_up_code"), () => setUp(ctx)),
			isOn && removeSecondFactorButton(ctx, ctx.me.name, "danger")));
}
