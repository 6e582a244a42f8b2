// What the pages are built from. All text becomes text: nothing here reads markup.

const PASSWORD_MIN = 8;                        // characters

// Those of the users' pages; html-page/language.h has the same.
export const USER_LANGUAGES = ["en", "de", "es", "fr"];

let texts = {};
export let language = "en";

// Loads the shared texts and the page's own, in the first of the browser's languages that is among `known`.
export async function loadTexts(known) {
	language = navigator.languages.map((l) => l.slice(0, 2).toLowerCase()).find((l) => known.includes(l)) ?? "en";
	const files = await Promise.allSettled(["en", language].flatMap((l) =>
		[import(`./texts/${l}.js`), import(`../texts/${l}.js`)]));
	// An older node behind the same load balancer lacks some languages.
	texts = Object.assign(Object.create(null), ...files.map((f) => f.value?.default));
	document.documentElement.lang = language;
}

// The text of a key; {name} in it stands for a value.
export function t(key, values = {}) {
	return (texts[key] ?? key).replace(/\{(\w+)\}/g, (_, name) => values[name] ?? "");
}

// An element. What is a function becomes a listener, what is true or false a property.
export function el(name, attributes = {}, ...children) {
	const e = document.createElement(name);
	for (const [key, value] of Object.entries(attributes)) {
		if (typeof value === "function")
			e.addEventListener(key, value);
		else if (typeof value === "boolean")
			e[key] = value;
		else if (value !== undefined && value !== null)
			e.setAttribute(key, value);
	}
	e.append(...children.flat(Infinity).filter((c) => c !== null && c !== undefined && c !== false));
	return e;
}

export const number = (n) => new Intl.NumberFormat(language).format(n);
export const when = (time) => new Intl.DateTimeFormat(language, { dateStyle: "medium", timeStyle: "short" })
	.format(new Date(time));

// As in the configuration, a KB has 1024 bytes.
export function bytes(n) {
	const units = ["B", "KB", "MB", "GB", "TB"];
	let k = 0;
	for (; n >= 1000 && k < units.length - 1; k++)
		n /= 1024;
	return number(Number(n.toPrecision(3))) + " " + units[k];
}

export function duration(seconds) {
	const all = [["day", 86400], ["hour", 3600], ["minute", 60], ["second", 1]];
	const [unit, size] = all.find(([, size]) => seconds >= 2 * size) || all[3];
	return new Intl.NumberFormat(language, { style: "unit", unit, unitDisplay: "long" }).format(
		Math.floor(seconds / size));
}

// Says something for a while, to screen readers as well.
let silence;
export function tell(text) {
	document.getElementById("news")?.replaceChildren(el("p", {}, text));
	clearTimeout(silence);
	silence = setTimeout(clearNews, 8000);
}

export const clearNews = () => document.getElementById("news")?.replaceChildren();

// For when the element that had the focus is gone.
export function recoverFocus() {
	if (document.activeElement === document.body)
		document.getElementById("main")?.focus({ preventScroll: true });
}

export function explain(problem) {
	if (problem.code === "suspended")
		return problem.message ? t("suspended_for", { reason: problem.message }) : t("provider_suspended");
	return problem.status === 0 ? t(problem.isChange ? "unanswered" : "away")
		: problem.status === 401 ? t("wrong_password")
		: problem.status === undefined ? String(problem)
		// A form does not show the names of a command's arguments.
		: problem.message?.replace(/ \(argument '[\w-]+'\)$/, "") || t(problem.status === 503 ? "later" : "failed");
}

// A change that has failed may have been made, in part or by somebody else. So frame.js draws the view again.
function report(problem, show) {
	show(explain(problem));
	if (problem.isChange)
		dispatchEvent(new Event("outdated"));
}

// Runs fn, and shows its error if it throws.
export async function reporting(fn) {
	try {
		await fn();
	} catch (problem) {
		report(problem, tell);
	}
}

// A button that does something which may fail, and can't be pressed twice.
export function button(text, act, kind = "") {
	return el("button", { type: "button", class: kind, click: async (event) => {
		const b = event.currentTarget;
		// The second click of a double click can hit another row's button, once the first row is gone.
		if (event.detail > 1)
			return;
		b.disabled = true;
		await reporting(act);
		b.disabled = false;
		// A dialog can't give the focus back to a disabled button.
		if (document.activeElement === document.body)
			b.focus({ preventScroll: true });
	} }, text);
}

// columns: [[heading, (row) => nodes or text, class], ...]. On a narrow screen each row becomes a card.
export function table(caption, columns, rows, none = t("none")) {
	if (rows.length === 0)
		return el("div", { class: "scroll" }, caption && el("table", {}, el("caption", {}, caption)),
			el("p", { class: "none" }, none));
	const cell = (row, [heading, show, kind]) => {
		const value = el("div", {}, show(row));
		return el("td", { class: kind, "data-label": heading }, value.textContent !== "" && value);
	};
	return el("div", { class: "scroll" }, el("table", {}, caption && el("caption", {}, caption),
		el("thead", {}, el("tr", {}, columns.map(([h, , kind]) => el("th", { scope: "col", class: kind }, h)))),
		el("tbody", {}, rows.map((row) => el("tr", {}, columns.map((column) => cell(row, column)))))));
}

