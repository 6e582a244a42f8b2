// The age of the last backup, and the backups in the data folder.

import { button, bytes, el, modal, row, t, table, when } from "../lib/parts.js";
import { ask, list, part } from "../lib/server.js";
import { notices } from "../checks.js";
import { change, dialogButton, nodeColumn, note, removeButton } from "../common.js";

async function create(ctx, values) {
	const made = await ask("POST", "/backups", values);
	await change(ctx, "POST", "/check", { local: true });
	if (made.left_out.length > 0)
		modal(t("create_backup"), (close) => [el("p", {}, t("left_out", { tables: made.left_out.join(", ") })),
			button(t("close"), close)]);
}

export async function draw(ctx) {
	const [findings, backups] = await Promise.all([list("/check"), list("/backups")]);
	backups.sort((a, b) => b.created.localeCompare(a.created));
	return [t("page_backups"), notices(findings.filter((f) => f.check === "backup")),
		row(dialogButton(t("create_backup"), { fields: [["all", t("backup_all"), { type: "checkbox", checked: true }]],
			action: (values) => create(ctx, values) }, "main")),
		table(null, [[t("created"), (b) => when(b.created)], ...nodeColumn(backups),
			[t("path"), (b) => `${b.folder}/${b.name}`, "wide"], [t("size"), (b) => bytes(b.bytes), "number"],
			["", (b) => removeButton(t("remove"), t("remove_file_help", b),
				() => change(ctx, "DELETE", "/backups/" + part(b.name))), "act"]], backups, t("no_backups")),
		note(t("backups_help"))];
}
