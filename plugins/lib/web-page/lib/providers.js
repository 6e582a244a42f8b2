// Ways to log in without a password, such as a company's identity provider.

import { el, reporting } from "./parts.js";

// Each is an async function of {kind, name, done} that gives a button, or null. It is called whenever a form
// asks for the password.
//
// kind   the session to open with session_open_for: "limited" for the chat and the account page, "full" for
//        the console. "again" is a full one for the account `name`, which is logged in already.
// done   takes {name, session}. A provider that has left the page calls it when the login form is drawn
//        again; after "again" it calls acceptProof of ask-again.js instead.
//
// The chat can read storage, cookies and broadcasts, and can send any request. So a full session needs the
// user's input at the provider, and must not come back in one of those ways.
const providers = [];

export function providerButtons(purpose) {
	const place = el("div", { class: "providers" });

	for (const provider of providers)
		reporting(async () => place.append(await provider(purpose) ?? ""));
	return place;
}
