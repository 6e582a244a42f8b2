// What the account has stored, beside its limits, and the export of it.

import { button, bytes, el, number, row, t, table } from "./lib/parts.js";
import { ask, list } from "./lib/server.js";

// The quota of another author's plugin has no text, and is shown by this key.
const label = ({ plugin, quota }) => t(`${plugin}: ${quota}`);

function amount(used, limit, format) {
	if (used === null)
		return "";
	return limit === null ? format(used)
		: el("span", { class: used >= 0.9 * limit ? "warn" : null }, t("of", { used: format(used), limit: format(limit) }));
}

async function download(me) {
	const text = await ask("GET", me.path + "/data", {}, { raw: true });
	const href = URL.createObjectURL(new Blob([text], { type: "application/json" }));
	el("a", { href, download: me.name + ".json" }).click();
	setTimeout(() => URL.revokeObjectURL(href), 60000);
}

export const usage = {
	async draw({ me }) {
		const used = (await list(me.path + "/usage")).filter((q) => q.count > 0 || q.bytes > 0);

		return [t("page_usage"),
			table(t("stored"), [[t("kind"), label, "wide"],
				[t("count"), (q) => amount(q.count, q.max_count, number), "number"],
				[t("size"), (q) => amount(q.bytes, q.max_bytes, bytes), "number"]], used, t("nothing_stored")),
			el("section", { class: "sheet" }, el("h2", {}, t("export")), el("p", {}, t("export_help")),
				row(button(t("download"), () => download(me), "main")))];
	},
};
