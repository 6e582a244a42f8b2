// Everything that has access to the account: sessions, saved logins, push devices and tokens.

import { button, dialog, el, row, t, table, tell, when } from "./lib/parts.js";
import { ask, list, maybe, part } from "./lib/server.js";
import { browserSection } from "./browsers.js";
import { addDevice, passwordSection } from "./device-passwords.js";

const resourceOf = (session) => session.jid.slice(session.jid.indexOf("/") + 1);
const time = (stamp) => stamp ? when(stamp) : t("never");

// An account without sessions answers 404.
const endSessions = (jid) => maybe(ask("DELETE", "/sessions", { jid, reason: t("ended_here") }));

// Each has the texts NAME, NAME_verb and NAME_question. The first column names the row.
const sections = (me, has) => [me.features.device_passwords && passwordSection(me, has),
	browserSection(me), {
	name: "sessions",
	load: () => maybe(list("/sessions/details", { jid: me.name }), []),
	columns: [[t("app"), resourceOf, "wide"], [t("address"), (s) => s.connected ? s.address : t("waiting")],
		[t("since"), (s) => when(s.since)]],
	remove: (s) => endSessions(s.jid),
}, me.features.fast && {
	name: "logins",
	load: () => list(me.path + "/clients"),
	columns: [[t("app"), (c) => [c.software, c.device].filter(Boolean).join(", ") || c.client, "wide"],
		[t("last_used"), (c) => time(c.used)], [t("expires"), (c) => time(c.expires)]],
	remove: (c) => ask("DELETE", me.path + "/clients", { client: c.client }),
}, me.features.push && {
	name: "push",
	load: () => list(me.path + "/push"),
	columns: [[t("app"), (d) => d.client || d.node, "wide"], [t("push_service"), (d) => d.service, "wide"]],
	remove: (d) => ask("DELETE", me.path + "/push", { service: d.service, node: d.node }),
}, me.features.api_tokens && {
	name: "tokens",
	load: () => list("/tokens", { user: me.name }),
	columns: [[t("purpose"), (k) => k.name, "wide"], [t("last_used"), (k) => time(k.used)],
		[t("expires"), (k) => time(k.expires)]],
	remove: (k) => ask("DELETE", "/tokens/" + part(k.id), { user: me.name }),
}].filter(Boolean);

// It keeps the ids of removed devices, whose sessions end a moment later.
const deviceIds = new Set();

export const devices = {
	async draw({ me, refresh }) {
		const removal = (section, name, remove) => button(t(section + "_verb"), () => dialog({
			title: t(section + "_verb"), text: t(section + "_question", { name }), kind: "danger",
			async action() {
				await remove();
				tell(t("done"));
				await refresh();
			},
		}), "small danger");
		const items = {};
		const all = sections(me, (name, device) => items[name]?.some((item) => item.credential === device.id));
		await Promise.all(all.map(async ({ name, load }) => items[name] = await load()));
		items.browsers.concat(items.passwords ?? []).forEach((device) => deviceIds.add(device.id));
		// A device's row stands for its sessions, saved logins and push registrations.
		const hasOwnRow = (item) => !deviceIds.has(item.credential);
		const draw = ({ name, columns, remove }) => el("section", { id: name }, table(t(name),
			[...columns, ["", (item) => removal(name, columns[0][1](item), () => remove(item)), "act"]],
			items[name].filter(hasOwnRow)));

		return [t("page_devices"),
			items.passwords ? [el("p", {}, t("device_help")), addDevice(me, refresh)]
			: el("p", {}, t("lost_device"), " ", me.features.password_change
				? el("a", { href: "#/account" }, t("change_password")) : t("ask_administrator")),
			all.map(draw),
			me.features.auth_tokens && row(removal("refresh", "", () => ask("DELETE", me.path + "/auth-tokens")))];
	},
};
