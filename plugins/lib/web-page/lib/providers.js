// The login at a company's identity provider: its button, and the return from there (auth/oidc/login.c).
//
// The chat can read and write storage. So a full session never passes through it, and only the server's
// answer tells which kind of session it is.

import { el, t } from "./parts.js";
import { Problem, request } from "./request.js";
import { parse, storage } from "./storage.js";

const KEY = "meerkat provider";
const REFUSALS = ["denied", "expired", "not-a-member", "suspended", "taken", "unavailable"];

// {label, login, finish}, or null if the domain has no provider.
const describe = () => request("GET", new URL("provider.json", import.meta.url));

export const hasProvider = () => describe().then(Boolean, () => false);

// Gives an element that gets the button, if there is a provider.
//
// kind            "limited" or "full" for a login; "again" for a new proof of a user who is logged in
// isTemporary()   optional: whether the login is to end with the browser
export function providerButtons({ kind, isTemporary }) {
	const place = el("div", { class: "providers" });

	function leave(provider) {
		storage("sessionStorage")?.setItem(KEY, JSON.stringify(
			{ view: location.hash, isAgain: kind === "again", isTemporary: isTemporary?.() }));
		location.assign(provider.login + "?" + new URLSearchParams(
			{ page: location.pathname, session: kind === "limited" ? "limited" : "full" }));
	}
	describe().then((provider) => provider && place.append(
		el("button", { type: "button", class: "main", click: () => leave(provider) },
			t("provider_login", provider))), console.warn);
	return place;
}

const refusal = ({ code, subject }) => new Problem(403, code,
	t("provider_" + (REFUSALS.includes(code) ? code.replaceAll("-", "_") : "invalid"), { subject }));

// Not by request(), which sends no cookies.
async function finish(code) {
	try {
		const { pathname } = new URL((await describe()).finish);
		const answer = await fetch(pathname, { method: "POST", body: new URLSearchParams({ code }) });
		return await answer.json();
	} catch {
		return { code: "unavailable" };
	}
}

// Gives {name, session, full, isAgain, isTemporary, byProvider}, or null unless the provider opened the page.
export async function returnFromProvider() {
	const [, what, value] = location.hash.match(/^#provider-(code|error)=(.*)/) ?? [];
	if (!what)
		return null;
	const { view = "", isAgain, isTemporary } = parse(storage("sessionStorage")?.getItem(KEY)) ?? {};

	storage("sessionStorage")?.removeItem(KEY);
	history.replaceState(null, "", Object.assign(new URL(location), { hash: view }));
	const answer = what === "code" ? await finish(value) : { code: value };
	if (!answer.session)
		throw refusal(answer);
	return { ...answer, isAgain, isTemporary, byProvider: true };
}
