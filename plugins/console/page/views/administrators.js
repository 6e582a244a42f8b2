// Who administers the server, and the second factor of whoever has logged in.

import { el, explain, row, t, table } from "../lib/parts.js";
import { list, maybe, part } from "../lib/server.js";
import { addressField, changeRights, dialogButton, forDomain, fullAddress, isSelf, link, mark, removeButton }
	from "../common.js";
import { hasSecondFactor, ownSecondFactor, removeSecondFactorButton } from "./second-factor.js";

export const forDomains = true, plugin = "admin";

const pathOf = (jid) => "/administrators/" + part(jid);

// All who have got their rights by a command, and those of this domain whom the configuration names.
async function load(path) {
	const [granted, configured] = await Promise.all([list("/administrators"),
		maybe(list(path + "/administrators"), [])]);
	const all = [...granted.map((a) => ({ ...a, rights: "server", isGranted: true })), ...configured];

	all.sort((a, b) => a.jid.localeCompare(b.jid));
	// One account in a region that is down must not hide the others.
	return Promise.all(all.map((a) => hasSecondFactor(a.jid).then((hasCode) => ({ ...a, hasCode }),
		(problem) => ({ ...a, problem }))));
}

const grantButton = (ctx, domain) => dialogButton(t("add_administrator"), {
	text: t("administrator_help"), submit: t("add"),
	fields: [addressField("name", t("account"), { placeholder: "alice@" + domain })],
	action: ({ name }) => changeRights(ctx, "PUT", pathOf(fullAddress(name, domain))) }, "main");

const actions = (ctx, a) => isSelf(ctx, a.jid) ? mark("weak", t("you")) : [
	a.hasCode && removeSecondFactorButton(ctx, a.jid),
	a.isGranted ? removeButton(t("remove_rights"), t("remove_rights_help", a),
		() => changeRights(ctx, "DELETE", pathOf(a.jid))) : mark("weak", t("in_configuration"))];

const codeState = (a) => a.problem ? explain(a.problem) : a.hasCode ? t("yes") : mark("warn", t("no"));

export async function draw(ctx) {
	const others = await forDomain(ctx, t("page_administrators"), async (domain, path) =>
		ctx.me.domain === null && [row(grantButton(ctx, domain)),
			table(null, [[t("account"), (a) => link("people", a.jid), "wide"],
				[t("rights"), (a) => a.rights === "server" ? t("whole_server") : domain],
				[t("second_factor"), codeState], ["", (a) => actions(ctx, a), "act"]],
			await load(path))]);

	return [...others, el("h2", {}, t("own_second_factor")),
		await ownSecondFactor(ctx).catch((problem) => el("p", { role: "alert" }, explain(problem)))];
}
