// Creates accounts from a CSV file, after a preview of what becomes of each line.

import { el, explain, field, form, number, pagedTable, t } from "../lib/parts.js";
import { Problem, ask, get, list } from "../lib/server.js";
import { PAGE, forDomain, mark, note } from "../common.js";
import { leftOutNotices } from "./groups.js";

export const forDomains = true;

const FILE_MAX_KB = 512;                       // as for the command
const POLL_MS = 1000;

// Any encoding but UTF-8 is refused, since a guess would change passwords.
async function readText(file) {
	if (file.size > FILE_MAX_KB * 1024)
		throw new Problem(400, "limit", t("csv_too_large", { n: FILE_MAX_KB }));
	const text = await file.text();

	if (/[\0\ufffd]/.test(text))
		throw new Problem(400, "invalid", t("csv_not_text"));
	return text;
}

const isGood = (line) => line.result === "new" || line.result === "created";
const isWrong = (line) => !isGood(line) && line.result !== "exists";
const resultOf = (line) => isWrong(line) ? mark("bad", t("csv_wrong"))
	: mark(isGood(line) ? "good" : "weak", t("csv_" + line.result));

// Wrong lines come first, so that they are seen in a long file.
async function report(title, answer, next) {
	const all = answer?.items ?? [], wrong = all.filter(isWrong), good = all.filter(isGood).length;
	const lines = [...wrong, ...all.filter((line) => !isWrong(line))];
	const counts = { good: number(good), wrong: number(wrong.length),
		existing: number(all.length - good - wrong.length) };

	return el("section", { tabindex: "-1" }, el("h2", {}, title), el("p", {}, t("csv_summary", counts)),
		answer?.warning && el("p", { class: "warn" }, answer.warning), good > 0 && next,
		await pagedTable(null, [[t("account"), (line) => line.user, "wide"], [t("result"), resultOf],
			[t("reason"), (line) => line.reason, "wide"]],
		(at = 0) => ({ items: lines.slice(at, at + PAGE),
			next: at + PAGE < lines.length && at + PAGE }), t("no_accounts")));
}

// Gives the result of run(). The command tells nothing before its end, so this counts the domain's accounts.
async function withProgress(place, path, total, run) {
	const count = () => get(path + "/accounts/count").then((answer) => answer.count, () => NaN);
	const bar = el("progress", { max: total }), text = el("span", {}, t("csv_creating"));
	const label = el("label", {}, text, bar), before = await count();

	async function update() {
		const made = Math.min(await count() - before, total);

		if (made >= 0) {
			bar.value = made;
			text.textContent = t("csv_progress", { made: number(made), total: number(total) });
		}
		if (label.isConnected)
			setTimeout(update, POLL_MS);
	}
	place.after(label);
	setTimeout(update, POLL_MS);
	return run().finally(() => label.remove());
}

// Health would show older findings for a minute.
async function leftOut({ me }, domain, path) {
	const notices = leftOutNotices(domain, await list(path + "/groups"));

	if (notices.length > 0 && me.domain === null)
		await ask("POST", "/check", { local: true });
	return notices;
}

export const draw = (ctx) => forDomain(ctx, t("page_import"), async (domain, path) => {
	const place = el("div", { class: "import" });
	const send = (args) => ask("POST", path + "/accounts/import", args);
	let latest;

	function show(content) {
		place.replaceChildren(content);
		content.focus();
	}
	async function preview(file, table) {
		const planned = await send({ table, "dry-run": true });
		const start = form({ submit: t("csv_create"), action: () => create().catch(previewAgain) });

		async function create() {
			const made = await withProgress(start, path, planned.items.filter(isGood).length, () => send({ table }));

			show(await report(t("result"), made,
				[await leftOut(ctx, domain, path).catch(() => null), note(t("csv_delete"))]));
		}
		// Some accounts may have been made. Drawing the whole view again would drop the file.
		async function previewAgain(problem) {
			const fresh = await preview(file, table).catch(() => null);

			if (fresh === null)
				throw new Problem(400, problem.code, explain(problem));
			fresh.firstChild.after(el("p", { class: "bad", role: "alert" }, explain(problem)));
			show(fresh);
		}
		return report(t("csv_preview", file), planned, start);
	}
	async function choose({ target }) {
		const file = latest = target.files[0];

		place.replaceChildren(note(t("csv_reading")));
		const content = await readText(file).then((table) => preview(file, table))
			.catch((problem) => el("p", { class: "bad", role: "alert" }, explain(problem)));
		if (file !== latest)
			return;
		target.value = "";             // so that the same file can be chosen after a correction
		show(content);
	}
	return [el("p", {}, t("csv_help", { domain })),
		el("pre", { class: "sheet" }, "user,password\nerin,plum-tiger-41\nfrank,river-stone-88"),
		field(t("csv_file"), { type: "file", accept: ".csv,.tsv,.txt", change: choose }), place];
});
