// Reads the archives (XEP-0313), and keeps each conversation complete and in its archive's order.
//
// Converse sorts by time alone. A message from the archive has the server's time, and any other the
// browser's, until the archive has sent it again.

const PAGE = 250, MAX_PAGES = 4;

export const isRoom = (chat) => chat.get("type") === "chatroom";
// What Converse puts in the place of history that it has not fetched.
export const isGap = (message) => "fetchMissingMessages" in message;
// The attribute that has a message's id in the conversation's archive.
export const idKey = ({ session }, chat) =>
	"stanza_id " + (isRoom(chat) ? chat.get("jid") : session.get("bare_jid"));

export const entryOf = (result) => ({
	id: (result.closest("result") ?? result.querySelector("result")).getAttribute("id"),
	message: result.querySelector("forwarded > message"),
	time: result.querySelector("forwarded > delay").getAttribute("stamp") });

// Yields {id, message, time}, the newest first. Without chat, those of all people.
async function* pageBackwards(api, chat, start, before = "") {
	for (let n = 0; before !== undefined && n < MAX_PAGES; n++) {
		const page = await api.archive.query({ is_groupchat: chat && isRoom(chat),
			mam: { start, with: chat?.get("jid") }, rsm: { before, max: PAGE } });

		if (page.error)
			throw page.error;
		yield* page.messages.reverse().map(entryOf);
		before = page.complete ? undefined : page.rsm?.result.first;
	}
}

// The entries since a time.
export const readArchive = (api, start, chat) => Array.fromAsync(pageBackwards(api, chat, start));

export const replacedId = (message) => message.querySelector(":scope > replace")?.getAttribute("id");

// The entry of the message that an edit changes, or undefined. name is the id that the edit names, which may
// be that of an earlier edit.
export async function findOriginal(api, chat, editId, name, from) {
	const authorOf = (jid) => isRoom(chat) ? jid : jid?.split("/")[0];

	for await (const entry of pageBackwards(api, chat, undefined, editId)) {
		const { message } = entry;

		if (message.getAttribute("id") !== name ||
		    authorOf(message.getAttribute("from")) !== authorOf(from))
			continue;
		name = replacedId(message);
		if (!name)
			return entry;
	}
}

// The server's time up to which the conversation lacks nothing, or undefined.
export const completeUntil = (chat) => chat.get("gap_start") ??
	chat.messages.models.findLast((m) => m.get("is_archived"))?.get("time");

// Meerkat's ids are growing numbers. Other ids tell nothing about the order.
export function compareIds(a, b) {
	return /^\d+$/.test(a) && /^\d+$/.test(b) ? Number(BigInt(a) - BigInt(b)) : 0;
}

// A time that sorts a new message last, even if the browser's clock is behind the server's.
export function timeAtEnd(chat, time = new Date().toISOString()) {
	const last = chat.messages.last()?.get("time");

	return last === undefined || time > last ? time : new Date(Date.parse(last) + 1).toISOString();
}

// A page of the archive is about to give its messages the server's times. Its neighbours keep the browser's,
// so those that would end up on the wrong side of it get a time just before or after it.
function makeRoomFor(page, messages, key, isNewestOfMany) {
	const all = [...messages.models], [first, last] = [page[0], page.at(-1)];
	const ids = new Set(page.flatMap((attrs) => attrs.replace_id ? [] : [attrs[key], attrs.origin_id]));
	const isInPage = (m) => [m.get(key), m.get("origin_id")].some((id) => id && ids.has(id));
	const timeOf = (m) => Date.parse(m.get("time")), begin = Date.parse(first.time);
	const move = (m, time) => m[isGap(m) ? "set" : "save"]({ time: new Date(time).toISOString() });
	// The user's own messages have no id before the archive has sent them, so their place has to tell.
	const at = all.findIndex(isInPage), end = Math.max(at, 1 + all.findLastIndex((m) =>
		m.get(key) && compareIds(m.get(key), first[key]) < 0 ||
			(at < 0 && isNewestOfMany && !m.get(key) && !m.get("delivery"))));
	const floor = all.findLast((m) => m.get("is_archived") && !isInPage(m) && timeOf(m) <= begin);
	let limit = begin - 1;                 // the time of Converse's gap

	for (const m of all.slice(0, end).reverse().filter((m) => !m.get("is_archived"))) {
		limit = Math.max(Math.min(limit - 1, timeOf(m)), floor ? timeOf(floor) : 0);
		if (timeOf(m) > limit)
			move(m, limit);
	}
	for (const m of all)
		if (compareIds(m.get(key), last[key]) > 0 && timeOf(m) < Date.parse(last.time))
			move(m, last.time);
}

