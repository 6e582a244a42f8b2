// Spam and abuse that users have reported (XEP-0377).

import { pagedTable, t, when } from "../lib/parts.js";
import { get } from "../lib/server.js";
import { PAGE, forDomain, link, mark, note, search } from "../common.js";
import { blockButton, isBlocked, loadBlocked } from "./blocked.js";

export const forDomains = true, plugin = "blocking";

const reasonOf = (report) => report.reason?.replace("urn:xmpp:reporting:", "");
const contentOf = (m) => [m?.text, ...(m?.files ?? []).map((file) => file.url)].filter(Boolean).join("\n");

function blockAction(ctx, blocked, ownDomain, report) {
	const domain = report.about.split("/")[0].split("@").pop();

	if (blocked === null || domain === ownDomain)
		return null;
	return isBlocked(blocked, domain) ? mark("weak", t("server_blocked"))
		: blockButton(ctx, t("block_its_server"), { domain, reason: reasonOf(report) }, "small danger");
}

export const draw = (ctx) => forDomain(ctx, t("page_reports"), async (domain, path) => {
	const blocked = await loadBlocked(ctx);

	return [note(t("reports_help")), await search(ctx, t("part_of_report"), ({ search: text }) => pagedTable(null, [
		[t("reported_address"), (r) => r.about.endsWith("@" + domain) ? link("people", r.about) : r.about, "wide"],
		[t("reporter"), (r) => link("people", r.reporter), "wide"], [t("time"), (r) => when(r.time)],
		[t("reason"), reasonOf],
		[t("text"), (r) => [mark("lines", r.text), r.messages && !r.message && note(t("message_ids", r))], "wide"],
		[t("reported_message"), (r) => mark("lines", contentOf(r.message)), "wide"],
		["", (r) => blockAction(ctx, blocked, domain, r), "act"]],
	(after) => get(path + "/reports", { text, after, limit: PAGE }), t(text ? "no_such_report" : "no_reports")))];
});
