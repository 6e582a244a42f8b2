// Enters bookmarked rooms under the user's name, and without the same notices at each login.

const SHOWS_ADDRESSES = "100", IS_LOGGED = "170";      // status codes of XEP-0045

export function adaptRooms({ api, state, exports }) {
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
