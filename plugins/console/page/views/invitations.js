// Invitations and password reset links, with their QR codes.

import { button, explain, number, row, t, table, when } from "../lib/parts.js";
import { ask, get, list, maybe, part } from "../lib/server.js";
import { addressField, change, dialogButton, filled, forDomain, fullAddress, note, optional, qrImage, removeButton,
	showLink } from "../common.js";

export const forDomains = true, plugin = "invite";

const pathOf = (domain, { token }) => `/domains/${part(domain)}/invitations/${part(token)}`;

async function show(domain, invitation) {
	// Without a code the link is still of use.
	const code = await get(pathOf(domain, invitation) + "/qr", { format: "svg" }).then(
		({ text }) => qrImage(text),
		(problem) => note(explain(problem)));
	showLink(t("invitation_" + invitation.kind), invitation.page || invitation.uri, code,
		invitation.expires && note(t("valid_until", { time: when(invitation.expires) })));
}

export async function createResetLink(jid) {
	const { items: [made] } = await ask("POST", `/accounts/${part(jid)}/password-reset`, {}, { again: true });
	await show(jid.split("@")[1], made);
}

// groups: rows of `group list`.
export const inviteButton = (ctx, domain, groups, chosen) => dialogButton(t("invite"), {
	fields: [addressField("username", t("fixed_name"), optional),
		groups.length > 0 && ["group", t("group"), { ...optional, value: chosen,
			options: [["", t("none")], ...groups.map((g) => [g.group, g.title || g.group])] }],
		["uses", t("uses"), { type: "number", min: 1, value: 1 }],
		["days", t("valid_days"), { type: "number", min: 0, placeholder: t("default"), ...optional }],
		ctx.me.domain === null && ["admin", t("as_administrator"), { type: "checkbox" }]],
	action: async (values) => {
		const { items: [made] } = await change(ctx, "POST", `/domains/${part(domain)}/invitations`, filled(values),
			{ again: values.admin });
		await show(domain, made);
	} }, "main");

export const draw = (ctx) => forDomain(ctx, t("page_invitations"), async (domain, path) => {
	const [invitations, groups] = await Promise.all([list(path + "/invitations"), maybe(list(path + "/groups"), [])]);
	return [row(inviteButton(ctx, domain, groups.filter((g) => !g.everybody)),
		dialogButton(t("reset_link"), { fields: [addressField("name", t("account"), { placeholder: "alice@" + domain })],
			action: ({ name }) => createResetLink(fullAddress(name, domain)).then(ctx.refresh) })),
	table(null, [[t("kind"), (v) => t("invitation_" + v.kind)], [t("name"), (v) => v.username, "wide"],
		[t("group"), (v) => v.group, "wide"], [t("from"), (v) => v.inviter !== domain && v.inviter, "wide"],
		[t("uses"), (v) => number(v.uses), "number"], [t("expires"), (v) => v.expires ? when(v.expires) : t("never")],
		[t("created_by"), (v) => v.maker, "wide"],
		["", (v) => [button(t("show"), () => show(domain, v), "small"),
			removeButton(t("revoke"), t("revoke_help"), () => change(ctx, "DELETE", pathOf(domain, v)))], "act"]],
	invitations, t("no_invitations"))];
});
