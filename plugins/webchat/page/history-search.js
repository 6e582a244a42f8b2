// Searches the user's archive and those of her rooms (XEP-0431), and shows a result in its conversation.

import { button, el, form, modal, t, when } from "./lib/parts.js";
import { entryOf, findOriginal, idKey, isGap, isRoom, replacedId } from "./archive.js";

const FULLTEXT = "urn:xmpp:fulltext:0", MAM = "urn:xmpp:mam:2";
const CONTENT = "converse-chat-content, converse-muc-chat-content";
const MAX_SHOWN = 50, MAX_CHARACTERS = 300, WINDOW = 100;      // Converse draws WINDOW messages at a time
const STEADY_FRAMES = 10, MAX_FRAMES = 100;

const nextFrame = () => new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn)));
const contentOf = (chat) => [...document.querySelectorAll(CONTENT)].find((e) => e.model === chat);
const drawnMessages = (content) => [...content.querySelectorAll("converse-chat-message")];

function isInView(content, message) {
	const box = drawnMessages(content).find((e) => e.model === message)?.getBoundingClientRect();
	const { top, bottom } = content.getBoundingClientRect();

	return box?.bottom > top && box.top < bottom;
}

async function scrollTo(content, message) {
	const top = Math.max(0, content.model.messages.models.indexOf(message) - WINDOW / 2);

	content.model.ui.set({ scrolled: true });
	Object.assign(content, { window_top: top, window_bottom: top + WINDOW });
	await content.updateComplete;
	await nextFrame();
	for (const e of drawnMessages(content))
		if (e.classList.toggle("found", e.model === message))
			e.scrollIntoView({ block: "center" });
}

// Converse draws its whole window again for each message of a page, without a pause for the browser.
async function drawOnceAfter(content, work) {
	if (content)
		content.scheduleUpdate = () => work.catch(() => {}).then(() => content.performUpdate());
	try {
		await work;
	} finally {
		delete content?.scheduleUpdate;
	}
}

function scrollToEnd(content) {
	const bottom = content.model.messages.length - 1;

	Object.assign(content, { window_top: Math.max(0, bottom - WINDOW), window_bottom: bottom });
	content.querySelector(".chat-content__messages").scrollTop = 0;        // it counts from the end
}

// Without the quote that a reply has for older apps.
function textOf(message) {
	const characters = [...message.querySelector(":scope > body")?.textContent ?? ""];
	const quote = message.querySelector(':scope > fallback[for="urn:xmpp:reply:0"] > body');

	return characters.filter((_, k) =>
		!quote || k < quote.getAttribute("start") || k >= quote.getAttribute("end")).join("");
}

// The newest matches in one archive: {entries: [{id, message, time}], isComplete}.
async function searchArchive({ api, session }, { stx, u }, archive, words) {
	const queryid = u.getUniqueId(), connection = api.connection.get(), entries = [];
	const handler = connection.addHandler((stanza) => {
		const result = stanza.querySelector(`:scope > result[queryid="${queryid}"]`);

		if (result && (stanza.getAttribute("from") ?? session.get("bare_jid")) === archive)
			entries.push(entryOf(result));
		return true;
	}, MAM, "message");

	try {
		const answer = await api.sendIQ(stx`<iq type="set" to="${archive}" xmlns="jabber:client">
			<query xmlns="${MAM}" queryid="${queryid}"><x xmlns="jabber:x:data" type="submit">
				<field var="FORM_TYPE" type="hidden"><value>${MAM}</value></field>
				<field var="{${FULLTEXT}}fulltext"><value>${words}</value></field></x>
			<set xmlns="http://jabber.org/protocol/rsm"><max>${MAX_SHOWN}</max><before/></set>
			</query></iq>`);

		return { entries, isComplete: answer.querySelector("fin[complete=true]") !== null };
	} catch (problem) {
		// The server refuses a search that has no word in it.
		if (problem?.querySelector?.("error > bad-request"))
			return { entries, isComplete: true };
		throw problem;
	} finally {
		connection.deleteHandler(handler);
	}
}

