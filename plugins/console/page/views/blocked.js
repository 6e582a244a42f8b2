// The stored list of blocked servers, for the views of reports and of other servers.

import { button, t, table, when } from "../lib/parts.js";
import { list, maybe, part } from "../lib/server.js";
import { addressField, change, dialogButton, filled, optional } from "../common.js";

const pathOf = (domain) => "/s2s/blocked/" + part(domain);

// null if this administrator can't block servers.
export const loadBlocked = ({ me }) =>
	me.domain === null && me.plugins.has("s2s") ? maybe(list("/s2s/blocked")) : null;

export const isBlocked = (blocked, host) =>
	blocked.some(({ domain }) => host === domain || domain.includes(".") && host.endsWith("." + domain));

// known: the domain and the reason with which the form begins.
export const blockButton = (ctx, title, known = {}, kind = "danger") => dialogButton(title, {
	text: t("block_help"), submit: t("block"), kind: "danger",
	fields: [addressField("domain", t("domain"), { value: known.domain }),
		["reason", t("reason"), { ...optional, value: known.reason }]],
	action: ({ domain, ...rest }) => change(ctx, "PUT", pathOf(domain.trim()), filled(rest)) }, kind);

export const blockedTable = (ctx, blocked) => table(t("blocked_servers"), [
	[t("domain"), (b) => b.domain, "wide"], [t("since"), (b) => when(b.since)],
	[t("reason"), (b) => b.reason, "wide"],
	["", (b) => button(t("lift"), () => change(ctx, "DELETE", pathOf(b.domain)), "small"), "act"]],
blocked);
