// Creates accounts from a CSV file, after a preview of what becomes of each line.

import { el, explain, field, form, number, pagedTable, t } from "../lib/parts.js";
import { Problem, ask } from "../lib/server.js";
import { PAGE, forDomain, mark, note } from "../common.js";

export const forDomains = true;

const FILE_MAX_KB = 512;                       // as for the command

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

export const draw = (ctx) => forDomain(ctx, t("page_import"), async (domain, path) => {
	const place = el("div", { class: "import" });
	const send = (args) => ask("POST", path + "/accounts/import", args);
	let latest;

	function show(content) {
		place.replaceChildren(content);
		content.focus();
	}
	async function preview(file) {
		const table = await readText(file);
		const create = async () =>
			show(await report(t("result"), await send({ table }), note(t("csv_delete"))));

		return report(t("csv_preview", file), await send({ table, "dry-run": true }),
			form({ submit: t("csv_create"), action: create }));
	}
	async function choose({ target }) {
		const file = latest = target.files[0];

		place.replaceChildren(note(t("csv_reading")));
		const content = await preview(file)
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