// Gives the button that opens the search. It stays hidden if the archive has no search.
export function historySearch(_converse, env) {
	const { api, state } = _converse, { Strophe, u } = env;
	const me = () => _converse.session.get("bare_jid");
	let isJumping = false;

	async function fetchAround(chat, { id, time }) {
		// A gap remains up to the newer history. Converse fills it on sight.
		chat.messages.filter((m) => isGap(m) && !m.get("start"))
			.forEach((m) => m.set({ start: time }));
		await u.mam.fetchArchivedMessages(chat, { rsm: { after: id } });
		await u.mam.fetchArchivedMessages(chat, { mam: { end: time }, rsm: { before: "" } });
	}

	// The result may be an edit, which leads to its message.
	async function goTo({ jid, id, time, message }) {
		const chat = state.chatboxes.get(jid)?.maybeShow(true) ?? await api.chats.open(jid, {}, true);
		const withId = (wanted) => chat.messages.find((m) => !m.get("change") &&
			(m.get(idKey(_converse, chat)) === wanted || m.get("aliases")?.includes(wanted)));
		const find = () => withId(id);

		async function fetchMessage() {
			const original = replacedId(message) && await findOriginal(api, chat, id,
				replacedId(message), message.getAttribute("from"));

			if (!original || !withId(original.id))
				await fetchAround(chat, original || { id, time });
			if (original)
				await u.mam.fetchArchivedMessages(chat, { mam: { start: time, end: time } });
			await chat.msg_chain;
		}

		await chat.messages.fetched;
		if (!find())
			await drawOnceAfter(contentOf(chat), fetchMessage());
		while (!contentOf(chat)?.querySelector("converse-chat-message")) {
			if (chat.get("hidden") || !find())
				return;
			await nextFrame();
		}
		isJumping = true;
		// Converse moves its window for each message that arrives, also for an older one.
		for (let n = 0, steady = 0; isJumping && n < MAX_FRAMES && steady < STEADY_FRAMES; n++) {
			if (!contentOf(chat))
				return;
			steady = isInView(contentOf(chat), find()) ? steady + 1 : 0;
			if (n === 0 || steady === 0)
				await scrollTo(contentOf(chat), find());
			await nextFrame();
		}
	}

	for (const event of ["wheel", "touchmove"])
		addEventListener(event, () => isJumping = false, { passive: true });
	// Converse would stay with the old messages.
	api.listen.on("sendMessage", ({ chatbox }) => {
		isJumping = false;
		if (chatbox.ui.get("scrolled") && contentOf(chatbox))
			scrollToEnd(contentOf(chatbox));
	});

	// A room of another server may ignore the words, unless it says that it can search.
	async function archives() {
		const rooms = state.chatboxes.filter((chat) =>
			isRoom(chat) && chat.features?.get("mam_enabled"))
			.map((room) => room.get("jid"));
		const canSearch = await Promise.all(rooms.map((jid) =>
			Strophe.getDomainFromJid(jid) === api.settings.get("muc_domain") ||
				api.disco.supports(FULLTEXT, jid)));

		return [me(), ...rooms.filter((_, k) => canSearch[k])];
	}

	function describe(archive, { id, message, time }) {
		const [from, to] = ["from", "to"].map((name) => message.getAttribute(name));
		const isOwn = Strophe.getBareJidFromJid(from) === me(), isInRoom = archive !== me();
		const jid = isInRoom ? archive : Strophe.getBareJidFromJid(isOwn ? to : from);
		const name = (state.chatboxes.get(jid) ?? state.roster.get(jid))?.getDisplayName() ?? jid;
		const sender = isInRoom ? Strophe.getResourceFromJid(from) : isOwn ? t("you") : name;
		const text = textOf(message);

		// An encrypted message's body only says that it is encrypted.
		if (!text || message.querySelector(":scope > encrypted") ||
		    (!isInRoom && (message.getAttribute("type") === "groupchat" || isRoomAddress(jid))))
			return [];
		return { jid, id, time, message, name, text: `${sender}: ${text}` };
	}
	const isRoomAddress = (jid) => state.chatboxes.get(jid) && isRoom(state.chatboxes.get(jid));

	async function search(words) {
		const all = await archives();
		const answers = await Promise.allSettled(all.map((a) =>
			searchArchive(_converse, env, a, words)));
		const found = answers.flatMap(({ value }, k) => value?.entries.flatMap((e) =>
			describe(all[k], e)) ?? [])
			.sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
		const status = answers.some(({ value }) => !value) ? "history_failed"
			: found.length > MAX_SHOWN || answers.some(({ value }) => !value.isComplete)
				? "history_many"
			: "history_found";

		return { found: found.slice(0, MAX_SHOWN), status };
	}

	function content(close) {
		const line = el("p", { role: "status" }), list = el("ul");
		const row = (result) => el("li", {}, el("button", { type: "button", click() {
			close();
			goTo(result).catch(console.warn);
		} }, el("bdi", { class: "name" }, result.name), el("time", {}, when(result.time)),
			el("bdi", { class: "text" }, result.text.slice(0, MAX_CHARACTERS))));

		return [form({ fields: [["words", t("history_help"), { type: "search" }]],
			submit: t("history_submit"),
			async action({ words }) {
				const { found, status } = await search(words);

				line.textContent = t(status, { n: found.length });
				list.replaceChildren(...found.map(row));
			} }, button(t("close"), close)), line, list];
	}

	const opener = button(t("history_search"),
		() => modal(t("history_search"), content).id = "history-search", "step");

	opener.hidden = true;
	api.listen.on("discoInitialized", () => void api.disco.supports(FULLTEXT, me())
		.then((isSupported) => opener.hidden = !isSupported, console.warn));
	return el("div", { id: "search-opener" }, opener);
}
