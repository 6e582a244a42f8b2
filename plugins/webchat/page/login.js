// The login in front of the chat. It is a page of its own, so that no script in a chat sees the password.

import { start } from "./lib/frame.js";
import { USER_LANGUAGES, el, t } from "./lib/parts.js";
import { sharedLogin } from "./lib/shared-login.js";

const config = await (await fetch("config.json")).json();
const domain = config.locked_domain ?? config.default_domain;
const complete = (name) => domain && !name.includes("@") ? `${name}@${domain}` : name;
const reason = location.search.slice(1);

// XMPP may still work: while storage is down, or for an account that its source does not list.
addEventListener("loginfailed", ({ target, detail }) => {
	if (detail.status !== 401 && detail.status !== 429 && !document.getElementById("direct"))
		target.after(el("p", { id: "direct" }, el("a", { href: "./?direct" }, t("direct"))));
});

start({
	languages: USER_LANGUAGES,
	login: { ...sharedLogin, open: (name, ...rest) => sharedLogin.open(complete(name), ...rest) },
	message: () => ["login_ended", "logout_failed"].includes(reason) && t(reason),
	// This page has no views, so the promise stays open until the chat has replaced it.
	identify: () => new Promise(() => location.replace("./" + location.hash)),
});
