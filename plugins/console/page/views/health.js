// The start page: what needs attention, the figures of this moment, and plots.

import { button, bytes, choice, duration, el, explain, number, row, t } from "../lib/parts.js";
import { ask, get, list } from "../lib/server.js";
import { findingsTable, notices, problemsOf } from "../checks.js";
import { plot } from "../plot.js";

const MINUTE = 60000;

const rounded = (n) => number(Number(n.toPrecision(n < 10 ? 2 : 3)));
const PLOTS = [
	["connections", (s) => s.connections, number],
	["messages_min", (s) => MINUTE * s.messages / s.period_ms, rounded],
	["failures_min", (s) => MINUTE * s.failed_logins / s.period_ms, rounded],
	["cpu", (s) => 100 * s.cpu_ms / s.period_ms, (n) => rounded(n) + " %"],
	["memory", (s) => s.memory_bytes, bytes]];

async function checks(ctx) {
	const summary = el("div"), all = el("div");
	const update = async () => {
		const findings = await list("/check");
		const fresh = notices(problemsOf(findings)) ||
			el("ul", { class: "notices" }, el("li", { class: "good" }, t("all_well")));
		if (fresh.textContent !== summary.textContent)         // so that what is unfolded stays so
			summary.replaceChildren(fresh);
		all.replaceChildren(findingsTable(findings));
	};
	await update();
	ctx.every(10000, update);
	return [summary, row(button(t("check_network"), () => ask("POST", "/check").then(update))),
		el("details", {}, el("summary", {}, t("all_checks")), all)];
}

async function figures(ctx) {
	const place = el("dl", { class: "figures" });
	let before = [0, 0];
	const update = async () => {
		const [status, sessions, metrics] = await Promise.all(["/status", "/sessions/count", "/metrics"]
			.map((path) => get(path)));
		// The mean length of a worker's loop iteration since the last update.
		const now = ["sum", "count"].map((key) => Number(metrics.text.match(`\nmeerkat_turn_seconds_${key} (\\S+)`)?.[1]));
		const delay = now[1] > before[1] ? rounded(1000 * (now[0] - before[0]) / (now[1] - before[1])) + " ms" : "–";
		before = now;
		place.replaceChildren(...[["sessions", number(sessions.count)], ["delay", delay],
			["uptime", duration(status.uptime_s)], ["version", status.version]]
			.map(([name, value]) => el("div", {}, el("dt", {}, t(name)), el("dd", {}, value))));
	};
	await update();
	ctx.every(5000, update);
	return place;
}

function plotsOfNode(node, samples, span) {
	// The last sample is of this moment. Rates over so short a period would jump.
	const whole = samples.length > 2 && samples.at(-1).period_ms < samples.at(-2).period_ms / 2 ? samples.slice(0, -1)
		: samples;
	const times = whole.map((s) => Date.parse(s.time));
	return [node && el("h2", {}, node), el("div", { class: "plots" }, PLOTS.map(([name, value, format]) =>
		plot(t(name), whole.map((s, k) => ({ time: times[k], value: value(s),
			isAfterGap: times[k] - s.period_ms - times[k - 1] > 2 * MINUTE })), span, format)))];
}

async function plots(ctx) {
	const place = el("div");
	let minutes = "60";
	const update = async (wanted = minutes) => {
		minutes = wanted;
		const samples = (await list("/history", { minutes })).filter((s) => s.period_ms > 0);
		if (wanted === minutes)
			place.replaceChildren(el("div", {}, [...new Set(samples.map((s) => s.node))].sort().map((node) =>
				plotsOfNode(node, samples.filter((s) => s.node === node), minutes * MINUTE))));
	};
	await update();
	ctx.every(MINUTE / 2, update);
	return [row(choice(t("period"), [["60", t("last_hour")], ["1440", t("last_day")]], minutes, update)), place];
}

// A part that fails leaves the others: this page matters most when something is broken.
export const draw = async (ctx) => [t("page_health"), await Promise.all([checks, figures, plots].map((section) =>
	section(ctx).catch((problem) => el("p", { class: "bad", role: "alert" }, explain(problem)))))];
