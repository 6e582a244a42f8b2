// The service worker. It shows what the plugin webpush sends, handles no request, and stores nothing.

const CHAT = self.registration.scope;

function show({ account, "last-message-sender": sender = "", "last-message-body": body }) {
	// Only a room's message has a resource, which is its author's nickname.
	const [, jid, nick] = /^([^/]*)\/?(.*)/s.exec(sender), [user, domain] = jid.split("@");
	const home = account.split("@")[1];
	const isLocal = domain === home || (nick !== "" && domain?.endsWith("." + home));
	const name = isLocal ? user : jid;

	return self.registration.showNotification(nick ? `${nick} (${name})` : name || account, {
		body, icon: "app-icon.png", tag: jid || account, renotify: true,
		data: user && domain ? `#${nick ? "room" : "chat"}=${encodeURIComponent(jid)}` : "" });
}

async function openChat(fragment) {
	const windows = await self.clients.matchAll({ type: "window" });
	const chat = windows.find(({ url }) => url.split("#")[0] === CHAT);

	if (!chat)
		return self.clients.openWindow(CHAT + fragment);
	chat.postMessage(fragment);
	return chat.focus();
}

self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));
self.addEventListener("push", (event) => event.waitUntil(show(event.data.json())));
self.addEventListener("notificationclick", (event) => {
	event.notification.close();
	event.waitUntil(openChat(event.notification.data));
});
