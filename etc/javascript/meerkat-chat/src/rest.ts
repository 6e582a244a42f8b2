// Calls the REST API with the user's token, for what the server offers only there.

import { ChatError } from "./errors.js";
import { base64, parseObject } from "./form.js";

/** The words that the same refusals have on the WebSocket. */
const REASONS: Record<number, string> = { 403: "not-allowed", 404: "item-not-found" };

export interface Api {
	url: string;
	user: string;
	timeout: number;
	token(): Promise<string>;
}

/** Deletes a message of a group that the user owns. */
export async function moderate({ url, user, timeout, token }: Api, group: string, id: string): Promise<void> {
	const path = ["accounts", user, "light-rooms", group, "messages", id].map(encodeURIComponent).join("/");
	const headers = { authorization: `Basic ${base64(`${user}:${await token()}`)}` };
	let response: Response;
	let answer: string;
	try {
		// Without credentials, a browser asks for no password after a refusal.
		const signal = AbortSignal.timeout(timeout);
		response = await fetch(`${url}/${path}`, { method: "DELETE", headers, credentials: "omit", signal });
		answer = await response.text();
	} catch (cause) {
		const advice = "A page on another site needs the listener's cors_origins.";
		throw new ChatError("unreachable", `Can't call ${url}: ${cause}. ${advice}`, { cause });
	}
	const { ok, status } = response;
	if (ok) return;
	const said = parseObject(answer)?.error ?? `HTTP status ${status}`;
	const advice = status === 401 ? ". The plugin http-api needs `accounts: yes`." : "";
	throw new ChatError("refused", `The deletion was refused: ${said}${advice}`, {
		reason: REASONS[status],
		temporary: status === 429 || status >= 500,
	});
}
