// The pages. draw gives a title and elements; it gets who has logged in, the rest of the address, every(ms, fn) for what
// changes by itself, and refresh().

import { button, bytes, choice, dialog, duration, el, field, language, number, t, table, tell, when }
	from "./lib/parts.js";
import { ask, get, list, maybe, part } from "./lib/server.js";

const asks = (title, text, fields, submit, kind) => new Promise((action) => {
	dialog({ title, text, fields, submit, kind, action });
	document.body.lastElementChild.addEventListener("close", () => action(null));
});

// A line through the values, oldest first.
export function chart(values) {
	const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
	const line = document.createElementNS("http://www.w3.org/2000/svg", "polyline");
	const top = Math.max(1, ...values);
	svg.setAttribute("viewBox", "0 0 60 20");
	svg.setAttribute("preserveAspectRatio", "none");
	svg.setAttribute("aria-hidden", "true");
	line.setAttribute("points", values.length < 2 ? "" : values.map((v, k) => `${60 - values.length + 1 + k},${19 - 18 * v / top}`).join(" "));
	svg.append(line);
	return svg;
}

// Lines of the log as people read them.
export function logLines(lines) {
	const kinds = { error: "bad", warn: "warn" };
	return lines.map(({ time, level, msg, more }) => el("li", {},
		el("time", { datetime: time, title: when(time) }, new Date(time).toLocaleTimeString(language)), " ",
		el("b", { class: kinds[level] }, kinds[level] ? level + ": " + msg : msg), " ",
		more.map(([name, value]) => `${name}=${value}`).join("  ")));
}

// {name: value} of the text of metrics; labels belong to the name.
export async function metrics() {
	const { text } = await get("/metrics");
	return Object.fromEntries(text.split("\n").filter((l) => l && l[0] !== "#").map((l) => {
		const at = l.lastIndexOf(" ");
		return [l.slice(0, at), Number(l.slice(at + 1))];
	}));
}

