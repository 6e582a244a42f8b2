// Groups, whose members see each other and join the group's rooms.

import { button, number, row, t, table } from "../lib/parts.js";
import { ask, get, list, maybe, part } from "../lib/server.js";
import { addressField, change, dialogButton, filled, forDomain, fullAddress, go, link, note, optional }
	from "../common.js";
import { inviteButton } from "./invitations.js";

export const forDomains = true, plugin = "groups";

async function drawGroup(ctx, domain, name) {
	const path = "/domains/" + part(domain), at = `${path}/groups/${part(name)}`;
	const [entries, groups, service] = await Promise.all([list(at), list(path + "/groups"),
		maybe(get(path + "/room-service"))]);
	const group = groups.find((g) => g.group === name) ?? { group: name };
	const add = (title, example, host) => dialogButton(title, {
		fields: [addressField("jid", t("address"), { placeholder: example + "@" + host })],
		action: ({ jid }) => change(ctx, "PUT", `${at}/members/${part(fullAddress(jid, host))}`) });
	const entryTable = (caption, view, rows) => table(caption, [[t("address"), (e) => link(view, e.jid), "wide"],
		["", (e) => button(t("kick"), () => change(ctx, "DELETE", `${at}/members/${part(e.jid)}`), "small danger"), "act"]],
	rows);

	return [group.title || name,
		row(!group.everybody && [ctx.me.plugins.has("invite") && inviteButton(ctx, domain, [group], name),
			add(t("add_member"), "alice", domain)], service && add(t("add_room"), "team", service.address)),
		group.everybody ? note(t("everybody")) : entryTable(t("members"), "people", entries.filter((e) => e.kind !== "room")),
		entryTable(t("page_rooms"), "rooms", entries.filter((e) => e.kind === "room")),
		row(dialogButton(t("remove_group"), { text: t("remove_group_help"), kind: "danger", action: async () => {
			await ask("DELETE", at);
			go("groups");
		} }, "danger"))];
}

export const draw = (ctx) => ctx.rest[1] ? drawGroup(ctx, ...ctx.rest)
	: forDomain(ctx, t("page_groups"), async (domain, path) => [note(t("groups_help")),
		row(dialogButton(t("create_group"), {
			fields: [addressField("group", t("name"), { placeholder: "family" }), ["title", t("group_title"), optional],
				["everybody", t("everybody"), { type: "checkbox" }]],
			action: (values) => change(ctx, "POST", path + "/groups", filled(values)) }, "main")),
		table(null, [[t("group"), (g) => link("groups/" + part(domain), g.group, g.title || g.group), "wide"],
			[t("members"), (g) => g.everybody ? t("all") : number(g.members), "number"],
			[t("page_rooms"), (g) => number(g.rooms), "number"]], await list(path + "/groups"), t("no_groups"))]);
