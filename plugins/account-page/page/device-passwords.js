// The devices that have a password of their own: one row for each, and the dialogs that add one.

import { button, dialog, el, facts, modal, row, t, when } from "./lib/parts.js";
import { ask, list, part } from "./lib/server.js";

const path = (me) => me.path + "/device-passwords";

// A section of devices.js. has(section, device) tells whether that section has an item of the device.
export const passwordSection = (me, has) => ({
	name: "passwords",
	load: () => list(path(me)),
	columns: [[t("device"), (d) => d.name, "wide"],
		[t("last_used"), (d) => has("sessions", d) ? t("device_online") : d.used ? when(d.used) : t("never")],
		[t("push"), (d) => t(has("push", d) ? "device_push_on" : "device_push_off")]],
	target: (d) => [path(me) + "/" + part(d.id)],
});

const showPassword = (me, { name, password }) => modal(t("device_password_for", { name }), (close) => {
	const status = el("p", { role: "status" });
	const copy = async () => {
		await navigator.clipboard.writeText(password);
		status.textContent = t("device_copied");
	};
	return [el("p", {}, t("device_password_once")), facts([[t("device_address"), me.name]]),
		el("p", {}, el("strong", {}, el("code", { translate: false }, password))), status,
		row(navigator.clipboard && button(t("device_copy"), copy, "main"), button(t("close"), close))];
});

// Gives a function that shows the new password.
export async function createDevice(me, name) {
	const made = await ask("POST", path(me), { name }, { resume: { add: name }, afterLogin: true });

	return () => showPassword(me, made);
}

export const addDevice = (me, refresh) => row(button(t("device_add"), () => dialog({
	title: t("device_add"),
	fields: [["device", t("device_name"), { maxlength: 50 }]],
	async action({ device }) {
		const show = await createDevice(me, device);

		await refresh().finally(show);
	},
}), "main"));
