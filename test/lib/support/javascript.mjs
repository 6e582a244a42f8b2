// The Node side of javascript.py: runs each line's code, and prints its result.

import { createInterface } from "node:readline";
import { ChatClient, ChatError } from "meerkat-chat";

const clients = [];
const conditions = new Set();

Object.assign(globalThis, {
	ChatClient,
	ChatError,

	/** A client that records its events. Its token function first uses up `client.tokens`. */
	makeClient(options, token) {
		const client = new ChatClient({ token: () => client.nextToken(), ...options });
		Object.assign(client, { tokens: [], got: [], entries: [], errors: [], connections: 0 });
		client.nextToken = () => {
			client.connections++;
			const next = client.tokens.shift() ?? token;
			return next instanceof Error ? Promise.reject(next) : next;
		};
		client.on("message", (message) => client.got.push(message.text));
		client.on("entry", (entry) => client.entries.push(entry));
		client.on("error", (error) => client.errors.push(error.message));
		client.on("change", () => {
			for (const look of conditions) look();
		});
		clients.push(client);
		return client;
	},

	/** It looks only at `change` events, so a change without one fails the test. */
	until: (condition) =>
		new Promise((resolve) => {
			const look = () => condition() && conditions.delete(look) && resolve();
			conditions.add(look);
			look();
		}),

	/** Node has no localStorage without a file. */
	makeStorage(items = new Map()) {
		return {
			items,
			get length() {
				return items.size;
			},
			key: (at) => [...items.keys()][at] ?? null,
			getItem: (key) => items.get(key) ?? null,
			setItem: (key, value) => void items.set(key, value),
			removeItem: (key) => void items.delete(key),
		};
	},

	texts: (chat) => chat.messages.map((message) => message.text),

	/** The ChatError with which a call fails. */
	async failure(call) {
		try {
			await call();
		} catch (error) {
			if (!(error instanceof ChatError)) throw error;
			return { code: error.code, reason: error.reason, message: error.message };
		}
		throw new Error(`${call} has not failed`);
	},
});

const AsyncFunction = (async () => {}).constructor;
const summary = (chat) => [chat.address, chat.unread, chat.last?.text, chat.last?.status];
const state = () => JSON.stringify(clients.map((c) => [c.user, c.status, c.error?.message, c.got, c.chats.map(summary)]));

for await (const line of createInterface({ input: process.stdin })) {
	const { body, values, timeout } = JSON.parse(line);
	let timer;
	const late = new Promise((_, reject) => {
		timer = setTimeout(() => reject(new Error(`timed out: ${body}\n${state()}`)), timeout * 1000);
	});
	Object.assign(globalThis, values);
	try {
		console.log(JSON.stringify({ value: await Promise.race([new AsyncFunction(body)(), late]) }));
	} catch (error) {
		console.log(JSON.stringify({ error: error.stack }));
	}
	clearTimeout(timer);
}
await Promise.all(clients.map((client) => client.disconnect()));
