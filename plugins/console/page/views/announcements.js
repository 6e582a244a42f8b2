// Messages to all users of a domain, and the message of the day.

import { button, el, number, row, t, table, when } from "../lib/parts.js";
import { get, list, maybe } from "../lib/server.js";
import { change, dialogButton, filled, forDomain, note, optional } from "../common.js";

export const forDomains = true, plugin = "announce";

const messageFields = (old) => [["subject", t("subject"), { value: old?.subject, ...optional }],
	["text", t("text"), { value: old?.text, rows: 5 }]];

const sendButton = (ctx, path) => dialogButton(t("announce"), { submit: t("send"),
	fields: [["to", t("recipients"), { options: [["online", t("to_online")], ["all", t("to_all")]] }], ...messageFields()],
	action: ({ to, ...message }) => change(ctx, "POST", `${path}/announcements/${to}`, filled(message)) }, "main");

const motdSheet = (ctx, path, motd) => el("div", { class: "sheet" },
	motd?.text ? [motd.subject && el("b", {}, motd.subject), el("p", { class: "lines" }, motd.text)] : note(t("no_motd")),
	row(dialogButton(t("edit"), { title: t("motd"), submit: t("save"), fields: messageFields(motd),
		action: (message) => change(ctx, "PUT", path + "/motd", filled(message)) }),
	Boolean(motd?.text) && button(t("remove"), () => change(ctx, "DELETE", path + "/motd"), "danger")));

const broadcastTable = (ctx, path, broadcasts) => table(t("broadcasts"), [
	[t("subject"), (b) => b.subject || b.name, "wide"], [t("created"), (b) => when(b.created)],
	[t("state"), (b) => [b.state, b.why && ": " + b.why]],
	[t("recipients"), (b) => t("share", { used: number(b.processed), limit: number(b.recipients) })],
	["", (b) => b.stopped ? button(t("remove"), () => change(ctx, "DELETE", path + "/broadcasts", { ids: b.id }), "small")
		: button(t("end"), () => change(ctx, "POST", `${path}/broadcasts/${b.id}/end`), "small"), "act"]], broadcasts);

export const draw = (ctx) => forDomain(ctx, t("page_announcements"), async (domain, path) => {
	const [motd, broadcasts] = await Promise.all([maybe(get(path + "/motd")), list(path + "/broadcasts")]);
	return [row(sendButton(ctx, path)), el("h2", {}, t("motd")), motdSheet(ctx, path, motd),
		broadcasts.length > 0 && broadcastTable(ctx, path, broadcasts)];
});
