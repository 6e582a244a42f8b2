// The domains that the server serves.

import { button, confirmation, el, pagedTable, row, t } from "../lib/parts.js";
import { get, part } from "../lib/server.js";
import { addressField, change, dialogButton, hostTypes, link, mark } from "../common.js";

function actions(ctx, { domain, enabled }) {
	const path = "/domains/" + part(domain);

	if (ctx.me.name.toLowerCase().endsWith("@" + domain))
		return mark("weak", t("own_domain"));
	return [enabled ? dialogButton(t("disable"), { text: t("disable_help", { domain }), kind: "danger",
		action: () => change(ctx, "POST", path + "/disable") }, "small")
		: button(t("enable"), () => change(ctx, "POST", path + "/enable"), "small"),
	dialogButton(t("remove"), { title: t("remove_domain"), text: t("remove_domain_help", { domain }),
		fields: [confirmation(domain)], kind: "danger", action: () => change(ctx, "DELETE", path) }, "small danger")];
}

export async function draw(ctx) {
	if (ctx.rest[0])
		return [ctx.rest[0], el("h2", {}, t("dns_records")),
			el("pre", { class: "sheet" }, (await get(`/domains/${part(ctx.rest[0])}/dns-records`)).text)];
	const options = (await hostTypes()).map((type) => [type, type]);
	return [t("page_domains"), row(dialogButton(t("add_domain"), { submit: t("add"),
		fields: [addressField("domain", t("domain"), { placeholder: "example.org" }), ["type", t("host_type"), { options }]],
		action: (v) => change(ctx, "POST", "/domains", v) }, "main")),
	await pagedTable(null, [[t("domain"), (d) => d.enabled ? link("domains", d.domain) : d.domain, "wide"],
		[t("host_type"), (d) => d.type],
		[t("state"), (d) => d.enabled ? mark("good", t("enabled")) : mark("bad", t("disabled"))],
		["", (d) => d.static ? mark("weak", t("in_configuration")) : actions(ctx, d), "act"]],
	(after) => get("/domains", { after, limit: 1000 }))];
}
