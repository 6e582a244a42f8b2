// Everything that has access to the account: sessions, saved logins, push devices and tokens.

import { showLogin } from "./lib/frame.js";
import { button, dialog, el, reporting, row, t, table, tell, when } from "./lib/parts.js";
import { ask, list, maybe, part } from "./lib/server.js";
import { browserSection } from "./browsers.js";
import { addDevice, createDevice, passwordSection } from "./device-passwords.js";

const resourceOf = (session) => session.jid.slice(session.jid.indexOf("/") + 1);
const time = (stamp) => stamp ? when(stamp) : t("never");

// Each has the texts NAME, NAME_verb and NAME_question. The first column names the row.
// target(item) gives the path and the arguments that delete it.
const sections = (me, has) => [me.features.device_passwords && passwordSection(me, has),
	browserSection(me), {
	name: "sessions",
	load: () => maybe(list("/sessions/details", { jid: me.name }), []),
	columns: [[t("app"), resourceOf, "wide"], [t("address"), (s) => s.connected ? s.address : t("waiting")],
		[t("since"), (s) => when(s.since)]],
	target: (s) => ["/sessions", { jid: s.jid, reason: t("ended_here") }],
}, me.features.fast && {
	name: "logins",
	load: () => list(me.path + "/clients"),
	columns: [[t("app"), (c) => [c.software, c.device].filter(Boolean).join(", ") || c.client, "wide"],
		[t("last_used"), (c) => time(c.used)], [t("expires"), (c) => time(c.expires)]],
	target: (c) => [me.path + "/clients", { client: c.client }],
}, me.features.push && {
	name: "push",
	load: () => list(me.path + "/push"),
	columns: [[t("app"), (d) => d.client || d.node, "wide"], [t("push_service"), (d) => d.service, "wide"]],
	target: (d) => [me.path + "/push", { service: d.service, node: d.node }],
}, me.features.api_tokens && {
	name: "tokens",
	load: () => list("/tokens", { user: me.name }),
	columns: [[t("purpose"), (k) => k.name, "wide"], [t("last_used"), (k) => time(k.used)],
		[t("expires"), (k) => time(k.expires)]],
	target: (k) => ["/tokens/" + part(k.id), { user: me.name }],
}].filter(Boolean);

// It keeps the ids of removed devices, whose sessions end a moment later.
const deviceIds = new Set();

// resume names the button, so that only an action which this view offers can be resumed.
async function remove([path, args], resume) {
	const answer = ask("DELETE", path, args, { resume });

	// An account without sessions answers 404.
	await (path === "/sessions" ? maybe(answer) : answer);
	tell(t("done"));
}

async function endAllLogins([path], resume) {
	await ask("POST", path, {}, { resume });
	showLogin(t("everything_ended"), "good");
}

export const devices = {
	async draw({ me, refresh, resumed }) {
		let carryOn = typeof resumed?.add === "string"
			? () => createDevice(me, resumed.add).then((show) => refresh().finally(show))
			: () => tell(t("provider_confirmed"));
		function removal(section, name, target, send = remove) {
			const key = JSON.stringify(target), action = () => send(target, key).then(refresh);

			if (resumed === key)
				carryOn = action;
			return button(t(section + "_verb"), () => dialog({ title: t(section + "_verb"),
				text: t(section + "_question", { name }), kind: "danger", action,
			}), "small danger");
		}
		const items = {};
		const all = sections(me, (name, device) => items[name]?.some((item) => item.credential === device.id));
		await Promise.all(all.map(async ({ name, load }) => items[name] = await load()));
		items.browsers.concat(items.passwords ?? []).forEach((device) => deviceIds.add(device.id));
		// A device's row stands for its sessions, saved logins and push registrations.
		const hasOwnRow = (item) => !deviceIds.has(item.credential);
		const draw = ({ name, columns, target }) => el("section", { id: name }, table(t(name),
			[...columns, ["", (item) => removal(name, columns[0][1](item), target(item)), "act"]],
			items[name].filter(hasOwnRow)));

		if (resumed)
			setTimeout(() => reporting(carryOn));
		return [t("page_devices"),
			items.passwords ? [el("p", {}, t("device_help")), addDevice(me, refresh)]
			: el("p", {}, t("lost_device"), " ", me.features.password_change
				? el("a", { href: "#/account" }, t("change_password")) : t("ask_administrator")),
			all.map(draw),
			row(me.features.auth_tokens && removal("refresh", "", [me.path + "/auth-tokens"]),
				removal("everything", me.name, [me.path + "/logout"], endAllLogins))];
	},
};
