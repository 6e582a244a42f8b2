// The files that users have uploaded.

import { bytes, el, pagedTable, row, t, when } from "../lib/parts.js";
import { get, maybe, part } from "../lib/server.js";
import { PAGE, change, dialogButton, forDomain, fullAddress, link, mark, removeButton, search } from "../common.js";

export const plugin = "upload";

async function files(ctx, path, user) {
	const usage = user && await maybe(get(`/accounts/${part(user)}/uploads`));
	return el("div", {}, usage && el("p", {}, t("upload_usage", { all: bytes(usage.bytes), today: bytes(usage.today) })),
		await pagedTable(null, [
			[t("name"), (f) => f.complete ? el("a", { href: f.url, target: "_blank" }, f.name)
				: [f.name, " ", mark("weak", t("incomplete"))], "wide"],
			[t("account"), (f) => f.owner.includes("@") ? link("people", f.owner) : f.owner, "wide"],
			[t("size"), (f) => bytes(f.bytes), "number"], [t("time"), (f) => when(f.time)],
			[t("expires"), (f) => f.expires ? when(f.expires) : t("never")],
			["", (f) => removeButton(t("remove"), t("remove_file_help", f),
				() => change(ctx, "DELETE", "/uploads", { url: f.url })), "act"]],
		(after) => get(path + "/uploads", { user, after, limit: PAGE }), t("no_files")));
}

export const draw = (ctx) => forDomain(ctx, t("page_uploads"), async (domain, path) => [
	row(dialogButton(t("remove_by_url"), { fields: [["url", "URL", { type: "url" }]], submit: t("remove"), kind: "danger",
		action: (v) => change(ctx, "DELETE", "/uploads", v) })),
	await search(ctx, t("account"), ({ search: name }) => files(ctx, path, name && fullAddress(name, domain)))]);
