// Network addresses that may not log in.

import { button, row, t, table, when } from "../lib/parts.js";
import { list } from "../lib/server.js";
import { addressField, change, dialogButton, filled, optional } from "../common.js";

export const plugin = "login-bans";

export const draw = async (ctx) => [t("page_bans"),
	row(dialogButton(t("add_ban"), { text: t("ban_help"), kind: "danger",
		fields: [addressField("address", t("address"), { placeholder: "192.0.2.0/24" }),
			["minutes", t("ban_minutes"), { type: "number", min: 1, ...optional }], ["reason", t("reason"), optional]],
		action: (values) => change(ctx, "POST", "/login-bans", filled(values)) }, "main")),
	table(null, [[t("address"), (b) => b.address, "wide"], [t("account"), (b) => b.name || t("all"), "wide"],
		[t("since"), (b) => when(b.since)], [t("expires"), (b) => b.until ? when(b.until) : t("never")],
		[t("reason"), (b) => b.reason, "wide"],
		["", (b) => button(t("lift"), () => change(ctx, "DELETE", "/login-bans", { address: b.address }), "small"), "act"]],
	await list("/login-bans"), t("no_bans"))];
