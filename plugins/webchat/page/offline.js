// Keeps the list and the rooms readable without a connection, and the contacts' presence right after it.

function keepList({ api, state }) {
	api.waitUntil("chatBoxesFetched").then(() => api.listen.on("will-reconnect",
		() => state.chatboxes.get("controlbox").save({ connected: true })));
	// This class is meant for the login form, and would spread the list over the conversation.
	api.elements.registry["converse-chats"].prototype.updated = function () {
		if (state.chatboxes.get("controlbox")?.get("connected"))
			this.querySelector("#controlbox")?.classList.remove("logged-out");
	};
}

function keepRooms({ api, exports }, { CONNECTED, CONNECTING, DISCONNECTED, ENTERED }) {
	const { prototype } = api.elements.registry["converse-muc"], { render } = prototype;
	const { rejoin } = exports.MUC.prototype;

	// Only the history is drawn as if she were inside. The form is an element that looks for itself.
	prototype.render = function () {
		const session = this.model?.session.attributes ?? {}, status = session.connection_status;

		if (![CONNECTED, CONNECTING, DISCONNECTED].includes(status) ||
		    session.disconnection_message || !this.model.messages.fetched_flag)
			return render.call(this);
		session.connection_status = ENTERED;
		try {
			return render.call(this);
		} finally {
			session.connection_status = status;
		}
	};
	// Opening a room would try to enter it. Each reconnection does that anyway.
	exports.MUC.prototype.rejoin = function () {
		return api.connection.authenticated() ? rejoin.call(this) : undefined;
	};
}

function keepPresences({ api, exports }) {
	// For a new session Converse destroys these models, but its contacts go on using them.
	exports.Presences.prototype.clearStore = function () {
		return Promise.all(this.map(async (presence) => {
			await presence.resources.clearStore();
			presence.save({ presence: "offline", show: null });
		}));
	};
	// After one resumption, Converse takes each later session for resumed, and sends no presence in it.
	api.listen.on("will-reconnect", () => void delete api.connection.get()?.restored);
}

export function bridgeOutages(_converse, roomStatus) {
	keepList(_converse);
	keepRooms(_converse, roomStatus);
	keepPresences(_converse);
}
