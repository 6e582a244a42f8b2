// Follows the connection, so that nothing waits for an answer that can no longer come.

import { Problem } from "./lib/request.js";

export const ANSWER_MS = 20000;

// next() resolves to the current connection, as soon as there is one: {isOpen, closed}.
// during(fn) resolves to the result of fn, and ask(iq) to the answer, which may be an error stanza. Both
// throw if there is no connection, or if it is lost meanwhile.
export function followConnection({ api, state }) {
	let announce, link, next = new Promise((resolve) => announce = resolve);

	async function during(fn) {
		const result = link?.isOpen && await Promise.race([fn(), link.closed]);

		if (!result)
			throw new Problem(0, "away", null);
		return result;
	}

	for (const event of ["connected", "reconnected"])
		api.listen.on(event, () => {
			// These events come late, so the connection may have been lost again.
			if (!api.connection.authenticated())
				return;
			link = { isOpen: true };
			link.closed = new Promise((resolve) => link.close = resolve);
			announce(link);
		});
	state.connfeedback.on("change:connection_status", () => {
		if (!link?.isOpen)
			return;
		link.isOpen = false;
		link.close();
		next = new Promise((resolve) => announce = resolve);
	});
	return { next: () => next, during, ask: (iq) => during(() => api.sendIQ(iq, ANSWER_MS, false)) };
}

// The condition of an error stanza, or undefined.
export const conditionOf = (answer) => answer.querySelector(":scope > error > :not(text)")?.localName;
export const refusal = (text) => new Problem(400, "refused", text);
