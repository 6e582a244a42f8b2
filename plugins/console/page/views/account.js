// One account: why it can't log in, its sessions, what it stores, and what the log says of it.

import { button, bytes, confirmation, duration, el, facts, newPassword, number, row, t, table, when }
	from "../lib/parts.js";
import { ask, get, list, maybe, part } from "../lib/server.js";
import { change, changeRights, dialogButton, go, isSelf, mark, note, optional } from "../common.js";
import { logLines, newestLines, readLine } from "../log-lines.js";
import { createResetLink } from "./invitations.js";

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

export const resourceOf = (jid) => jid.slice(jid.indexOf("/") + 1);

const sessionCard = (ctx, s) => el("section", { class: "sheet" }, facts([
	[t("client"), el("b", {}, resourceOf(s.jid))],
	[t("state"), t(!s.connected ? "session_waits" : s.available ? "session_available" : "session_silent")],
	[t("since"), when(s.since)],
	[t("from"), s.connected && t("address_port", s)],
	[t("encryption"), s.connected && (s.encrypted ? s.tls || t("yes") : mark("bad", t("no")))],
	[t("idle"), s.connected && duration(s.idle_s)],
	[t("priority"), s.available && s.priority],
	[t("acknowledgements"), t(s.acknowledgements ? "yes" : "no")]]),
button(t("end"), () => change(ctx, "DELETE", "/sessions", { jid: s.jid }), "small"));

function usageTable(usage) {
	const share = (used, limit, format) => used !== null &&
		(limit === null ? format(used) : t("share", { used: format(used), limit: format(limit) }));
	return table(null, [[t("kind"), (u) => t(`${u.plugin}: ${u.quota}`)], [t("count"), (u) => share(u.count, u.max_count, number)],
		[t("size"), (u) => share(u.bytes, u.max_bytes, bytes)]], usage.filter((u) => u.count > 0 || u.bytes > 0));
}

const actions = (ctx, jid, at, isSuspended) => row(
	isSuspended ? button(t("resume"), () => change(ctx, "DELETE", at + "/suspension"), "main")
		: !isSelf(ctx, jid) && dialogButton(t("suspend"), { text: t("suspend_help"), kind: "danger",
			fields: [["reason", t("suspend_reason"), optional]], action: (v) => change(ctx, "PUT", at + "/suspension", v) }),
	dialogButton(t("set_password"), { text: jid, fields: [newPassword()],
		action: (v) => changeRights(ctx, "PUT", at + "/password", v) }),
	dialogButton(t("end_logins"), { text: t("end_logins_help"), kind: "danger",
		action: () => change(ctx, "POST", at + "/logout") }),
	ctx.me.plugins.has("invite") && button(t("reset_link"), () => createResetLink(jid)),
	!isSelf(ctx, jid) && dialogButton(t("remove_account"), { text: t("remove_help", { name: jid }),
		fields: [confirmation(jid)], kind: "danger", action: async () => {
			await ask("DELETE", at);
			go("people");
		} }, "danger"));

// The server does not tell whom it traces, so both buttons are always there.
const traceButtons = (ctx, jid) => row([["trace_on", { jid }], ["trace_off", { off: true }]].map(([name, args]) =>
	button(t(name), () => change(ctx, "POST", "/trace", args))));

export async function drawAccount(ctx, typed) {
	const at = "/accounts/" + part(typed), account = await maybe(get(at)), jid = account?.jid ?? typed;
	const host = jid.slice(jid.indexOf("@") + 1), isServerAdmin = ctx.me.domain === null;
	const [domain, suspensions, certificates, sessions, waiting, usage] = await Promise.all([
		maybe(get("/domains/" + part(host))), maybe(list("/suspensions", { domain: host }), []),
		maybe(list("/certificates"), []), maybe(list("/sessions/details", { jid }), []),
		account && maybe(get(at + "/offline")), account && maybe(list(at + "/usage"))]);
	const suspension = suspensions.find((s) => s.jid === jid), certificate = certificates.find((c) => c.domain === host);
	const summary = el("ul", { class: "notices", "aria-live": "polite" }), log = el("ul", { class: "log" });
	const update = async () => {
		const lines = isServerAdmin ? (await newestLines({ about: jid, limit: 200 })).map((l) => readLine(l.line)) : [];
		const [kind, text] = verdict(jid, { account, domain, suspension, certificate, sessions, lines });
		if (summary.textContent !== text)      // so that it is read aloud only when it is new
			summary.replaceChildren(el("li", { class: kind }, text));
		log.replaceChildren(...lines.length > 0 ? logLines(lines) : [el("li", { class: "weak" }, t("none"))]);
	};

	await update();
	ctx.every(2000, update);
	return [jid, summary,
		!account && domain?.enabled && row(dialogButton(t("add_account"), { text: jid, fields: [newPassword()],
			submit: t("add"), action: (v) => change(ctx, "POST", "/accounts", { jid, ...v }) })),
		domain?.enabled === false && isServerAdmin && !domain.static &&
			row(button(t("enable"), () => change(ctx, "POST", `/domains/${part(host)}/enable`), "main")),
		account && actions(ctx, jid, at, Boolean(suspension)), isSelf(ctx, jid) && note(t("own_account")),
		el("h2", {}, t("sessions")), sessions.length > 0 ? sessions.map((s) => sessionCard(ctx, s)) : note(t("not_online")),
		usage && [el("h2", {}, t("stored")), usageTable(usage)],
		waiting && el("p", {}, t("waiting", { n: number(waiting.messages) })),
		isServerAdmin && [el("h2", {}, t("log_about")), traceButtons(ctx, jid), el("div", { class: "scroll" }, log)]];
}
