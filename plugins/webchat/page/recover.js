// Loads the page again where Converse does not recover from a lost connection. outbox.js keeps the messages.

const QUIET_MS = 1000, STARTING_KEY = "meerkat-starting";

// Before Converse starts. If the page was left during its last start, Converse would resume that session, and
// take what it had fetched so far for all. So it begins as in a new tab.
export function forgetInterruptedStart() {
	if (sessionStorage.getItem(STARTING_KEY))
		for (const key of Object.keys(sessionStorage).filter((key) => key.startsWith("converse")))
			sessionStorage.removeItem(key);
	sessionStorage.setItem(STARTING_KEY, "yes");
}

// isReachable() resolves when the server answers.
export function recover(_converse, { Strophe }, isReachable) {
	const { api, state } = _converse, { sendIQ } = api;
	const root = document.documentElement;
	let pending = 0, timer, hasConnected = false, isReloading = false, latest = api.connection.get();

	async function reload() {
		isReloading = true;
		// A signal that has just returned is often lost again, and the browser would show its error page.
		await isReachable();
		document.activeElement?.blur();        // Converse saves the draft
		// The session may lack its presence or its rooms, so it must not be resumed.
		_converse.session.set({ smacks_stream_id: null });
		if (_converse.session.storage)
			_converse.session.save();
		location.reload();
	}

	function endStart() {
		if (!api.connection.authenticated() || isReloading)
			return;
		sessionStorage.removeItem(STARTING_KEY);
		root.dataset.started = "yes";
	}

	// The start is over when no request has been under way for a while.
	api.sendIQ = (...args) => {
		const answer = sendIQ(...args), onAnswer = () => {
			if (--pending === 0 && hasConnected)
				timer = setTimeout(endStart, QUIET_MS);
		};

		pending++;
		clearTimeout(timer);
		answer.then(onAnswer, onAnswer);
		return answer;
	};
	api.listen.on("connected", () => void (hasConnected = true));
	// Converse does not repeat an interrupted start. Its event "reconnected" then throws on the way here.
	state.connfeedback.on("change:connection_status", (_, status) => {
		const connection = api.connection.get();

		if (status !== Strophe.Status.CONNECTED || !connection.reconnecting)
			return;
		connection.debouncedReconnect.cancel();        // it would end this connection
		if (!root.dataset.started)
			void reload();
	});
	// After a login that was cut off, Converse makes a new connection. The old one's timer would end it.
	api.listen.on("connectionInitialized", () => {
		latest?.debouncedReconnect.cancel();
		latest = api.connection.get();
	});
	// Converse has given up.
	api.listen.on("disconnected", () => hasConnected && void reload());
}
