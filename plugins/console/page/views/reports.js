// Spam and abuse that users have reported (XEP-0377).

import { pagedTable, t, when } from "../lib/parts.js";
import { get } from "../lib/server.js";
import { PAGE, forDomain, link, mark, note, search } from "../common.js";

export const forDomains = true, plugin = "blocking";

export const draw = (ctx) => forDomain(ctx, t("page_reports"), async (domain, path) => [note(t("reports_help")),
	await search(t("reported_address"), (about) => pagedTable(null, [
		[t("reported_address"), (r) => r.about.endsWith("@" + domain) ? link("people", r.about) : r.about, "wide"],
		[t("reporter"), (r) => link("people", r.reporter), "wide"], [t("time"), (r) => when(r.time)],
		[t("reason"), (r) => r.reason?.replace("urn:xmpp:reporting:", "")],
		[t("text"), (r) => [mark("lines", r.text), r.messages && note(t("message_ids", r))], "wide"]],
	(after) => get(path + "/reports", { about, after, limit: PAGE }), t("no_reports")))]);
