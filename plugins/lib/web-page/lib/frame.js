// The frame of a page: the login form, the navigation, and the view that the address names ("#/people/alice").

import { acceptProof, forgetProof } from "./ask-again.js";
import { brand, footer, forgotPassword, loadBranding, siteName } from "./branding.js";
import { loginForm } from "./login-form.js";
import { menuLinks } from "./menu.js";
import { button, clearNews, dialog, el, explain, keepInput, loadTexts, recoverFocus, reporting, t, tell }
	from "./parts.js";
import { returnFromProvider } from "./providers.js";
import { useLogin } from "./server.js";
import { tabLogin } from "./tab-login.js";

const header = el("header", {}), main = el("main", { id: "main", tabindex: "-1" });
const nav = el("nav", { hidden: true });
let page, login, me = null, links = {}, shownAddress = null;
let pending;                                   // for the first view: `resume` of server.js
let restoreInput = null;                       // kept while an error stands in place of the view
let generation = 0;                            // counts the views that were shown

// Repeats fn while the view is shown and the tab is visible.
function repeat(mine, ms, fn) {
	setTimeout(async () => {
		if (mine !== generation)
			return;
		if (!document.hidden)
			await reporting(() => fn().catch((problem) => mine === generation && Promise.reject(problem)));
		repeat(mine, ms, fn);
	}, ms);
}

// The shared login takes the chat's unsent messages with it.
function logOut() {
	const n = login.countUnsent?.() ?? 0;
	const action = () => login.close().finally(showLogin);

	return n === 0 ? action() : dialog({ title: t("logout"), text: t("logout_unsent", { n }), action });
}

const logoutButton = () => button(t("logout"), logOut, "small");

function drawFrame(views, current) {
	const names = Object.keys(views);
	const menu = el("button", { id: "menu", class: "small", hidden: names.length < 2, "aria-expanded": "false",
		click: () => menu.setAttribute("aria-expanded", nav.classList.toggle("open")) }, t("menu"));

	header.replaceChildren(brand("/"), el("span", { id: "who" }, me.name),
		links.chat ? el("a", { href: links.chat }, t("chat")) : "", logoutButton(), menu);
	nav.hidden = names.length < 2;
	nav.classList.remove("open");
	nav.replaceChildren(...menuLinks(views, current));
}

// replaceState fires no hashchange, and adds nothing to the history.
function remember(values) {
	const query = String(new URLSearchParams(Object.entries(values).filter(([, value]) => value)));

	history.replaceState(history.state, "", (location.hash.split("?")[0] || "#/") + (query && "?" + query));
}

const refresh = () => show(false).then(recoverFocus);

// The view stays as long as the server does not answer.
async function refreshWhenReachable(mine) {
	const answer = await fetch("lib/icon.svg", { method: "HEAD", cache: "no-store" }).catch(() => null);

	if (mine !== generation)
		return;
	if (answer?.ok)
		await refresh();
	else
		setTimeout(refreshWhenReachable, 2000, mine);
}

