// Changing the password and removing the account. The page's session is not enough for either.

import { showLogin } from "./lib/frame.js";
import { button, dialog, el, newPassword, row, t } from "./lib/parts.js";
import { Problem, ask, get } from "./lib/server.js";
import { deleteChatCopies } from "./lib/chat-copies.js";

const changePassword = (me) => dialog({
	title: t("change_password"),
	fields: [["current", t("current_password"), { type: "password", autocomplete: "current-password" }],
		newPassword(t("new_password")),
		["again", t("new_password_again"), { type: "password", autocomplete: "new-password",
			check: (value) => value !== document.querySelector("dialog [name=password]").value && t("passwords_differ") }]],
	async action({ current, password }) {
		try {
			await ask("PUT", me.path + "/password", { password, "end-sessions": true },
				{ as: [me.name, current] });
		} catch (problem) {
			throw problem.status === 401 ? new Problem(403, problem.code, t("wrong_current")) : problem;
		}
		showLogin(t("password_changed"), "good");
	},
});

const removeAccount = (me) => dialog({
	title: t("remove_account"), text: t("remove_question", { name: me.name }), kind: "danger",
	async action() {
		await ask("DELETE", me.path);
		await deleteChatCopies(me.name, { withRooms: true });
		showLogin(t("account_removed"), "good");
	},
});

// refusal: the key of the text that stands in place of the button.
const section = (name, refusal, open, kind) => el("section", { class: "sheet" }, el("h2", {}, t(name)),
	el("p", {}, t(refusal || name + "_help")), !refusal && row(button(t(name), open, kind)));

export const account = {
	// The login may have ended, and the rights may have changed.
	async draw({ me }) {
		const { password_change, removal, administrator } = await get(me.path + "/features");

		return [t("page_account"), el("p", {}, me.name),
			section("change_password", !password_change && "ask_administrator", () => changePassword(me), "main"),
			section("remove_account", administrator ? "administrator_stays" : !removal && "ask_administrator",
				() => removeAccount(me), "danger")];
	},
};
