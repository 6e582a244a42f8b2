// The console: who may log in, and which views he gets.
//
// A view exports draw(), as lib/frame.js describes it. It may also export `forDomains`, if administrators of a domain
// can use it, and `plugin`, the name of the plugin whose commands it needs.

import { hostTypes } from "./common.js";
import { start } from "./lib/frame.js";
import { el, t } from "./lib/parts.js";
import { Problem, get, list, maybe, part } from "./lib/server.js";

const MENU = {
	overview: ["health", "log"],
	accounts: ["people", "invitations", "import", "groups", "administrators"],
	chat: ["rooms", "announcements", "uploads", "webhooks"],
	protection: ["reports", "bans", "servers"],
	server: ["domains", "certificates", "backups", "nodes", "settings"],
};
let views;                                     // loaded after the login, so that its form comes quickly

const runningPlugins = async () => new Set((await list("/commands")).map((command) => command.plugin));

// domain is null for an administrator of the whole server.
async function identify(name) {
	const domain = await maybe(get("/status")) ? null : name.slice(name.indexOf("@") + 1);
	if (domain !== null && !await maybe(get("/domains/" + part(domain))))
		throw new Problem(403, "not-allowed", t("no_administrator"));
	views = await Promise.all(Object.entries(MENU).flatMap(([group, names]) =>
		names.map(async (view) => [view, { group, ...await import(`./views/${view}.js`) }])));
	return { name, domain, plugins: await runningPlugins() };
}

async function drawOrExplain(name, { plugin, draw }, ctx) {
	if (plugin && !ctx.me.plugins.has(plugin))
		ctx.me.plugins = await runningPlugins();
	if (!plugin || ctx.me.plugins.has(plugin))
		return draw(ctx);
	const [type = "people"] = await maybe(hostTypes(), []);
	return [t("page_" + name), el("p", {}, t("plugin_off", { plugin })),
		el("pre", { class: "sheet" }, `host_types:\n  ${type}:\n    plugins:\n      ${plugin}:`),
		el("p", { class: "weak" }, t("plugin_manual", { plugin }))];
}

const isOff = (me, view) => Boolean(view.plugin) && !me.plugins.has(view.plugin);

// An administrator of a domain can't enable a plugin, so he does not see its view.
const isOffered = (me, view) => me.domain === null || (view.forDomains && !isOff(me, view));

start({ languages: ["en", "de"], identify,
	views: (me) => Object.fromEntries(views.filter(([, view]) => isOffered(me, view))
		.sort(([, a], [, b]) => isOff(me, a) - isOff(me, b))
		.map(([name, view]) => [name, { group: isOff(me, view) ? "off" : view.group,
			draw: (ctx) => drawOrExplain(name, view, ctx) }])) });
