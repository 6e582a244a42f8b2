// One room: its settings, members and occupants.

import { button, dialog, el, form, row, t, table } from "../lib/parts.js";
import { Problem, ask, get, list, maybe, part } from "../lib/server.js";
import { addressField, change, dialogButton, fullAddress, go, link, note, optional } from "../common.js";
import { groupLink, groupPath } from "./groups.js";

const PREFIX = "muc#roomconfig_";
const AFFILIATIONS = ["member", "admin", "owner", "outcast"];
// The settings that most rooms need: text, a switch, or one of several words.
const COMMON = { roomname: "text", roomdesc: "text", membersonly: "switch", publicroom: "switch", persistentroom: "switch",
	moderatedroom: "switch", enablelogging: "switch", allowinvites: "switch", changesubject: "switch",
	whois: ["anyone", "moderators"] };
const LISTS = ["presencebroadcast", "getmemberlist"];
// These are changed with the password, or in the table of members.
const IMPLIED = ["passwordprotectedroom", "roomadmins", "roomowners"];

function commonSettings(config, save) {
	const names = Object.keys(COMMON).filter((name) => config.has(name));
	const valueOf = (name) => COMMON[name] === "switch" ? ["1", "true"].includes(config.get(name).value)
		: config.get(name).value;
	const attributes = (kind, value) => kind === "switch" ? { type: "checkbox", checked: value }
		: { value, ...optional, options: kind !== "text" && kind.map((word) => [word, t("whois_" + word)]) };

	return el("div", { class: "sheet" }, form({ submit: t("save"),
		fields: names.map((name) => [name, t("room_" + name), attributes(COMMON[name], valueOf(name))]),
		// Only what was changed here, since an owner may have changed the rest meanwhile.
		action: (values) => save(Object.fromEntries(Object.entries(values).filter(([name, v]) => v !== valueOf(name)))) }));
}

function otherSettings(config, save) {
	const edit = ([name, f]) => dialogButton(t("edit"), { submit: t("save"),
		fields: [["value", f.label ?? name, { value: name === "roomsecret" ? "" : f.value, ...optional }]],
		action: ({ value }) => save(name === "roomsecret" ? { passwordprotectedroom: value !== "", roomsecret: value }
			: { [f.field]: LISTS.includes(name) ? value.split(/\s+/).filter(Boolean) : value }) }, "small");

	return el("details", {}, el("summary", {}, t("more_settings")), table(null, [
		[t("setting"), ([name, f]) => f.label ?? name, "wide"], [t("value"), ([, f]) => f.value, "wide"], ["", edit, "act"]],
	[...config].filter(([name]) => !COMMON[name] && !IMPLIED.includes(name))));
}

// The room's groups, each with the set of its members.
async function loadGroups({ me }, at) {
	const groups = me.plugins.has("groups") ? await maybe(list(at + "/groups"), []) : [];

	return Promise.all(groups.map(async (g) =>
		({ ...g, members: new Set((await maybe(list(groupPath(g.domain, g.group)), []))
			.filter((e) => e.kind !== "room").map((e) => e.jid)) })));
}

// A name without "@" is that of an account at the domain that the room belongs to.
async function memberAddress({ me }, room, name) {
	const service = room.split("@")[1];

	if (name.includes("@"))
		return name.trim();
	for (const domain of [service.replace(/^.*?\./, ""), me.name.split("@")[1]].filter(Boolean))
		if ((await maybe(get(`/domains/${part(domain)}/room-service`)))?.address === service)
			return fullAddress(name, domain);
	throw new Problem(400, "invalid", t("whole_address"));
}

// A group gives a new account its rooms at the first login.
function withGroupMembers(affiliations, groups) {
	const known = new Set(affiliations.map((a) => a.jid));
	const others = new Set(groups.flatMap((g) => [...g.members].filter((jid) => !known.has(jid))));

	return [...affiliations, ...[...others].map((jid) => ({ jid, affiliation: "member", isPending: true }))];
}

function members(affiliations, groups, addressOf, set) {
	// A group gives the membership again at each login, unless the member is banned.
	const groupsOf = (a) => a.affiliation === "outcast" ? [] : groups.filter((g) => g.members.has(a.jid));
	const origin = (a) => groupsOf(a).map((g, k) => [k > 0 && ", ", groupLink(g.domain, g)]);
	const affiliation = (value) => ["affiliation", t("affiliation"),
		{ value, options: AFFILIATIONS.map((a) => [a, t("affiliation_" + a)]) }];
	const check = (jid, { isDomain }) => isDomain && jid.includes("@") && t("only_domain");
	const add = async (v) => set({ jid: v.isDomain ? v.jid.trim() : await addressOf(v.jid), affiliation: v.affiliation });

	return [row(dialogButton(t("add_member"), { action: add,
		fields: [addressField("jid", t("address"), { placeholder: "alice@example.org", check }), affiliation("member"),
			["isDomain", t("is_domain"), { type: "checkbox" }]] }, "main")),
	table(t("affiliations"), [[t("address"), (a) => a.jid, "wide"],
		[t("affiliation"), (a) => t(a.isPending ? "member_pending" : "affiliation_" + a.affiliation)],
		...groups.length > 0 ? [[t("through_group"), origin, "wide"]] : [],
		["", (a) => [dialogButton(t("edit"), { text: a.jid, fields: [affiliation(a.affiliation)], submit: t("save"),
			action: (v) => set({ jid: a.jid, ...v }) }, "small"),
		groupsOf(a).length === 0 && button(t("kick"), () => set({ jid: a.jid, affiliation: "none" }), "small danger")],
		"act"]], withGroupMembers(affiliations, groups)), groups.length > 0 && note(t("through_group_help"))];
}

export async function drawRoom(ctx, name) {
	const at = "/rooms/" + part(name);
	const [settings, occupants, affiliations, groups] = await Promise.all([list(at + "/config"), list(at + "/occupants"),
		list(at + "/affiliations"), loadGroups(ctx, at)]);
	const config = new Map(settings.map((f) => [f.field.replace(PREFIX, ""), f]));
	const save = (fields) => change(ctx, "PATCH", at + "/config", { fields });
	// The room ends at once if it is empty, so its page may be gone.
	const saveOrAsk = (fields) => fields.persistentroom !== false ? save(fields)
		: dialog({ title: t("make_temporary"), text: t("make_temporary_help", { name }), kind: "danger", action: async () => {
			await ask("PATCH", at + "/config", { fields });
			go("rooms");
		} });

	return [name, members(affiliations, groups, (typed) => memberAddress(ctx, name, typed),
		(args) => change(ctx, "PUT", at + "/affiliations", args)),
		table(t("occupants"), [[t("nickname"), (o) => o.nick, "wide"],
			[t("address"), (o) => o.jid && link("people", o.jid.split("/")[0]), "wide"], [t("role"), (o) => o.role],
			["", (o) => button(t("kick"), () => change(ctx, "DELETE", at + "/occupants", { nick: o.nick }), "small"), "act"]],
		occupants, t("nobody_there")),
		el("h2", {}, t("page_settings")), commonSettings(config, saveOrAsk), otherSettings(config, save),
		row(dialogButton(t("destroy_room"), { text: t("remove_help", { name }), fields: [["reason", t("reason"), optional]],
			kind: "danger", action: async (v) => {
				await ask("DELETE", at, v);
				go("rooms");
			} }, "danger"))];
}
