// The console's login: a full session, which belongs to one tab and survives a reload.
//
// The chat can read the sessionStorage of a tab in which it is opened later. So that has only a pad, and the
// encrypted session is in the state of this page's history entries, which other pages can't read.

import { byPassword, bySession, request, secondFactor } from "./request.js";
import { applyPad, padFor, parse, storage } from "./storage.js";

const KEY = "meerkat " + location.pathname, ROUTE = "/api/v1/login";

let authorization = null, name = null, sealed = null, accepted = null;

function accept(login) {
	const text = JSON.stringify({ name: login.name, session: login.session, grant: secondFactor.code,
		byProvider: login.byProvider });
	const pad = padFor(text);

	[name, authorization, sealed] = [login.name, bySession(login), applyPad(text, pad)];
	accepted = login;
	storage("sessionStorage")?.setItem(KEY, pad);
	// Without a fragment, opening the page's address again would replace this entry.
	history.replaceState(sealed, "", location.hash || "#/");
}

// An entry of the history that has no login leaves that of the others alone.
function forget() {
	if (authorization !== null)
		storage("sessionStorage")?.removeItem(KEY);
	authorization = name = sealed = accepted = secondFactor.code = null;
}

// Other pages can read this mark, but not history.state.
function markEntry() {
	if (history.state !== null && navigation.currentEntry.getState() !== KEY)
		navigation.updateCurrentEntry({ state: KEY });
}

// The page was opened again, in a new entry of the history. This does no more than the Back button.
function returnToLogin() {
	const earlier = window.navigation?.entries().slice(0, navigation.currentEntry.index)
		.findLast((entry) => entry.getState() === KEY);

	if (earlier)
		navigation.traverseTo(earlier.key);
}

export const tabLogin = {
	kind: "full",
	name: () => name,
	authorization: () => authorization,
	byProvider: () => accepted?.byProvider,
	accept,
	forget,
	hasEnded: async () => true,
	pages: async () => ({}),

	// If the server can't store a session, the password stays in memory instead.
	async open(typed, password) {
		const answer = await request("POST", ROUTE, byPassword(typed, password));

		// The session belongs to the name as the server has read it, which may be another one.
		if (typed.includes("@") && answer.name && answer.name.toLowerCase() !== typed.toLowerCase())
			return tabLogin.open(answer.name, password);
		name = typed.includes("@") ? typed : answer.name ?? typed;
		if (answer.session)
			accept({ name, session: answer.session });
		else
			authorization = byPassword(name, password);
	},

	resume() {
		const pad = storage("sessionStorage")?.getItem(KEY);
		const login = pad && typeof history.state === "string" && parse(applyPad(history.state, pad));

		// Opening the same address again makes no hashchange.
		for (const event of ["hashchange", "popstate"])
			addEventListener(event, () => history.replaceState(sealed, ""));
		window.navigation?.addEventListener("currententrychange", markEntry);
		if (pad && history.state === null && !location.hash)
			returnToLogin();
		if (!login?.session)
			return;
		[name, authorization, sealed] = [login.name, bySession(login), history.state];
		secondFactor.code = login.grant;
		accepted = login;
	},

	// After a new second factor: the grant for its first code keeps this tab logged in.
	useGrant(grant) {
		secondFactor.code = grant;
		if (accepted !== null)
			accept(accepted);
	},

	async close() {
		try {
			if (sealed !== null)
				await request("DELETE", ROUTE, authorization);
		} finally {
			forget();
		}
	},
};