export function keepOrder(_converse, { Model, u }) {
	const { api, exports } = _converse, queryArchive = api.archive.query.bind(api.archive);
	const completed = new WeakSet();       // queries whose answers have left nothing out
	const earliest = (times) => times.filter(Boolean).sort()[0] ?? null;

	function sortByArchive(chat) {
		const { messages } = chat, key = idKey(_converse, chat);

		messages.comparator = (a, b) => Date.parse(a.get("time")) - Date.parse(b.get("time")) ||
			compareIds(a.get(key), b.get(key));
		messages.on("change:time", () => messages.sort());
		// Converse does not store its gaps, so a reload would leave a hole.
		messages.on("add change:start", (message) => {
			if (isGap(message) && message.get("start"))
				chat.save({ gap_start: earliest([chat.get("gap_start"), message.get("start")]) });
		});
	}

	// Converse removes a gap even if its query has failed, so only a complete answer ends the stored one.
	function endGap(chat, { mam, rsm }) {
		const others = chat.messages.filter((m) => isGap(m) && m.get("before") !== rsm.before);

		if (mam.start && mam.start === chat.get("gap_start"))
			chat.save({ gap_start: earliest(others.map((gap) => gap.get("start"))) });
	}

	api.archive.query = async (options) => {
		const page = await queryArchive(options);

		if (page.complete)
			completed.add(options);
		return page;
	};

	for (const { prototype } of [exports.ChatBox, exports.MUC]) {
		const { initMessages, createMessage } = prototype;

		prototype.initMessages = function () {
			initMessages.call(this);
			sortByArchive(this);
		};
		prototype.createMessage = async function (attrs, options) {
			await this.messages.fetched;
			// One that has overtaken its predecessor in Converse's parser keeps its place.
			const key = idKey(_converse, this);
			const isLate = compareIds(attrs[key], this.messages.last()?.get(key)) < 0;

			// Converse's random id would differ between tabs, which share their storage.
			if (!attrs.origin_id && attrs[key])
				attrs.id = attrs[key];
			if (!attrs.is_delayed && !isLate)
				attrs.time = timeAtEnd(this, attrs.time);
			return createMessage.call(this, attrs, options);
		};
		// Converse fetches what is newer than this. Its own choice, the last message, would skip all
		// that came while the connection was dead and before the user wrote.
		prototype.getMostRecentMessage = function () {
			return completeUntil(this) && new Model({ time: completeUntil(this) });
		};
	}

	api.listen.on("MAMResult", async ({ chatbox, messages, query }) => {
		const key = idKey(_converse, chatbox), page = messages.filter((attrs) => attrs[key]);
		const { mam, rsm } = query;

		await chatbox.messages.fetched;
		await chatbox.msg_chain;
		if (completed.has(query))
			endGap(chatbox, query);
		if (page.length > 0)
			makeRoomFor(page, chatbox.messages, key, rsm.before === "" &&
				!mam.end && messages.length >= rsm.max);
	});
	// After a reload that resumes the session, Converse trusts what it has stored of a room.
	api.listen.on("chatRoomInitialized", (room) => {
		if (room.isEntered() && room.features.get("mam_enabled"))
			u.mam.fetchArchivedMessages(room, { mam: { start: completeUntil(room) },
				rsm: { before: "" } }).catch(console.warn);
	});
	api.listen.on("getUpdatedMessageAttributes", (message, changes, attrs) => {
		const key = idKey(_converse, message.collection.chatbox);

		// A live copy that follows the archive's does not undo it.
		return { [key]: message.get(key) ?? attrs[key], ...changes,
			is_archived: attrs.is_archived || message.get("is_archived") };
	});
}
