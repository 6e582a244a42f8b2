// What several views share.

import { button, choice, dialog, el, explain, field, modal, row, t, tell } from "./lib/parts.js";
import { ask, get, list, part } from "./lib/server.js";

export const PAGE = 50;                        // rows
const DOMAIN_CHOICES = 200;                    // with more domains, the name is typed

export const link = (view, name, text = name) => el("a", { href: `#/${view}/${part(name)}` }, text);
export const go = (view, name) => location.assign(`#/${view}` + (name ? "/" + part(name) : ""));
export const mark = (kind, text) => el("span", { class: kind }, text);
export const note = (text) => el("p", { class: "weak" }, text);
export const fullAddress = (name, domain) => name.includes("@") ? name.trim() : name.trim() + "@" + domain;
// Nobody can lock herself out on these pages, so one administrator is always left.
export const isSelf = ({ me }, jid) => jid === me.name.toLowerCase();
export const optional = { required: false };
export const addressField = (name, label, more) => [name, label, { autocapitalize: "none", spellcheck: "false", ...more }];

// The row without a name is that of the global plugins.
export const hostTypes = async () => (await list("/types")).map(({ type }) => type).filter(Boolean);

// The values of a form without the empty ones, for which a command has defaults.
export const filled = (values) => Object.fromEntries(Object.entries(values).filter(([, v]) => v !== "" && v !== false));

// A column for rows that name their node, as those of a cluster do.
export const nodeColumn = (rows) => rows.some((r) => r.node) ? [[t("node"), (r) => r.node]] : [];

// Sends a request that changes something, reports it, and draws the view again.
export async function change(ctx, method, path, args, options) {
	const answer = await ask(method, path, args, options);
	tell(answer?.warning ?? t("done"));
	await ctx.refresh();
	return answer;
}

// The same, after asking for the password or the provider again.
export const changeRights = (ctx, method, path, args) => change(ctx, method, path, args, { again: true });

// As an image, SVG can run no script.
export const qrImage = (svg) => el("img", { class: "qr", alt: t("qr_code"), src: "data:image/svg+xml," + part(svg) });

// A button that opens a dialog of the same title.
export const dialogButton = (title, description, kind) => button(title, () => dialog({ title, ...description }), kind);

// A button in a table's row, which asks before it acts.
export const removeButton = (title, text, action) => dialogButton(title, { text, action, kind: "danger" }, "small danger");

// A search field, and checkboxes: [name, label]. find({search, ...}) gives the element that shows the result.
// The address keeps the values, so they outlast Back, a reload and a change.
export async function search(ctx, label, find, ...switches) {
	const show = (values) => find(values).catch((problem) => el("p", { role: "alert" }, explain(problem)));
	const first = { search: "", ...ctx.query }, result = el("div", {}, await show(first));
	let latest = 0;
	const box = el("form", { class: "row search", role: "search", submit: async (event) => {
		const mine = ++latest;
		const values = { ...Object.fromEntries(new FormData(box)), search: box.elements.search.value.trim() };

		event.preventDefault();
		ctx.remember(values);
		const found = await show(values);
		if (mine === latest)
			result.replaceChildren(found);
	} }, field(label, { name: "search", type: "search", autocapitalize: "none", size: 16, value: first.search }),
	el("button", {}, t("search")), switches.map(([name, text]) =>
		field(text, { name, type: "checkbox", checked: name in first, change: () => box.requestSubmit() })));
	return [box, result];
}

let chosen = null;                             // the domain, for all views

async function chooseDomain({ me, refresh }) {
	const page = await get("/domains", { limit: DOMAIN_CHOICES });
	const all = page.items.filter((d) => d.enabled).map((d) => d.domain);
	// A link's hostname has the xn-- form, as that of the location does.
	const ascii = (d) => Object.assign(document.createElement("a"), { href: "//" + d }).hostname;
	const servesThisPage = (domain) => ("." + location.hostname).endsWith("." + ascii(domain));
	const choose = (domain) => {
		chosen = domain;
		refresh();
	};
	if (chosen === null || !(page.next || all.includes(chosen)))
		chosen = me.name.split("@")[1] ?? all.find(servesThisPage) ?? all[0] ?? null;
	return [chosen, page.next ? field(t("domain"), { value: chosen, change: (event) => choose(event.target.value.trim()) })
		: all.length > 1 && choice(t("domain"), all.map((d) => [d, d]), chosen, choose)];
}

// Draws a view of one domain at a time. content(domain, path) gives its elements; path is the domain's in the API.
// The choice stays usable after an error, since another domain may have the plugin that this one lacks.
export async function forDomain(ctx, title, content) {
	const [domain, chooser] = ctx.me.domain !== null ? [ctx.me.domain] : await chooseDomain(ctx);
	if (domain === null)
		return [title, note(t("no_domains"))];
	return [title, chooser && row(chooser), await content(domain, "/domains/" + part(domain))
		.catch((problem) => el("p", { role: "alert" }, explain(problem)))];
}

// A dialog with a link to pass on. Browsers have no clipboard without HTTPS.
export function showLink(title, url, ...more) {
	const copy = navigator.clipboard && button(t("copy"), async () => {
		await navigator.clipboard.writeText(url);
		copy.textContent = t("copied");
	}, "main");
	modal(title, (close) => [more, el("pre", { class: "url" }, url), row(copy, button(t("close"), close))]);
}