// A line of the log, in either of its formats: {time, level, msg, more: [[name, value], ...]}.
export function readLine(line) {
	const fields = line[0] === "{" ? Object.entries(JSON.parse(line))
		: Array.from(line.matchAll(/([\w.-]+)=("(?:[^"\\]|\\.)*"|\S*)/g), ([, name, value]) => [name,
			value[0] === '"' ? value.slice(1, -1).replace(/\\(["\\])/g, "$1") : value]);
	const own = Object.fromEntries(fields.slice(0, 3));
	return { time: own.time, level: own.level, msg: own.msg, more: fields.slice(3) };
}

const PAGE = 50;                               // rows
const link = (view, name) => el("a", { href: `#/${view}/${part(name)}` }, name);

// Does it, says so, and shows the page anew.
const act = (text, ctx, method, path, args) => async () => {
	await ask(method, path, args);
	tell(text);
	ctx.refresh();
};

const domains = async (me) => me.domain !== null ? [me.domain]
	: (await list("/domains", { limit: 1000 })).map((d) => d.domain);

// That of this page's address first.
const ownDomain = (all) => all.find((d) => ("." + location.hostname).endsWith("." + d)) ?? all[0];

// ---- health ------------------------------------------------------------------------------------------

let isInCluster = true, hasRegions = true;     // until the server says no

// What somebody should look after.
async function notices() {
	const [status, stats, backends, certificates, nodes, regions] = await Promise.all([get("/status"), get("/stats"),
		list("/storage"), list("/certificates"), isInCluster ? maybe(list("/cluster"), []) : [],
		hasRegions ? maybe(list("/regions"), []) : []]);
	const all = [], links = regions.filter((r) => r.state !== "here");
	isInCluster = nodes.length > 0;
	hasRegions = regions.length > 0;
	if (status.waits_for_restart)
		all.push(["warn", t("needs_restart", { settings: status.waits_for_restart })]);
	for (const b of backends.filter((b) => !b.healthy))
		all.push(["bad", t("storage_away", b)]);
	if (stats.journal_errors > 0)
		all.push(["bad", t("journal_errors", { n: number(stats.journal_errors) })]);
	for (const c of certificates.filter((c) => c.days_left < 15))
		all.push([c.days_left < 4 ? "bad" : "warn", t(c.days_left < 0 ? "certificate_over" : "certificate_ends",
			{ domain: c.domain, days: number(c.days_left) })]);
	for (const n of nodes.filter((n) => n.state && !["here", "alive", "left"].includes(n.state)))
		all.push(["bad", t("node_away", n)]);
	for (const region of new Set(links.filter((l) => l.state !== "up").map((l) => l.region)))
		all.push(["bad", t("region_away", { region })]);
	return [status, stats, all.length ? all : [["good", t("all_well")]], nodes, links];
}

const linkTable = (links) => table(t("regions"), [
	[t("region"), (l) => l.node ? `${l.node} → ${l.region}` : l.region],
	[t("state"), (l) => t(l.state === "up" ? "link_up" : "link_down", { time: duration(l.since_s) })],
	[t("round_trip"), (l) => l.state === "up" ? number(l.round_trip_ms) + " ms" : ""],
	[t("backlog"), (l) => `${number(l.backlog)} (${bytes(l.backlog_bytes)})`],
	[t("lag"), (l) => l.backlog > 0 ? duration(l.lag_ms / 1000) : ""],
	[t("reason"), (l) => l.error, "wide"]], links);

const sum = (all, begin) => Object.entries(all).reduce((n, [k, v]) => k.startsWith(begin) ? n + v : n, 0);

async function health({ every }) {
	const past = { sessions: [], messages: [], failures: [] };
	const list = el("ul", { class: "notices" }), figures = el("dl", { class: "figures" });
	const regions = el("div"), about = el("p", { class: "weak" });
	let last = null;

	const look = async () => {
		const [[status, stats, news, nodes, links], m] = await Promise.all([notices(), metrics()]);
		const now = { at: performance.now(), messages: sum(m, 'meerkat_stanzas_received_total{kind="message"'),
			failures: sum(m, "meerkat_login_failures_total"), busy: m.meerkat_turn_seconds_sum,
			turns: m.meerkat_turn_seconds_count };
		const rate = (key, s) => last ? s * 1000 * (now[key] - last[key]) / (now.at - last.at) : 0;
		const keep = (key, value) => {
			past[key] = [...past[key], value].slice(-60);
			return chart(past[key]);
		};
		const figure = (name, value, more) => el("div", {}, el("dt", {}, name), el("dd", {}, value), more);
		const messages = rate("messages", 1), failures = rate("failures", 60);
		const delay = last && now.turns > last.turns ? 1000 * (now.busy - last.busy) / (now.turns - last.turns) : 0;

		list.replaceChildren(...news.map(([kind, text]) => el("li", { class: kind }, text)));
		figures.replaceChildren(
			figure(t("sessions"), number(stats.sessions), keep("sessions", stats.sessions)),
			figure(t("messages_s"), number(Math.round(messages)), keep("messages", messages)),
			figure(t("failures_min"), number(Math.round(failures)), keep("failures", failures)),
			figure(t("delay"), number(Number(delay.toPrecision(2))) + " ms"),
			figure(t("memory"), bytes(stats.memory_bytes)),
			...nodes.length > 0 ? [figure(t("nodes"), number(nodes.length))] : []);
		regions.replaceChildren(...links.length > 0 ? [linkTable(links)] : []);
		about.textContent = t("about", { version: status.version, time: duration(status.uptime_s) });
		last = now;
	};
	await look();
	every(5000, look);
	return [t("page_health"), list, figures, regions, about];
}

// ---- people --------------------------------------------------------------------------------------------

async function people(ctx) {
	const { me, rest } = ctx;
	if (rest[0])
		return person(ctx, rest[0]);
	const all = await domains(me);
	const accounts = el("div"), sessions = el("div");
	let domain = ownDomain(all);

	const showAccounts = async (after) => {
		const page = await get(`/domains/${part(domain)}/accounts`, { after, limit: PAGE });
		accounts.replaceChildren(table(t("accounts"), [[t("address"), (a) => link("people", a.jid), "wide"]],
			page.items, t("no_accounts")), page.next ? el("p", {}, button(t("more"), () => showAccounts(page.next))) : "");
	};
	const showSessions = async (after) => {
		const page = await get("/sessions", { domain, after, limit: PAGE });
		sessions.replaceChildren(table(t("online"), [
			[t("address"), (s) => link("people", s.jid.split("/")[0]), "wide"],
			[t("client"), (s) => s.jid.split("/").slice(1).join("/"), "wide"],
			[t("from"), (s) => s.address], [t("since"), (s) => when(s.since)]], page.items, t("nobody_online")),
		page.more ? el("p", {}, button(t("more"), () => showSessions(page.next))) : "");
	};
	const show = (wanted) => {
		domain = wanted;
		return Promise.all([showAccounts(), showSessions()]);
	};
	const add = async () => {
		const v = await asks(t("add_account"), null, [["name", t("address"), { placeholder: "alice@" + domain }],
			["password", t("password"), { type: "password", autocomplete: "new-password" }]], t("add"));
		if (!v)
			return;
		const jid = v.name.includes("@") ? v.name : v.name + "@" + domain;
		await ask("POST", "/accounts", { jid, password: v.password });
		location.hash = "#/people/" + part(jid);
	};
	const find = el("form", { class: "row", role: "search", submit: (event) => {
		event.preventDefault();
		const jid = find.elements.jid.value.trim();
		location.hash = "#/people/" + part(jid.includes("@") ? jid : jid + "@" + domain);
	} }, field(t("find_person"), { name: "jid", type: "search", required: true, placeholder: "alice@" + domain }),
	el("button", { class: "main" }, t("look")));

	await show(domain);
	ctx.every(10000, showSessions);
	return [t("page_people"), find, el("div", { class: "row" },
		all.length > 1 && choice(t("domain"), all.map((d) => [d, d]), domain, show),
		button(t("add_account"), add)), sessions, el("h2"), accounts];
}

// Whether somebody can log in, and if not, why: [kind, sentence].
function verdict(jid, { account, domain, suspension, certificate, sessions, lines }) {
	const failure = lines.filter((l) => /authentication failed/.test(l.msg)).pop();
	// It has logged in since, or what was wrong has been mended.
	const success = lines.filter((l) => /client connected/.test(l.msg) || l.more.some(([name, value]) =>
		name === "command" && /^account (password|resume)$/.test(value))).pop();
	if (domain === null)
		return ["bad", t("no_domain", { domain: jid.split("@")[1] })];
	if (domain.enabled === false)
		return ["bad", t("domain_disabled", domain)];
	if (account === null)
		return ["bad", t("no_account")];
	if (suspension)
		return ["bad", t("is_suspended", { reason: suspension.reason || "–" })];
	if (certificate?.days_left < 0)
		return ["bad", t("certificate_over", certificate)];
	if (failure && !(success && success.time >= failure.time))
		return ["warn", t("last_failed", { time: when(failure.time),
			reason: (failure.more.find(([name]) => name === "reason") || [])[1] || failure.msg })];
	return sessions.length > 0 ? ["good", t("is_online", { n: number(sessions.length) })] : ["good", t("can_login") + " " + t("look_elsewhere")];
}

// The first page of the log. Further pages have older lines.
const newestLines = async (args) => (await get("/log", args))?.items || [];

async function person(ctx, jid) {
	const domain = jid.slice(jid.indexOf("@") + 1), at = "/accounts/" + part(jid);
	const lines = async () => (await maybe(newestLines({ about: jid, limit: 200 }), [])).map((l) => readLine(l.line));
	const [account, itsDomain, suspensions, certificates, sessions, waiting, past] = await Promise.all([maybe(get(at)),
		maybe(get("/domains/" + part(domain))), maybe(list("/suspensions", { domain }), []),
		maybe(list("/certificates"), []),
		maybe(list("/sessions/details", { jid }), []), maybe(get(at + "/offline")), lines()]);
	const suspension = suspensions.find((s) => s.jid === jid);
	const certificate = certificates.find((c) => c.domain === domain);
	const said = el("ul", { class: "notices" }), log = el("ul", { class: "log" });
	const showLog = (lines) => {
		const [kind, text] = verdict(jid, { account, domain: itsDomain, suspension, certificate, sessions, lines });
		if (said.textContent !== text)         // so that it is read aloud only when it is new
			said.replaceChildren(el("li", { class: kind, role: "status" }, text));
		log.replaceChildren(...lines.length > 0 ? logLines(lines) : [el("li", { class: "weak" }, t("none"))]);
	};
	const doThis = (said, method, path, args) => act(said, ctx, method, path, args);
	let follows = false;

	const suspend = async () => {
		const v = await asks(t("suspend"), t("suspend_help"), [["reason", t("reason"), { required: false }]], t("suspend"),
			"danger");
		if (v)
			await doThis(t("done"), "PUT", at + "/suspension", v)();
	};
	const setPassword = async () => {
		const v = await asks(t("set_password"), jid, [["password", t("password"), { type: "password",
			autocomplete: "new-password" }]], t("set_password"));
		if (v)
			await doThis(t("done"), "PUT", at + "/password", v)();
	};
	const add = async () => {
		const v = await asks(t("add_account"), jid, [["password", t("password"), { type: "password",
			autocomplete: "new-password" }]], t("add"));
		if (v)
			await doThis(t("done"), "POST", "/accounts", { jid, ...v })();
	};
	const remove = async () => {
		if (await asks(t("remove_account"), t("remove_help", { name: jid }), [["name", t("type_again"),
			{ pattern: jid.replace(/[^\w@-]/g, "\\$&") }]], t("remove"), "danger")) {
			await ask("DELETE", at);
			location.hash = "#/people";
		}
	};
	const follow = async () => {
		await ask("POST", "/trace", follows ? { off: true } : { jid });
		follows = !follows;
		trace.textContent = t(follows ? "trace_off" : "trace_on");
	};
	const trace = button(t("trace_on"), follow);

	showLog(past);
	if (ctx.me.domain === null)
		ctx.every(2000, async () => showLog(await lines()));
	return [jid, said,
		!account && itsDomain?.enabled && el("div", { class: "row" }, button(t("add_account"), add)),
		itsDomain?.enabled === false && ctx.me.domain === null && !itsDomain.static && el("div", { class: "row" },
			button(t("enable"), doThis(t("done"), "POST", `/domains/${part(domain)}/enable`), "main")),
		account && el("div", { class: "row" },
			suspension ? button(t("resume"), doThis(t("done"), "DELETE", at + "/suspension"), "main")
				: button(t("suspend"), suspend),
			button(t("set_password"), setPassword),
			button(t("remove_account"), remove, "danger")),
		table(t("sessions"), [[t("client"), (s) => (s.jid || "").split("/").slice(1).join("/"), "wide"],
			[t("details"), (s) => Object.entries(s).filter(([name, value]) => name !== "jid" && value !== null)
				.map(([name, value]) => `${name}: ${value}`).join(", "), "wide"],
			["", (s) => button(t("end"), doThis(t("done"), "DELETE", "/sessions", { jid: s.jid }), "small"), "act"]],
		sessions, t("not_online")),
		waiting && el("p", {}, t("waiting", { n: number(waiting.messages) })),
		ctx.me.domain === null && [el("h2", {}, t("log_about")), el("div", { class: "row" }, trace),
			el("div", { class: "scroll" }, log)]];
}

// ---- rooms -----------------------------------------------------------------------------------------------

async function rooms(ctx) {
	if (ctx.rest[0])
		return room(ctx, ctx.rest[0]);
	const all = await domains(ctx.me), place = el("div");
	const show = async (domain, after) => {
		const page = await maybe(get(`/domains/${part(domain)}/rooms`, { after, limit: PAGE }), { items: [] });
		place.replaceChildren(table(null, [[t("room"), (r) => link("rooms", r.room), "wide"],
			[t("room_name"), (r) => r.name, "wide"],
			[t("kind"), (r) => t(r.persistent ? "persistent" : "temporary") + (r.public ? "" : ", " + t("hidden"))]],
		page.items, t("no_rooms")), page.next ? el("p", {}, button(t("more"), () => show(domain, page.next))) : "");
	};
	await show(ownDomain(all));
	return [t("page_rooms"), all.length > 1 && el("div", { class: "row" },
		choice(t("domain"), all.map((d) => [d, d]), ownDomain(all), (d) => show(d))), place];
}

async function room(ctx, name) {
	const at = "/rooms/" + part(name);
	const [config, occupants, affiliations] = await Promise.all([list(at + "/config"), list(at + "/occupants"),
		list(at + "/affiliations")]);
	const destroy = async () => {
		const v = await asks(t("destroy_room"), t("remove_help", { name }), [["reason", t("reason"),
			{ required: false }]], t("destroy_room"), "danger");
		if (v) {
			await ask("DELETE", at, v);
			location.hash = "#/rooms";
		}
	};
	return [name, el("div", { class: "row" }, button(t("destroy_room"), destroy, "danger")),
		table(t("occupants"), [[t("nickname"), (o) => o.nick, "wide"],
			[t("address"), (o) => o.jid && link("people", o.jid.split("/")[0]), "wide"], [t("role"), (o) => o.role],
			["", (o) => button(t("kick"), act(t("done"), ctx, "DELETE", at + "/occupants", { nick: o.nick }), "small"),
				"act"]], occupants, t("nobody_there")),
		el("h2"), table(t("affiliations"), [[t("address"), (a) => link("people", a.jid), "wide"],
			[t("affiliation"), (a) => a.affiliation]], affiliations, t("none")),
		el("h2"), table(t("page_settings"), [[t("setting"), (f) => f.label || f.field, "wide"],
			[t("value"), (f) => f.value, "wide"]], config, t("none"))];
}

// ---- domains ---------------------------------------------------------------------------------------------

async function domainsPage(ctx) {
	const all = await list("/domains", { limit: 1000 });
	const types = [...new Set(all.map((d) => d.type))];
	const add = async () => {
		const v = await asks(t("add_domain"), null, [["domain", t("domain"), { placeholder: "example.org" }],
			["type", t("host_type"), { value: types[0] ?? "" }]], t("add"));
		if (v)
			await act(t("done"), ctx, "POST", "/domains", v)();
	};
	const remove = async (domain) => {
		if (await asks(t("remove_domain"), t("remove_domain_help", { domain }), [["name", t("type_again"),
			{ pattern: domain.replace(/[^\w-]/g, "\\$&") }]], t("remove"), "danger"))
			await act(t("done"), ctx, "DELETE", "/domains/" + part(domain))();
	};
	const change = (d) => button(t(d.enabled ? "disable" : "enable"),
		act(t("done"), ctx, "POST", `/domains/${part(d.domain)}/${d.enabled ? "disable" : "enable"}`), "small");
	return [t("page_domains"), el("div", { class: "row" }, button(t("add_domain"), add, "main")),
		table(null, [[t("domain"), (d) => d.domain, "wide"], [t("host_type"), (d) => d.type],
			[t("state"), (d) => el("span", { class: d.enabled ? "good" : "bad" }, t(d.enabled ? "enabled" : "disabled"))],
			["", (d) => d.static ? el("span", { class: "weak" }, t("in_configuration"))
				: el("span", {}, change(d), " ", button(t("remove"), () => remove(d.domain), "small danger")), "act"]],
		all, t("none"))];
}

// ---- settings --------------------------------------------------------------------------------------------

async function settings(ctx) {
	const [status, changes, plugins] = await Promise.all([get("/status"), ask("POST", "/reload", { "dry-run": true }),
		list("/plugins")]);
	const rows = changes?.items ?? [], place = el("div");
	const explainPlugin = async (name) => {
		place.replaceChildren(table(name, [[t("setting"), (s) => s.setting], [t("default"), (s) => s.default],
			[t("meaning"), (s) => s.doc, "wide"]], await list(`/plugins/${part(name)}/settings`), t("none")));
		place.scrollIntoView({ block: "nearest" });
	};
	return [t("page_settings"), el("p", {}, t("file", { name: status.config })),
		table(t("reload_would"), [[t("setting"), (r) => r.setting, "wide"], [t("now"), (r) => r.from, "wide"],
			[t("then"), (r) => r.to, "wide"], [t("needs"), (r) => r.needs]], rows, t("no_changes")),
		el("p", {}, button(t("reload"), act(t("done"), ctx, "POST", "/reload"), rows.length ? "main" : "")),
		el("h2"), table(t("plugins"), [[t("plugin"), (p) => p.plugin], [t("host_type"), (p) => p.type],
			[t("state"), (p) => p.state], [t("what"), (p) => p.summary, "wide"],
			["", (p) => button(t("page_settings"), () => explainPlugin(p.plugin), "small"), "act"]], plugins, t("none")),
		el("h2"), place];
}

// ---- log ---------------------------------------------------------------------------------------------------

async function log(ctx) {
	const place = el("ul", { class: "log" }), KEEP = 500;
	let since = 0, about = "", pauses = false;

	const look = async () => {
		if (pauses)
			return;
		const news = await newestLines({ about, since, limit: KEEP });
		if (news.length === 0)
			return;
		since = news[news.length - 1].number;
		place.prepend(...logLines(news.map((l) => readLine(l.line)).reverse()));
		while (place.childElementCount > KEEP)
			place.lastElementChild.remove();
	};
	const search = el("form", { class: "row", role: "search", submit: async (event) => {
		event.preventDefault();
		about = search.elements.about.value.trim();
		since = 0;
		place.replaceChildren();
		await look();
	} }, field(t("log_filter"), { name: "about", type: "search" }), el("button", {}, t("look")),
	button(t("pause"), () => {
		pauses = !pauses;
		search.lastElementChild.textContent = t(pauses ? "go_on" : "pause");
	}));
	const { level } = await get("/log/level");
	const levels = ["error", "warn", "notice", "info", "debug"].map((l) => [l, l]);
	await look();
	ctx.every(1500, look);
	return [t("page_log"), search, el("div", { class: "row" }, choice(t("level"), levels, level,
		(l) => ask("PUT", "/log/level", { level: l }))), el("div", { class: "scroll" }, place)];
}

export const views = {
	health: { draw: health },
	people: { draw: people, forDomains: true },
	rooms: { draw: rooms, forDomains: true },
	domains: { draw: domainsPage },
	settings: { draw: settings },
	log: { draw: log },
};
