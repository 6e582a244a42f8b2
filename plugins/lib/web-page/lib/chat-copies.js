// Deletes the copies of messages that the web chat (Converse) keeps in this browser.

import { parse, storage } from "./storage.js";

const DATABASE = "converse-persistent";        // has a store for each account
const PREFIX = "converse.messages-";           // then "PEER-USER" for a list, "PEER-USER-ID" for a message
const PRIVATE_PREFIX = "converse.muc-private-msgs-", CHATS = "converse.chatboxes-";

const result = (request, event = "success") => new Promise((resolve, reject) => {
	request.addEventListener(event, () => resolve(request.result));
	request.onerror = request.onabort = () => reject(request.error);
});

// entries: [[key, value], ...]. isMeant(peer, isRoom) chooses conversations.
function keysToDelete(entries, user, isMeant) {
	const peerOf = (key) => {
		const start = key.indexOf(PREFIX), end = (key + "-").lastIndexOf(`-${user}-`);
		return start >= 0 && end >= 0 ? key.slice(start + PREFIX.length, end) : null;
	};
	const rooms = new Set(entries.filter(([, value]) => value?.type === "groupchat")
		.map(([key]) => peerOf(key)));

	return entries.map(([key]) => [key, peerOf(key)])
		.filter(([, peer]) => peer && isMeant(peer, rooms.has(peer))).map(([key]) => key);
}

// use(entries, store) gets all of the user's records, and may change them. Gives its result.
async function inDatabase(user, use) {
	if (!(await indexedDB.databases()).some(({ name }) => name === DATABASE))
		return undefined;
	const db = await result(indexedDB.open(DATABASE));

	try {
		if (!db.objectStoreNames.contains(user))
			return undefined;
		const store = db.transaction(user, "readwrite").objectStore(user);
		const keys = await result(store.getAllKeys()), values = await result(store.getAll());
		const answer = use(keys.map((key, k) => [key, values[k]]), store);

		await result(store.transaction, "complete");
		return answer;
	} finally {
		db.close();
	}
}

const isMessages = ([key]) => key.startsWith(PREFIX) || key.startsWith(PRIVATE_PREFIX);
// OMEMO decrypts a message only once, so no archive can bring this text back.
const isOnlyCopy = ([, value]) => Boolean(value?.is_encrypted && value.plaintext && !value.delivery);

export const countEncrypted = async (user) =>
	await inDatabase(user, (entries) => entries.filter(isMessages).filter(isOnlyCopy).length) ?? 0;

// For a logout: deletes messages and drafts. OMEMO's keys stay, and its texts unless withEncrypted.
export const forgetChatCopies = (user, withEncrypted = false) => inDatabase(user, (entries, store) => {
	const messages = entries.filter(isMessages);
	const kept = new Map(withEncrypted ? [] : messages.filter(isOnlyCopy));

	for (const [key, value] of messages)
		if (Array.isArray(value) && value.some((item) => kept.has(item)))
			store.put(value.filter((item) => kept.has(item)), key);
		else if (!kept.has(key))
			store.delete(key);
	for (const [key, chat] of entries.filter(([key, value]) => key.startsWith(CHATS) && value?.jid))
		// gap_start makes the chat fetch again what was before and between those that stay.
		store.put({ ...chat, draft: undefined, correcting: undefined,
			gap_start: [...kept.keys()].some((item) => item.startsWith(`${PREFIX}${chat.jid}-`))
				? new Date(0).toISOString() : null }, key);
});

export const outboxPrefix = (user) => `meerkat-outbox ${user} `;

// The user's unsent messages, as [[store, key], ...]. An earlier login may have used the other store.
export const unsentEntries = (user) => ["sessionStorage", "localStorage"].map(storage).flatMap((store) =>
	Object.keys(store ?? {}).filter((key) => key.startsWith(outboxPrefix(user))).map((key) => [store, key]));

export const forgetUnsent = (user) => unsentEntries(user).forEach(([store, key]) => store.removeItem(key));

// Without a peer, it deletes all conversations, but those of rooms only with withRooms.
export async function deleteChatCopies(user, { peer, withRooms = false }) {
	const isMeant = (other, isRoom) => peer ? other === peer : withRooms || !isRoom;

	// An open chat has them in memory too.
	new BroadcastChannel("meerkat deleted").postMessage({ user, peer, withRooms });
	for (const store of ["sessionStorage", "localStorage"].map(storage).filter(Boolean)) {
		const entries = Object.entries(store).map(([key, text]) => [key, parse(text)]);

		keysToDelete(entries, user, isMeant).forEach((key) => store.removeItem(key));
	}
	await inDatabase(user, (entries, store) =>
		keysToDelete(entries, user, isMeant).forEach((key) => store.delete(key))).catch(console.warn);
}
