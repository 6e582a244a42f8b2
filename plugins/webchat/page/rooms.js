// Enters bookmarked rooms under the user's name, and without the same notices at each login, and tidies
// the list of members.

import { el, t } from "./lib/parts.js";

const SHOWS_ADDRESSES = "100", IS_LOGGED = "170";      // status codes of XEP-0045

export function afterDrawing(api, name, change) {
	const { prototype } = api.elements.registry[name], { updated } = prototype;

	prototype.updated = function (...args) {
		updated.apply(this, args);
		change(this);
	};
}

// Converse also keeps former members, and all authors of the history.
const isListed = (occupant) => occupant.isMember() || occupant.get("presence") === "online";

function tidyMembers({ api, exports }) {
	const { initOccupants, clearOccupantsCache, createAffiliationChangeMessage } = exports.MUC.prototype;

	// Before she enters again. The room does not tell who has gone meanwhile.
	exports.MUC.prototype.clearOccupantsCache = function () {
		clearOccupantsCache.call(this);
		this.occupants.forEach((occupant) => occupant.save({ presence: "offline" }));
	};

	// When a page resumes its session, the room's notices arrive before Converse listens to them.
	const { restoreFromCache } = exports.MUC.prototype;
	exports.MUC.prototype.restoreFromCache = async function () {
		const isRestored = await restoreFromCache.call(this);

		if (isRestored)
			this.occupants.fetchMembers().catch(console.warn);
		return isRestored;
	};

	// Converse would list a member who enters or has written beside the entry from the room's list.
	exports.MUC.prototype.initOccupants = function () {
		initOccupants.call(this);
		this.occupants.on("add change:jid", (occupant) => {
			const jid = occupant.get("occupant_id") && occupant.get("jid")?.split("/")[0];
			const listed = jid && this.occupants.find((o) =>
				!o.get("occupant_id") && o.get("jid") === jid);

			if (!listed)
				return;
			listed.destroy();
			occupant.save({ jid,
				affiliation: occupant.get("affiliation") ?? listed.get("affiliation") });
		});
	};
	// A member who has never entered has no nickname.
	exports.MUC.prototype.createAffiliationChangeMessage = function (occupant) {
		const get = (name) => name === "nick" ? occupant.getDisplayName() : occupant.get(name);

		createAffiliationChangeMessage.call(this, Object.create(occupant, { get: { value: get } }));
	};
	// What a room tells the user about herself has no address. Converse would add a nameless member.
	const { handleAffiliationChangedMessage } = exports.MUC.prototype;
	exports.MUC.prototype.handleAffiliationChangedMessage = function (stanza) {
		if (stanza.querySelector("x > item[jid]"))
			handleAffiliationChangedMessage.call(this, stanza);
	};
	// Converse's heading has no singular.
	afterDrawing(api, "converse-muc-occupants", (list) => {
		list.querySelector(".occupants-heading:not(.members)")
			?.replaceWith(el("span", { class: "occupants-heading sidebar-heading members" }));
		list.querySelector(".members")?.replaceChildren(t("members",
			{ n: list.model.occupants.filter(isListed).length }));
	});
	afterDrawing(api, "converse-muc-occupant-list-item", (item) => {
		item.hidden = !isListed(item.model);
		// chat.css chooses one badge by this.
		item.dataset.affiliation = item.model.get("affiliation");
	});
}

export function adaptRooms({ api, state, exports }) {
	tidyMembers({ api, exports });
	// Converse would give a bookmark without a nickname the username, and not look at the profile.
	api.rooms.create = (jids, attrs = {}) => {
		const { nick, ...rest } = typeof attrs === "string" ? { nick: attrs } : attrs;

		return api.rooms.get(jids, nick ? { ...rest, nick } : rest, true);
	};
	// At a first login, the bookmarks can arrive before the profile.
	api.listen.on("getNicknameForMUC", async (_, nick) => {
		const vcard = !nick && await state.profile.getVCard();

		if (vcard)
			await api.vcard.update(vcard).catch(console.warn);
		return nick;
	});

	// muc_show_info_messages has no effect on these. The warning that strangers see her address stays.
	const { createInfoMessageFromPresence } = exports.MUC.prototype;
	exports.MUC.prototype.createInfoMessageFromPresence = function (code, attrs) {
		const isRoutine = code === IS_LOGGED ||
			(code === SHOWS_ADDRESSES && this.features.get("membersonly"));

		if (!isRoutine || !state.bookmarks?.get(this.get("jid")))
			createInfoMessageFromPresence.call(this, code, attrs);
	};
}
