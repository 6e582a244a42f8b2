// Connections with other servers, and why one fails.

import { button, el, explain, number, row, t, table } from "../lib/parts.js";
import { get, list } from "../lib/server.js";
import { addressField, change, dialogButton, go, link, mark, nodeColumn, note } from "../common.js";
import { blockButton, blockedTable, loadBlocked } from "./blocked.js";

export const plugin = "s2s";

const KINDS = { open: "good", connecting: "warn", failed: "bad" };

async function drawServer(ctx, domain) {
	const why = await get("/s2s/why", { domain }).catch((problem) =>
		problem.status === 404 ? { text: problem.message } : Promise.reject(problem));
	return [domain, el("pre", { class: "sheet" }, why.text), why.warning && note(why.warning),
		row(button(t("refresh"), ctx.refresh), button(t("s2s_reset"), () => change(ctx, "POST", "/s2s/reset", { domain })))];
}

export async function draw(ctx) {
	if (ctx.rest[0])
		return drawServer(ctx, ctx.rest[0]);
	const servers = await list("/s2s");
	// The connections can be shown while storage is down.
	const blocked = await loadBlocked(ctx).then((rows) => rows && blockedTable(ctx, rows),
		(problem) => note(`${t("blocked_servers")}: ${explain(problem)}`));
	servers.sort((a, b) => (b.to === "failed") - (a.to === "failed") || a.domain.localeCompare(b.domain));
	return [t("page_servers"), row(dialogButton(t("s2s_why"), { fields: [addressField("domain", t("domain"))],
		submit: t("look"), action: ({ domain }) => go("servers", domain.trim()) }), blockButton(ctx, t("block_server"))),
	table(null, [[t("domain"), (s) => link("servers", s.domain), "wide"], ...nodeColumn(servers),
		[t("outgoing"), (s) => mark(KINDS[s.to], t("s2s_" + s.to))], [t("incoming"), (s) => number(s.from), "number"],
		[t("backlog"), (s) => number(s.waiting), "number"]], servers, t("no_servers")), blocked];
}
