// The accounts of a domain, and who is logged in.

import { el, newPassword, number, pagedTable, row, t, when } from "../lib/parts.js";
import { ask, get, list, maybe, part } from "../lib/server.js";
import { PAGE, addressField, dialogButton, forDomain, fullAddress, go, link, mark, search } from "../common.js";
import { drawAccount, resourceOf } from "./account.js";

export const forDomains = true;

const QUERY_MAX = 4000;                        // characters

// Rows of `last logins`. Each node of a cluster gives one for each name.
async function lastLogins(path, names) {
	if (names.length > 1 && part(names.join(" ")).length > QUERY_MAX)
		return [...await lastLogins(path, names.slice(0, names.length / 2)),
			...await lastLogins(path, names.slice(names.length / 2))];
	return names.length === 0 ? [] : maybe(list(path + "/last/logins", { names: names.join(" ") }), []);
}

async function loadAccounts(me, path, args) {
	const page = await get(path + "/accounts/search", { ...args, names: true, limit: PAGE });
	const logins = me.plugins.has("last") ? await lastLogins(path, page.items.map((a) => a.jid.split("@")[0])) : [];
	logins.sort((a, b) => b.online - a.online || (b.time ?? "").localeCompare(a.time ?? ""));
	return { ...page, items: page.items.map((a) => ({ ...a, login: logins.find((l) => l.user === a.jid) })) };
}

const stateOf = (a) => [a.suspended ? mark("bad", t("suspended")) : a.login?.online ? mark("good", t("state_online"))
	: t(a.login ? "state_offline" : "active"), a.administrator && ", " + t("administrator")];

// A whole address gets a link even without an account, because its page tells why it can't log in.
const accounts = async (me, path, { search: text, suspended }) => el("div", {},
	/.@./.test(text) && el("p", {}, link("people", text, t("diagnose", { name: text }))),
	await pagedTable(t("accounts"), [[t("address"), (a) => link("people", a.jid), "wide"],
		[t("name"), (a) => a.name, "wide"], [t("state"), stateOf],
		[t("last_login"), ({ login }) => login?.time ? when(login.time) : mark("weak", t("unknown"))]],
	(after) => loadAccounts(me, path, { text: text.split("@")[0], suspended: suspended && true, after }),
	t(text ? "no_match" : suspended ? "no_suspended" : "no_accounts")));

// Some credential sources can't count.
const total = (path) => get(path + "/accounts/count").then(
	({ count }) => el("p", {}, t("account_total", { n: number(count) })), () => null);

const sessions = (domain) => pagedTable(t("online"), [
	[t("address"), (s) => link("people", s.jid.split("/")[0]), "wide"], [t("client"), (s) => resourceOf(s.jid), "wide"],
	[t("from"), (s) => s.address], [t("since"), (s) => when(s.since)]],
(after) => get("/sessions", { domain, after, limit: PAGE }), t("nobody_online"));

const addButton = (domain) => dialogButton(t("add_account"), { submit: t("add"),
	fields: [addressField("name", t("address"), { placeholder: "alice@" + domain }), newPassword()],
	action: async ({ name, password }) => {
		await ask("POST", "/accounts", { jid: fullAddress(name, domain), password });
		go("people", fullAddress(name, domain));
	} }, "main");

export const draw = (ctx) => ctx.rest[0] ? drawAccount(ctx, ctx.rest[0])
	: forDomain(ctx, t("page_people"), (domain, path) => Promise.all([row(addButton(domain)), total(path),
		search(ctx, t("part_of_name"), (values) => accounts(ctx.me, path, values), ["suspended", t("only_suspended")]),
		sessions(domain)]));
