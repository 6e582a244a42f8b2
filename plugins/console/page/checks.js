// Findings of the command `check`.

import { el, number, t, table } from "./lib/parts.js";
import { mark } from "./common.js";

const KINDS = { ok: "good", warning: "warn", error: "bad", skipped: "weak" };

export const problemsOf = (findings) => ["error", "warning"].flatMap((s) => findings.filter((f) => f.status === s));

const subjectOf = (f) => [f.check, f.subject].filter(Boolean).join(" · ");

const explanation = (f) => [el("b", {}, subjectOf(f)), ": ", f.finding,
	f.advice && el("div", { class: "weak" }, t("advice", f))];

// One notice for each check and status, so that many findings with one cause don't bury the rest.
export function notices(findings) {
	const kindOf = (f) => f.status + " " + f.check;
	return findings.length > 0 && el("ul", { class: "notices" }, [...new Set(findings.map(kindOf))].map((kind) => {
		const [first, ...others] = findings.filter((f) => kindOf(f) === kind);
		return el("li", { class: KINDS[first.status] }, explanation(first), others.length > 0 &&
			el("details", {}, el("summary", {}, t("more_findings", { n: number(others.length) })),
				others.map((f) => el("p", {}, explanation(f)))));
	}));
}

export const findingsTable = (findings) => table(null, [[t("check"), subjectOf, "wide"],
	[t("state"), (f) => mark(KINDS[f.status], t("check_" + f.status))], [t("finding"), (f) => f.finding, "wide"]], findings);
