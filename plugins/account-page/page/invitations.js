// The user's invitations to a new account.

import { button, el, row, t, table, tell, when } from "./lib/parts.js";
import { ask, list, part } from "./lib/server.js";

async function copy(link) {
	await navigator.clipboard.writeText(link);
	tell(t("invitation_copied"));
}

export const invitations = {
	async draw({ me, refresh }) {
		const path = me.path + "/invitations";
		const change = async (method, rest = "") => {
			await ask(method, path + rest);
			tell(t("done"));
			await refresh();
		};
		const revoke = (v) => change("DELETE", "/" + part(v.token));
		const buttons = (v) => [
			navigator.clipboard && button(t("invitation_copy"), () => copy(v.link), "small"),
			button(t("invitation_revoke"), () => revoke(v), "small danger"),
		];
		const open = (await list(path)).sort((a, b) => b.expires.localeCompare(a.expires));

		return [t("page_invitations"), el("p", {}, t("invitations_help")),
			row(button(t("invitation_make"), () => change("POST"), "main")),
			el("section", { id: "invitations" }, table(t("invite: invitations"), [
				[t("invitation_link"), (v) => v.link, "wide"],
				[t("expires"), (v) => when(v.expires)],
				["", buttons, "act"],
			], open))];
	},
};
