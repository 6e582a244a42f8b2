// What a reload would change, the plugins, and the settings that each runs with.

import { button, el, explain, row, t, table } from "../lib/parts.js";
import { ask, get, list, part } from "../lib/server.js";
import { change, link, mark, note } from "../common.js";

const typeName = (type) => type === "*" ? t("whole_server") : type;

async function drawPlugin(name) {
	const values = await list(`/plugins/${part(name)}/values`);
	const value = (s) => s.value === null ? mark("weak", t("unset")) : [el("b", {}, s.value),
		s.default && s.default !== s.value && el("div", { class: "weak" }, `${t("default")}: ${s.default}`)];
	return [name, values.length === 0 ? note(t("no_settings")) : [note(t("values_help")),
		[...new Set(values.map((s) => s.type))].map((type) => table(typeName(type), [[t("setting"), (s) => s.setting],
			[t("value"), value, "wide"], [t("meaning"), (s) => s.doc, "wide"]],
		values.filter((s) => s.type === type)))]];
}

async function reloadPreview(ctx) {
	const changes = (await ask("POST", "/reload", { "dry-run": true }))?.items ?? [];
	return [table(t("reload_would"), [[t("setting"), (r) => r.setting, "wide"], [t("now"), (r) => r.from, "wide"],
		[t("then"), (r) => r.to, "wide"], [t("needs"), (r) => r.needs]], changes, t("no_changes")),
	row(button(t("reload"), () => change(ctx, "POST", "/reload"), changes.length > 0 ? "main" : ""))];
}

export async function draw(ctx) {
	if (ctx.rest[0])
		return drawPlugin(ctx.rest[0]);
	const [status, instances, preview] = await Promise.all([get("/status"), list("/plugins"),
		reloadPreview(ctx).catch((problem) => el("pre", { class: "sheet bad", role: "alert" }, explain(problem)))]);
	const plugins = [...new Map(instances.map((p) => [p.plugin, p])).values()]
		.sort((a, b) => a.plugin.localeCompare(b.plugin));
	const typesOf = (p) => instances.filter((i) => i.plugin === p.plugin && i.state === "running")
		.map((i) => typeName(i.type)).join(", ");

	return [t("page_settings"), el("p", {}, t("file", { name: status.config })),
		status.waits_for_restart && el("p", { class: "warn" }, t("needs_restart", { settings: status.waits_for_restart })),
		preview, table(t("plugins"), [[t("plugin"), (p) => typesOf(p) ? link("settings", p.plugin) : p.plugin],
			[t("host_type"), (p) => typesOf(p) || mark("weak", p.state)], [t("what"), (p) => p.summary, "wide"]], plugins)];
}
