// Deleting the user's history or that of her rooms ("#/history/ROOM"), and keeping it for a shorter time.

import { button, dialog, el, language, pagedTable, row, t, table, tell, when } from "./lib/parts.js";
import { ask, get, list, part } from "./lib/server.js";
import { deleteChatCopies } from "./lib/chat-copies.js";

const OFFERED_DAYS = [1, 7, 30, 90, 365];
const POLL_MS = 2000;

const days = (n) =>
	new Intl.NumberFormat(language, { style: "unit", unit: "day", unitDisplay: "long" }).format(n);
const period = (n) => n ? days(n) : t("for_ever");
const shorter = (a, b) => a && b ? Math.min(a, b) : a || b;

// archive: {user, room, path, stays, refresh}. peer is undefined for the whole of it.
const deletion = (archive, question, peer) => dialog({
	title: t("delete"), text: [question, t("chat_copies"), archive.stays].join(" "), kind: "danger",
	async action() {
		const { finished } = await ask("DELETE", archive.path, { with: peer });
		await deleteChatCopies(archive.user, { peer: archive.room || peer });
		tell(t(finished ? "history_deleted" : "history_deleting"));
		await archive.refresh();
	},
});

// own: the present setting. usual: what holds without one. Both may be 0.
function retention(archive, name, own, usual, peer) {
	const offered = new Set([...OFFERED_DAYS.filter((n) => !usual || n < usual), own].filter(Boolean));
	const options = [[0, t("retention_usual", { period: period(usual) })],
		...[...offered].sort((a, b) => a - b).map((n) => [n, days(n)])];

	dialog({
		title: t("retention_change"), text: t("retention_question", { name }), submit: t("save"),
		fields: [["days", t("retention"), { options, value: own }]],
		async action(values) {
			await ask("PUT", archive.path + "/retention",
				{ days: Number(values.days), with: peer });
			tell(t("done"));
			await archive.refresh();
		},
	});
}

// A conversation with a retention is listed even if it is empty, so that the user can change that.
function conversations(me, archive, settings, usual) {
	const own = (c) => settings.find((s) => s.with === c.with)?.days ?? 0;
	const change = (c) => retention(archive, c.with, own(c), usual, c.with);
	const remove = (c) => deletion(archive, t("conversation_question", { name: c.with }), c.with);
	const shown = new Set();
	const load = async (after) => {
		const { items = [], next } = await get(me.path + "/conversations", { after });
		items.forEach((c) => shown.add(c.with));
		const empty = next ? [] : settings.filter((s) => !shown.has(s.with));
		return { next, items: [...items, ...empty] };
	};

	return pagedTable(t("conversations"), [
		[t("conversation_with"), (c) => c.with, "wide"],
		[t("last_message"), (c) => c.last && when(c.last)],
		[t("retention"), (c) => period(shorter(own(c), usual))],
		["", (c) => [button(t("retention_change"), () => change(c), "small"),
			c.last && button(t("delete"), () => remove(c), "small danger")], "act"],
	], load, t("nothing_stored"));
}

async function rooms(me) {
	const owned = await list(me.path + "/owned-rooms");
	const link = ({ room }) => el("a", { href: "#/history/" + part(room) }, room);

	return owned.length > 0 && table(t("muc: rooms"), [[t("room"), link, "wide"]], owned);
}

export const history = {
	async draw({ me, rest: [room], every, refresh }) {
		const name = room || me.name, path = "/archives/" + part(name);
		const archive = { user: me.name, room, path, refresh,
			stays: t(room ? "room_stays" : "history_stays") };
		const isDeleting = async () => (await list(path + "/deletions")).length > 0;
		const [[whole, ...settings], isBusy] =
			await Promise.all([list(path + "/retention"), isDeleting()]);
		const usual = shorter(whole.days, whole.server_days);
		const change = () => retention(archive, name, whole.days, whole.server_days);
		const remove = () => deletion(archive, t("history_question", { name }));

		if (isBusy)
			every(POLL_MS, async () => {
				if (await isDeleting())
					return;
				tell(t("history_deleted"));
				await refresh();
			});
		return [room || t("page_history"),
			isBusy && el("ul", { class: "notices", id: "deleting" },
				el("li", { class: "warn" }, t("history_deleting"))),
			el("section", { class: "sheet", id: "whole" }, el("h2", {}, t("history_all")),
				el("p", {}, t("retention_now", { period: period(usual) })),
				el("p", {}, archive.stays),
				row(button(t("retention_change"), change),
					button(t("history_delete"), remove, "danger"))),
			room ? el("p", {}, el("a", { href: "#/history" }, t("history_back")))
				: [await conversations(me, archive, settings, usual), await rooms(me)]];
	},
};