// A table with a button that appends the next page. load(after) gives a page of the API: {items, next}.
export async function pagedTable(caption, columns, load, none) {
	const place = el("div"), rows = [];
	const more = async (after) => {
		const page = await load(after);
		rows.push(...page.items ?? []);
		place.replaceChildren(table(caption, columns, rows, none),
			page.warning ? el("p", { class: "warn" }, page.warning) : "",
			page.next ? row(button(t("more"), () => more(page.next))) : "");
	};
	await more();
	return place;
}

export const row = (...children) => el("div", { class: "row" }, children);

// pairs: [[label, value], ...]. Those without a value are left out.
export const facts = (pairs) => el("dl", { class: "facts" }, pairs.filter(([, value]) => value || value === 0)
	.map(([label, value]) => [el("dt", {}, label), el("dd", {}, value)]));

// An input with its label. With `options` ([[value, text], ...]) it is a select, with `rows` a textarea.
export function field(label, { options, ...attributes } = {}) {
	if (attributes.type === "checkbox")
		return el("label", { class: "check" }, el("input", { ...attributes, required: false }), label);
	return el("label", {}, label, options ? el("select", attributes, options.map(([value, text]) =>
		el("option", { value, selected: [attributes.value].flat().includes(value) }, text)))
		: attributes.rows ? el("textarea", attributes, attributes.value) : el("input", attributes));
}

export const choice = (label, options, value, changed) => field(label, { options, value,
	change: (event) => reporting(() => changed(event.target.value)) });

// Fields of a form: a new password, and a name that has to be typed before something is removed.
export const newPassword = (label = t("password")) => ["password", label, { type: "password",
	autocomplete: "new-password",
	check: (value) => [...value].length < PASSWORD_MIN && t("short_password", { n: PASSWORD_MIN }) }];
export const confirmation = (name) => ["confirmation", t("type_again"), { autocapitalize: "none",
	check: (value) => value.trim() !== name && t("other_name", { name }) }];

// fields: [[name, label, attributes], ...], required by default; the attribute check(value, values) may return an
// error. If action(values) throws, the form shows the error and keeps its input.
export function form({ fields = [], submit, kind = "main", action }, ...buttons) {
	const error = el("p", { class: "bad", role: "alert" }), send = el("button", { class: kind }, submit);
	const inputs = fields.filter(Boolean).map(([name, text, { check, ...attributes } = {}]) => {
		const label = field(text, { name, required: true, autocomplete: "off", ...attributes });
		return { name, check, label, input: label.firstElementChild };
	});
	const valueOf = (input) => input.type === "checkbox" ? input.checked
		: input.multiple ? Array.from(input.selectedOptions, (o) => o.value) : input.value;

	return el("form", { class: "stack", submit: async (event) => {
		const values = Object.fromEntries(inputs.map(({ name, input }) => [name, valueOf(input)]));

		event.preventDefault();
		if (send.disabled)
			return;
		error.textContent = inputs.map(({ check, input }) => check?.(input.value, values)).find(Boolean) ?? "";
		if (error.textContent)
			return;
		clearNews();
		send.disabled = true;
		try {
			await action(values);
		} catch (problem) {
			// Its dialog may have been closed meanwhile.
			report(problem, error.isConnected ? (text) => error.textContent = text : tell);
		}
		send.disabled = false;
	} }, inputs.map((i) => i.label), error, row(send, buttons));
}

// Notes the unsaved input and the errors of the forms in place. Gives a function that puts them into the same forms
// after place has been drawn again. A form that is being sent gets the server's values instead.
export function keepInput(place) {
	const forms = () => [...place.querySelectorAll("form.stack")];
	const keyOf = (f) => Array.from(f.elements, (e) => e.name).join();
	const isEdited = (e) => e.type === "checkbox" ? e.checked !== e.defaultChecked
		: e.options ? [...e.options].some((o) => o.selected !== o.defaultSelected) : e.value !== e.defaultValue;
	const kept = forms().filter((f) => !f.querySelector("button:disabled")), focused = document.activeElement;

	return () => forms().forEach((fresh) => {
		const old = kept.find((f) => keyOf(f) === keyOf(fresh));

		[...old?.elements ?? []].forEach((e, k) => {
			if (e.name && isEdited(e))
				Object.assign(fresh.elements[k], { value: e.value, checked: e.checked });
			if (e === focused)
				fresh.elements[k].focus({ preventScroll: true });
		});
		if (old)
			fresh.querySelector("[role=alert]").textContent = old.querySelector("[role=alert]").textContent;
	});
}

// A modal dialog. content(close) gives its elements.
export function modal(title, content) {
	const view = document.querySelector("h1");
	const box = el("dialog", { "aria-label": title, close() {
		box.remove();
		if (!view?.isConnected)
			recoverFocus();
	} }, el("h2", {}, title), content(() => box.close()));
	document.body.append(box);
	box.showModal();
	return box;
}

// A form in a dialog, which closes when the action has succeeded.
export function dialog({ title, text, action, ...rest }) {
	const cancel = button(t("cancel"), () => box.close());
	const box = modal(title, (close) => [text && el("p", {}, text),
		form({ submit: title, ...rest, action: async (values) => {
			await action(values);
			close();
		} }, cancel)]);

	clearNews();
	// Pressing Enter twice must not delete anything.
	if (document.activeElement.matches("button.danger"))
		cancel.focus();
}