async function show(isNew) {
	if (me === null)
		return;
	const [address, query] = location.hash.replace(/^#?\/?/, "").split("?"), [wanted, ...path] = address.split("/");
	const views = page.views(me), names = Object.keys(views), name = names.includes(wanted) ? wanted : names[0];
	const mine = ++generation;
	const resumed = pending;
	let title, parts, hasFailed = false;

	pending = undefined;
	drawFrame(views, name);
	main.setAttribute("aria-busy", "true");
	try {
		[title, ...parts] = await views[name].draw({ me, rest: name === wanted ? path.map(decodeURIComponent) : [],
			query: Object.fromEntries(new URLSearchParams(query)), remember, resumed,
			every: (ms, fn) => repeat(mine, ms, fn), refresh });
	} catch (problem) {
		hasFailed = true;
		[title, parts] = [t("failed"), [el("p", { role: "alert" }, explain(problem)),
			button(t("again"), () => show(false))]];
	}
	if (mine !== generation)
		return;
	main.removeAttribute("aria-busy");
	document.title = title + " – " + siteName();
	restoreInput = !isNew && address === shownAddress ? restoreInput ?? keepInput(main) : null;
	shownAddress = address;
	main.replaceChildren(el("h1", {}, title), ...parts.flat(Infinity).filter(Boolean));
	if (!hasFailed) {
		restoreInput?.();
		restoreInput = null;
	}
	if (isNew) {
		main.focus();
		scrollTo(0, 0);
	}
}

async function enter(isNew = true) {
	[me, links] = await Promise.all([page.identify(login.name()), login.pages(), loadBranding(login.name())]);
	show(isNew);
}

// A failure of this page must not log the chat out.
function showFailure(problem) {
	header.replaceChildren(brand("/"), el("span", { id: "who" }, login.name()), logoutButton());
	main.replaceChildren(el("h1", {}, t("failed")),
		el("p", { role: "alert" }, problem.status === 401 ? t("unavailable") : explain(problem)),
		button(t("again"), () => location.reload()));
}

// Forgets the login, and shows the form with a message, if there is one.
export function showLogin(message, kind = "bad") {
	login.forget();
	forgetProof();
	me = shownAddress = null;
	generation++;
	header.replaceChildren(brand("/"));
	nav.hidden = true;
	document.querySelectorAll("dialog").forEach((d) => d.close());
	document.title = t("login") + " – " + siteName();
	main.removeAttribute("aria-busy");
	main.replaceChildren(el("div", { class: "login" }, el("h1", {}, t("login_title")),
		loginForm(login, enter, message, kind), forgotPassword(),
		el("p", { class: "weak" }, t("login_help"))));
	main.querySelector("[name=name]").focus();
}

// Takes the session that a provider has given, if any. Gives a message for the user, or null.
async function acceptProvider() {
	const given = await returnFromProvider();

	if (given === null)
		return null;
	if (given.full === (login.kind === "full"))
		await login.accept(given, given.isTemporary);
	if (given.proof)
		acceptProof({ name: given.name, session: given.proof });
	if (!given.full || !given.isAgain)
		return null;
	if (given.name !== login.name())
		return t("provider_other", given);
	acceptProof(given);
	pending = given.resume;
	return pending ? null : t("provider_confirmed");
}

// Runs a page. Its texts have "login_title", "login_help", and "page_NAME" for each view.
//
// languages        those that have a file in texts/
// login            optional: sharedLogin, in place of a full session for this tab
// message()        optional: a text for the first login form
// identify(name)   asks the server about the user, and gives `me`: {name, ...}. Throws to refuse the login.
// views(me)        {NAME: {draw, group}}; the first is the default. draw({me, rest, every, refresh}) gives a title and
//                  elements. rest has the further segments of the address; every(ms, fn) repeats an async function.
//                  remember(values) puts values into the address, and a later draw gets them as `query`.
export async function start(description) {
	page = description;
	await loadTexts(page.languages);
	await loadBranding();
	nav.setAttribute("aria-label", t("pages"));
	document.body.append(el("a", { class: "skip", href: "#main", click: (event) => {
		event.preventDefault();        // The address names a view.
		main.focus();
	} }, t("skip")), header, el("div", { class: "frame" }, nav, main), footer, el("div", { id: "news", role: "status" }));
	addEventListener("hashchange", () => show(true));
	addEventListener("click", ({ target }) => target.closest("a[href^='#/']") && clearNews());
	addEventListener("outdated", () => refreshWhenReachable(generation));
	addEventListener("unauthorized", () => me !== null && showLogin(t("login_ended")));

	login = page.login ?? tabLogin;
	useLogin(login);
	login.resume(() => location.reload());
	const message = await acceptProvider().catch(explain);
	if (login.name() === null) {
		showLogin(message ?? page.message?.());
		return;
	}
	if (message)
		tell(message);
	try {
		await enter(false);
	} catch (problem) {
		if (problem.status === 401 && await login.hasEnded())
			showLogin(t("login_ended"));
		else if (login !== tabLogin)
			showFailure(problem);
		else
			showLogin(explain(problem));
	}
}
