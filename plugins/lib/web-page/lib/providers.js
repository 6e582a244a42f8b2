// The login at a company's identity provider: its button, and the return from there (auth/oidc/login.c).
//
// The chat can read and write storage. So a full session never passes through it, and only the server's
// answer tells which kind of session it is.

import { el, t } from "./parts.js";
import { Problem, request } from "./request.js";
import { parse, storage } from "./storage.js";

const KEY = "meerkat provider";
const REFUSALS = ["denied", "expired", "not-a-member", "second-factor", "suspended", "taken", "unavailable"];

// {label, login, finish}, or null if the domain has no provider.
const describe = () => request("GET", new URL("provider.json", import.meta.url));

export const hasProvider = () => describe().then(Boolean, () => false);

// Gives an element that gets the button, if there is a provider.
//
// kind            "limited" or "full" for a login; "again" for a new proof of a user who is logged in
// isTemporary()   optional: whether the login is to end with the browser
// resume          optional: what the view needs to go on with its action afterwards
// shown(button)   optional: is called if there is a provider
export function providerButtons({ kind, isTemporary, resume, shown }) {
	const place = el("div", { class: "providers" });

	function leave(provider) {
		storage("sessionStorage")?.setItem(KEY, JSON.stringify(
			{ view: location.hash, isAgain: kind === "again", resume,
				isTemporary: isTemporary?.() }));
		location.assign(provider.login + "?" + new URLSearchParams(
			{ page: location.pathname, session: kind === "limited" ? "limited" : "full" }));
	}
	describe().then((provider) => {
		if (!provider)
			return;
		place.append(el("button", { type: "button", class: "main", click: () => leave(provider) },
			t("provider_login", provider)));
		shown?.(place.lastChild);
	}, console.warn);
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

// Gives {name, session, full, proof, isAgain, isTemporary, resume, byProvider}, or null unless the provider
// opened the page. proof is a full session beside a limited one.
export async function returnFromProvider() {
	const [, what, value] = location.hash.match(/^#provider-(code|error)=(.*)/) ?? [];
	if (!what)
		return null;
	const { view = "", isAgain, isTemporary, resume } =
		parse(storage("sessionStorage")?.getItem(KEY)) ?? {};

	storage("sessionStorage")?.removeItem(KEY);
	history.replaceState(null, "", Object.assign(new URL(location), { hash: view }));
	const answer = what === "code" ? await finish(value) : { code: value };
	if (!answer.session)
		throw refusal(answer);
	return { ...answer, isAgain, isTemporary, resume, byProvider: true };
}
