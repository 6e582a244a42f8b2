// The nodes of the cluster, the links to other regions, the storage backends, and the memory.

import { bytes, duration, el, number, t, table } from "../lib/parts.js";
import { list, maybe } from "../lib/server.js";
import { mark, nodeColumn } from "../common.js";

const KINDS = { here: "good", alive: "good", left: "weak" };

const nodeTable = (nodes) => table(t("nodes"), [[t("node"), (n) => n.node], [t("address"), (n) => n.address, "wide"],
	[t("state"), (n) => mark(KINDS[n.state] ?? "bad", n.state)], [t("since"), (n) => n.for_s > 0 && duration(n.for_s)],
	[t("in_step"), (n) => typeof n.in_step === "boolean" && t(n.in_step ? "yes" : "no")]], nodes, t("no_cluster"));

const linkTable = (links) => table(t("regions"), [
	[t("region"), (l) => l.node ? `${l.node} → ${l.region}` : l.region],
	[t("state"), (l) => mark(l.state === "up" ? "good" : "bad",
		t(l.state === "up" ? "link_up" : "link_down", { time: duration(l.since_s) }))],
	[t("round_trip"), (l) => l.state === "up" && number(l.round_trip_ms) + " ms"],
	[t("backlog"), (l) => `${number(l.backlog)} (${bytes(l.backlog_bytes)})`],
	[t("lag"), (l) => l.backlog > 0 && duration(l.lag_ms / 1000)],
	[t("reason"), (l) => l.error, "wide"]], links, t("no_regions"));

const backendTable = (backends) => table(t("storage"), [[t("name"), (b) => b.backend], [t("plugin"), (b) => b.plugin],
	[t("state"), (b) => b.healthy ? mark("good", t("check_ok")) : mark("bad", t("unavailable"))],
	[t("queued"), (b) => number(b.queued), "number"]], backends);

const memoryTable = (uses) => table(t("memory"), [...nodeColumn(uses), [t("memory_use"), (u) => t("memory_" + u.use)],
	[t("size"), (u) => bytes(u.bytes), "number"], [t("memory_share"), (u) => number(u.percent) + " %", "number"]], uses);

export async function draw(ctx) {
	const place = el("div");
	const update = async () => {
		const [nodes, regions, backends, memory] = await Promise.all([maybe(list("/cluster"), []),
			ctx.me.plugins.has("region") ? maybe(list("/regions"), []) : [], list("/storage"), list("/memory")]);
		place.replaceChildren(nodeTable(nodes), linkTable(regions.filter((r) => r.state !== "here")), backendTable(backends),
			memoryTable(memory));
	};
	await update();
	ctx.every(5000, update);
	return [t("page_nodes"), place];
}
