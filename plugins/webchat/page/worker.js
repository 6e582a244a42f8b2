// The service worker. It shows what the plugin webpush sends, handles no request, and stores nothing.

const CHAT = self.registration.scope;
const CALL_TAKEN = "Call taken on another device", RENEW = "Open the chat to keep getting notifications.";

// Not all browsers let a worker import texts/. The first four are the server's words.
const TRANSLATIONS = {
	"New message": { de: "Neue Nachricht", es: "Mensaje nuevo", fr: "Nouveau message" },
	"Incoming call": { de: "Eingehender Anruf", es: "Llamada entrante", fr: "Appel entrant" },
	"Missed call": { de: "Verpasster Anruf", es: "Llamada perdida", fr: "Appel manqué" },
	[CALL_TAKEN]: { de: "Anruf auf einem anderen Gerät beantwortet",
		es: "Llamada atendida en otro dispositivo", fr: "Appel pris sur un autre appareil" },
	Picture: { de: "Bild", es: "Imagen", fr: "Image" },
	File: { de: "Datei", es: "Archivo", fr: "Fichier" },
	[RENEW]: { de: "Öffnen Sie den Chat, um weiter benachrichtigt zu werden.",
		es: "Abre el chat para seguir recibiendo notificaciones.",
		fr: "Ouvrez le chat pour continuer à recevoir des notifications." },
};
const translate = (text) => TRANSLATIONS[text]?.[navigator.language.slice(0, 2)] ?? text;

// A file's message has only its link, as the plugin upload makes it.
function textOf(body = "") {
	if (!/^https?:\/\/\S+\/upload\/[^/\s]+\/[\w-]{16,}\/\S+$/.test(body))
		return translate(body);
	return translate(/\.(avif|gif|heic|jpe?g|png|webp)$/i.test(body) ? "Picture" : "File");
}

function show({ account, "last-message-sender": sender = "", "last-message-body": body, ...names }) {
	// Only a room's message has a resource, which is its author's nickname.
	const [, jid, nick] = /^([^/]*)\/?(.*)/s.exec(sender), [user, domain] = jid.split("@");
	const home = account.split("@")[1];
	const isLocal = domain === home || (nick !== "" && domain?.endsWith("." + home));
	const name = names[nick ? "group-name" : "sender-name"] ?? (isLocal ? user : jid);

	return self.registration.showNotification(nick ? `${nick} (${name})` : name || account, {
		body: textOf(body), icon: "app-icon.png", tag: jid || account, renotify: body !== CALL_TAKEN,
		data: user && domain ? `#${nick ? "room" : "chat"}=${encodeURIComponent(jid)}` : "" });
}

const chatWindow = async () => (await self.clients.matchAll({ type: "window", includeUncontrolled: true }))
	.find(({ url }) => url.split("#")[0] === CHAT);

async function openChat(fragment) {
	const chat = await chatWindow();

	if (!chat)
		return self.clients.openWindow(CHAT + fragment);
	chat.postMessage(fragment);
	return chat.focus();
}

// Only the page has the login that registers a new subscription.
async function renew() {
	const chat = await chatWindow();

	if (chat)
		chat.postMessage("renew");
	else
		await self.registration.showNotification(location.hostname,
			{ body: translate(RENEW), icon: "app-icon.png", tag: "renew", data: "" });
}

self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));
self.addEventListener("push", (event) => event.waitUntil(show(event.data.json())));
self.addEventListener("pushsubscriptionchange", (event) => event.waitUntil(renew()));
self.addEventListener("notificationclick", (event) => {
	event.notification.close();
	event.waitUntil(openChat(event.notification.data));
});
