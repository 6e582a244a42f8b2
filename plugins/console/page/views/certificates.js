// The certificates in use, and the state of those that come by ACME.

import { button, number, pagedTable, row, t, table, when } from "../lib/parts.js";
import { get, list, maybe, part } from "../lib/server.js";
import { notices, problemsOf } from "../checks.js";
import { change, dialogButton, mark, note } from "../common.js";

const expiry = (c) => [when(c.not_after), " ", Date.parse(c.not_after) < Date.now() ? mark("bad", t("expired"))
	: mark("weak", t("days_left", { n: number(c.days_left) }))];

const orders = (ctx) => pagedTable(t("acme"), [[t("domain"), (o) => o.domain, "wide"],
	[t("state"), (o) => mark(o.problem ? "warn" : null, o.state)],
	[t("next_order"), (o) => (o.retry_at ?? o.renew_at) && when(o.retry_at ?? o.renew_at)],
	[t("reason"), (o) => [o.problem, o.missing && note(t("missing_names", o))], "wide"],
	["", (o) => dialogButton(t("renew"), { text: t("renew_help", o),
		action: () => change(ctx, "POST", `/acme/${part(o.domain)}/renew`) }, "small"), "act"]],
(after) => get("/acme", { after }));

export async function draw(ctx) {
	const [findings, certificates, acme] = await Promise.all([list("/check"), list("/certificates"), maybe(orders(ctx))]);
	certificates.sort((a, b) => a.not_after.localeCompare(b.not_after));
	return [t("page_certificates"), notices(problemsOf(findings).filter((f) => ["certificate", "chain"].includes(f.check))),
		row(button(t("reload_certificates"), () => change(ctx, "POST", "/certificates/reload"))),
		table(null, [[t("domain"), (c) => c.domain, "wide"], [t("names"), (c) => c.names, "wide"], [t("expires"), expiry],
			[t("source"), (c) => c.source, "wide"]], certificates),
		acme ?? note(t("no_acme"))];
}
