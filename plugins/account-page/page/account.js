// Changing the password and removing the account. Both requests carry the password, not the page's session.

import { showLogin } from "./lib/frame.js";
import { button, dialog, el, newPassword, row, t } from "./lib/parts.js";
import { Problem, ask } from "./lib/server.js";

// A dialog that asks for the password. action(values, send) makes its request with send.
const passwordDialog = (me, { fields = [], action, ...rest }) => dialog({ ...rest,
	fields: [["current", t("current_password"), { type: "password", autocomplete: "current-password" }], ...fields],
	async action(values) {
		try {
			await action(values, (method, path, args) => ask(method, path, args, { as: [me.name, values.current] }));
		} catch (problem) {
			throw problem.status === 401 ? new Problem(403, problem.code, t("wrong_current")) : problem;
		}
	},
});

const changePassword = (me) => passwordDialog(me, {
	title: t("change_password"),
	fields: [newPassword(t("new_password")),
		["again", t("new_password_again"), { type: "password", autocomplete: "new-password",
			check: (value) => value !== document.querySelector("dialog [name=password]").value && t("passwords_differ") }],
		["everywhere", t("log_out_devices"), { type: "checkbox", checked: true }]],
	async action({ password, everywhere }, send) {
		await send("PUT", me.path + "/password", { password, "end-sessions": everywhere });
		showLogin(t("password_changed"), "good");
	},
});

const removeAccount = (me) => passwordDialog(me, {
	title: t("remove_account"), text: t("remove_question", { name: me.name }), kind: "danger",
	async action(_, send) {
		await send("DELETE", me.path);
		showLogin(t("account_removed"), "good");
	},
});

const section = (name, isAllowed, open, kind) => el("section", { class: "sheet" }, el("h2", {}, t(name)),
	el("p", {}, t(isAllowed ? name + "_help" : "ask_administrator")), isAllowed && row(button(t(name), open, kind)));

export const account = {
	draw: ({ me }) => [t("page_account"), el("p", {}, me.name),
		section("change_password", me.features.password_change, () => changePassword(me), "main"),
		section("remove_account", me.features.removal, () => removeAccount(me), "danger")],
};
