// Groups, whose members see each other and join the group's rooms.

import { button, el, number, pagedTable, row, t, table } from "../lib/parts.js";
import { ask, get, list, maybe, named, part } from "../lib/server.js";
import { PAGE, addressField, change, dialogButton, filled, forDomain, fullAddress, go, link, note, optional }
	from "../common.js";
import { inviteButton } from "./invitations.js";

export const forDomains = true, plugin = "groups";

export const groupPath = (domain, name, after) => named(`/domains/${part(domain)}/groups`, "group", name, after);
export const groupLink = (domain, g) => link("groups/" + part(domain), g.group, g.title || g.group);

// groups: rows of `group list`.
export const leftOutNotices = (domain, groups) => groups.filter((g) => g.left_out > 0).map((g) =>
	el("ul", { class: "notices" }, el("li", { class: "warn" }, groupLink(domain, g), ": ",
		t("group_full", { n: number(g.left_out) }))));

const everybody = async (domain, group) => [leftOutNotices(domain, [group]),
	note(t(group.left_out > 0 ? "member_total" : "everybody", { n: number(group.members) })),
	group.left_out > 0 && await pagedTable(t("not_members"), [[t("address"), (a) => link("people", a.jid), "wide"]],
		(after) => get(groupPath(domain, group.group, "/left-out"), { after, limit: PAGE }))];

async function drawGroup(ctx, domain, name) {
	const path = "/domains/" + part(domain), at = groupPath(domain, name);
	const entryPath = (jid) => groupPath(domain, name, "/members/" + part(jid));
	const [entries, groups, service] = await Promise.all([list(at), list(path + "/groups"),
		maybe(get(path + "/room-service"))]);
	const group = groups.find((g) => g.group === name) ?? { group: name };
	const add = (title, example, host) => dialogButton(title, {
		fields: [addressField("jid", t("address"), { placeholder: example + "@" + host })],
		action: ({ jid }) => change(ctx, "PUT", entryPath(fullAddress(jid, host))) });
	const entryTable = (caption, view, rows) => table(caption, [[t("address"), (e) => link(view, e.jid), "wide"],
		["", (e) => button(t("kick"), () => change(ctx, "DELETE", entryPath(e.jid)), "small danger"), "act"]],
	rows);

	return [group.title || name,
		row(!group.everybody && [ctx.me.plugins.has("invite") && inviteButton(ctx, domain, [group], name),
			add(t("add_member"), "alice", domain)], service && add(t("add_room"), "team", service.address)),
		group.everybody ? await everybody(domain, group)
			: entryTable(t("members"), "people", entries.filter((e) => e.kind !== "room")),
		entryTable(t("page_rooms"), "rooms", entries.filter((e) => e.kind === "room")),
		row(dialogButton(t("remove_group"), { text: t("remove_group_help"), kind: "danger", action: async () => {
			await ask("DELETE", at);
			go("groups");
		} }, "danger"))];
}

const drawGroups = (ctx, domain, path, groups) => [note(t("groups_help")), leftOutNotices(domain, groups),
	row(dialogButton(t("create_group"), {
		fields: [addressField("group", t("name"), { placeholder: "family" }), ["title", t("group_title"), optional],
			["everybody", t("everybody"), { type: "checkbox" }]],
		action: (values) => change(ctx, "POST", path + "/groups", filled(values)) }, "main")),
	table(null, [[t("group"), (g) => groupLink(domain, g), "wide"],
		[t("members"), (g) => g.everybody && !g.left_out ? t("all") : number(g.members), "number"],
		[t("page_rooms"), (g) => number(g.rooms), "number"]], groups, t("no_groups"))];

export const draw = (ctx) => ctx.rest[1] ? drawGroup(ctx, ...ctx.rest)
	: forDomain(ctx, t("page_groups"), async (domain, path) => drawGroups(ctx, domain, path, await list(path + "/groups")));
