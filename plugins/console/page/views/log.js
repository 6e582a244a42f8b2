// The log, as it grows.

import { button, choice, el, field, reporting, t } from "../lib/parts.js";
import { ask, get } from "../lib/server.js";
import { logLines, newestLines, readLine } from "../log-lines.js";

export async function draw(ctx) {
	const place = el("ul", { class: "log" }), KEEP = 500;
	let since = 0, about = "", pauses = false;

	const look = async () => {
		if (pauses)
			return;
		const news = await newestLines({ about, since, limit: KEEP });
		if (news.length === 0)
			return;
		since = news[news.length - 1].number;
		place.prepend(...logLines(news.map((l) => readLine(l.line)).reverse()));
		while (place.childElementCount > KEEP)
			place.lastElementChild.remove();
	};
	const search = el("form", { class: "row", role: "search", submit: async (event) => {
		event.preventDefault();
		about = search.elements.about.value.trim();
		since = 0;
		place.replaceChildren();
		await reporting(look);
	} }, field(t("log_filter"), { name: "about", type: "search" }), el("button", {}, t("look")),
	button(t("pause"), () => {
		pauses = !pauses;
		search.lastElementChild.textContent = t(pauses ? "go_on" : "pause");
	}));
	const { level } = await get("/log/level");
	const levels = [...new Set(["error", "warn", "notice", "info", "debug", level])].map((l) => [l, l]);
	await look();
	ctx.every(1500, look);
	return [t("page_log"), search, el("div", { class: "row" }, choice(t("level"), levels, level,
		(l) => ask("PUT", "/log/level", { level: l }))), el("div", { class: "scroll" }, place)];
}
