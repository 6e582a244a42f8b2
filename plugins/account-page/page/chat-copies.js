// Deletes the copies of messages that the web chat (Converse) keeps in this browser.

import { parse, storage } from "./lib/storage.js";

const DATABASE = "converse-persistent";        // has a store for each account
const PREFIX = "converse.messages-";           // then "PEER-USER" for a list, "PEER-USER-ID" for a message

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

async function deleteFromDatabase(user, isMeant) {
	if (!(await indexedDB.databases()).some(({ name }) => name === DATABASE))
		return;
	const db = await result(indexedDB.open(DATABASE));

	try {
		if (!db.objectStoreNames.contains(user))
			return;
		const store = db.transaction(user, "readwrite").objectStore(user);
		const range = IDBKeyRange.bound(PREFIX, PREFIX + "\uffff");
		const keys = await result(store.getAllKeys(range));
		const values = await result(store.getAll(range));

		for (const key of keysToDelete(keys.map((key, k) => [key, values[k]]), user, isMeant))
			store.delete(key);
		await result(store.transaction, "complete");
	} finally {
		db.close();
	}
}

// Without a peer, it deletes all conversations, but those of rooms only with withRooms.
export async function deleteChatCopies(user, { peer, withRooms = false }) {
	const isMeant = (other, isRoom) => peer ? other === peer : withRooms || !isRoom;

	// An open chat has them in memory too.
	new BroadcastChannel("meerkat deleted").postMessage({ user, peer, withRooms });
	for (const store of ["sessionStorage", "localStorage"].map(storage).filter(Boolean)) {
		const entries = Object.entries(store).map(([key, text]) => [key, parse(text)]);

		keysToDelete(entries, user, isMeant).forEach((key) => store.removeItem(key));
	}
	await deleteFromDatabase(user, isMeant).catch(console.warn);
}
