// Lists chats and rooms together above the contacts, the newest first.

import { el, language, t } from "./lib/parts.js";
import { storage } from "./lib/storage.js";
import { compareIds, idKey, isRoom } from "./archive.js";
import { isNarrow } from "./back.js";
import { describeChange } from "./own-changes.js";
import { MAX_COUNT, isVisible, messagesOf, unreadOf } from "./unread.js";

const SHOWN_KEY = "meerkat-shown";

function preview(chat, message) {
	const text = message.get("change") ? describeChange(message)
		: message.get("is_encrypted") && !message.get("plaintext") ? t("encrypted")
		: message.getMessageText();
	const isFile = text === message.get("oob_url") || text.startsWith("aesgcm://");
	const label = message.get("delivery") ? t(message.get("delivery"))
		: isRoom(chat) && message.getDisplayName();

	return (label ? label + ": " : "") +
		(message.get("is_spoiler") ? "…" : isFile ? t("attachment") : text.slice(0, 200));
}

// Converse takes half of an emoji for a letter.
function initials(name) {
	const letters = (name ?? "").split(" ").flatMap((word) => word.match(/[\p{L}\p{N}]/u) ?? []);

	return (letters.length > 1 ? letters[0] + letters.at(-1) : letters[0] ?? [...name ?? ""][0] ?? "")
		.toUpperCase();
}

// Converse stores which conversation is shown for all tabs together. So a start may find that of another
// tab, or several.
function keepConversation(chatboxes) {
	const own = storage("sessionStorage");
	const open = () => chatboxes.filter((chat) => chat.id !== "controlbox" && !chat.get("closed"));
	const shown = () => open().find((chat) => !chat.get("hidden"));
	const remember = () => own?.setItem(SHOWN_KEY, shown()?.id ?? "");
	const chosen = open().find((chat) => chat.id === own?.getItem(SHOWN_KEY)) ?? shown();

	open().forEach((chat) => chat.set({ hidden: chat !== chosen }));
	remember();
	chatboxes.on("add change:hidden", remember);
}

// above and below: elements around the list.
export function showRecent(_converse, { dayjs, html, render }, above, below) {
	const { api, state, exports, labels } = _converse;
	const list = el("ul");
	const section = el("section", { id: "recent" }, el("h2", {}, t("chats")), above, list, below);
	let timer;

	// Today's times are written as in the conversation.
	const shortTime = (time) => dayjs().isSame(time, "day")
		? dayjs(time).format(api.settings.get("time_format"))
		: new Date(time).toLocaleString(language, { day: "numeric", month: "short" });
	const countOf = (chat) => unreadOf(chat) > MAX_COUNT ? MAX_COUNT + "+" : unreadOf(chat);
	const row = ({ chat, last, unsent }) => html`<button type="button" data-jid=${chat.get("jid")}
			aria-current=${!chat.get("hidden")} @click=${() => chat.maybeShow(true)}>
		<converse-avatar aria-hidden="true" class="avatar" .model=${chat.contact ?? chat}
			height="40" width="40" name=${chat.getDisplayName()}
			nonce=${(chat.contact ?? chat).vcard?.get("vcard_updated")}>
		</converse-avatar>
		<bdi class="name">${chat.getDisplayName()}</bdi>
		<time>${last && shortTime(last.get("time"))}</time>
		<bdi class="preview ${unsent ? "unsent" : ""}">${
			(unsent ?? last) && preview(chat, unsent ?? last)}</bdi>
		${unreadOf(chat) ? html`<span class="count" role="img"
			aria-label=${t("unread", { n: countOf(chat) })}>${countOf(chat)}</span>` : ""}
	</button>`;

	// Each chat keeps its own elements, so the focus stays with it when the order changes.
	const places = new WeakMap();
	function draw() {
		const timeOf = ({ last }) => last?.get("time") ?? "", focused = document.activeElement;
		const idOf = ({ chat, last }) => last?.get(idKey(_converse, chat));
		const items = state.chatboxes
			.filter((chat) => (isRoom(chat) || chat.get("type") === "chatbox") && chat.messages &&
				!chat.get("closed"))
			.map((chat) => ({ chat, last: messagesOf(chat).findLast(isVisible),
				unsent: chat.messages.models.findLast((m) =>
					m.get("delivery") === "unsent") }))
			.sort((a, b) => timeOf(b).localeCompare(timeOf(a)) || compareIds(idOf(b), idOf(a)))
			.map((entry) => {
				places.set(entry.chat, places.get(entry.chat) ?? el("li"));
				render(row(entry), places.get(entry.chat));
				return places.get(entry.chat);
			});

		timer = null;
		if (items.length !== list.children.length ||
			items.some((item, k) => item !== list.children[k])) {
			list.replaceChildren(...items);
			if (list.contains(focused))
				focused.focus();
		}
	}
	const drawSoon = () => timer ??= setTimeout(draw, 100);

	api.waitUntil("chatBoxesInitialized").then(() => state.chatboxes.on("all", drawSoon));
	api.listen.on("afterMessagesFetched", (chat) => {
		chat.messages.on("all", drawSoon);
		drawSoon();
	});

	// Converse's list of rooms stays for its menu; chat.css hides the rest.
	const rooms = api.elements.registry["converse-rooms-list"].prototype, renderRooms = rooms.render;
	rooms.render = function () {
		return [renderRooms.call(this), section];
	};

	api.elements.registry["converse-avatar"].prototype.getInitials = initials;

	// Its group of contacts with new messages would repeat our list.
	api.listen.once("rosterInitialized", () => document.head.append(el("style", {},
		`.roster-group[data-group="${CSS.escape(labels.HEADER_UNREAD)}"] { display: none; }`)));

	// A logout would close the conversation on the screen, and so take it off the list.
	state.chatboxviews.closeAllChatBoxes = async () => {};

	api.listen.on("chatBoxesFetched", () => keepConversation(state.chatboxes));

	// On a phone, a bookmarked room would cover the list at each start.
	const { maybeShow } = exports.MUC.prototype;
	exports.MUC.prototype.maybeShow = function (force) {
		return force || !isNarrow() || location.hash.endsWith("=" + this.get("jid"))
			? maybeShow.call(this, force) : this;
	};
}
