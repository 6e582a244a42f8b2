// The browsers that are logged in to the web chat and this page, the newest first.

import { t, when } from "./lib/parts.js";
import { thisLogin } from "./lib/request.js";
import { list, maybe, part } from "./lib/server.js";

// Browsers also name their relatives in the User-Agent, so the first match counts.
const BROWSERS = { Edge: /Edg/, Opera: /OPR/, Firefox: /Firefox|FxiOS/, Chrome: /Chrome|CriOS/,
	Safari: /Safari/ };
const SYSTEMS = { Android: /Android/, iPhone: /iPhone/, iPad: /iPad/, Windows: /Windows/, macOS: /Macintosh/,
	ChromeOS: /CrOS/, Linux: /Linux/ };

const nameOf = ({ agent }) => [BROWSERS, SYSTEMS]
	.map((known) => Object.keys(known).find((name) => known[name].test(agent ?? "")))
	.filter(Boolean).join(", ") || t("browser_unknown");

// A section of devices.js.
export const browserSection = (me) => ({
	name: "browsers",
	load: async () => (await maybe(list(me.path + "/web-logins"), []))
		.sort((a, b) => b.id.localeCompare(a.id, "en", { numeric: true })),
	columns: [[t("device"), (b) => b.id === thisLogin.id ? t("browser_this", { name: nameOf(b) }) : nameOf(b), "wide"],
		[t("since"), (b) => when(b.created)]],
	target: (b) => [me.path + "/web-logins/" + part(b.id)],
});
