// The console: who may log in, and which views he gets.

import { start } from "./lib/frame.js";
import { get, maybe, part } from "./lib/server.js";
import { views } from "./views.js";

// domain is null for an administrator of the whole server.
async function identify(name) {
	const domain = await maybe(get("/status")) ? null : name.slice(name.indexOf("@") + 1);
	if (domain !== null)
		await get("/domains/" + part(domain));
	return { name, domain };
}

start({ languages: ["en", "de"], identify,
	views: (me) => Object.fromEntries(Object.entries(views).filter(([, v]) => me.domain === null || v.forDomains)) });
