// Notifications: by Web Push and worker.js if the server has the plugin webpush, otherwise by Converse while
// the chat is open. The server ends a registration with the login that has made it.

import { el, t } from "./lib/parts.js";
import { sharedLogin } from "./lib/shared-login.js";
import { storage } from "./lib/storage.js";

const PUSH = "urn:xmpp:push:0", WEBPUSH = "urn:xmpp:webpush:0";
const CHOICE = "meerkat notifications";        // the account that has turned them on in this browser
const SCOPE = new URL("./", import.meta.url).href;

// Converse would ask at each connection, without a click.
const askPermission = window.Notification?.requestPermission.bind(Notification);
if (askPermission)
	Notification.requestPermission = async () => Notification.permission;

const bytesOf = (base64url) =>
	Uint8Array.from(atob(base64url.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));

// A worker of the surrounding site is not ours.
async function registration() {
	const found = await navigator.serviceWorker?.getRegistration(SCOPE);

	return found?.scope === SCOPE ? found : null;
}

async function closeShown(filter) {
	for (const notification of await (await registration())?.getNotifications(filter) ?? [])
		notification.close();
}

export async function endNotifications() {
	storage("localStorage")?.removeItem(CHOICE);
	// The subscription ends with the worker.
	await Promise.allSettled([closeShown(), registration().then((found) => found?.unregister())]);
}

// Gives {jid, key}, or undefined.
async function findService({ api, session }) {
	for (const entity of await api.disco.features.get(PUSH, session.get("domain"))) {
		const jid = entity.get("jid");
		const info = await api.disco.info(jid);
		const key = info.querySelector("field[var=vapid-key] > value")?.textContent;

		if (key)
			return { jid, key: bytesOf(key) };
	}
}

// navigator.serviceWorker.ready may keep giving the page's first registration after that has been removed.
async function activeRegistration() {
	const made = await navigator.serviceWorker.register("worker.js");

	while (!made.active)
		await new Promise((changed) => (made.installing ?? made.waiting).onstatechange = changed);
	return made;
}

// Gives {endpoint, keys}.
async function subscribe(key) {
	const { pushManager } = await activeRegistration();
	const old = await pushManager.getSubscription();

	if (old && String(new Uint8Array(old.options.applicationServerKey)) !== String(key))
		await old.unsubscribe();
	return (await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key })).toJSON();
}

// The worker names a conversation as "#chat=JID" or "#room=JID": in a new window's address, or in a message.
function followClicks(api) {
	async function open(fragment) {
		const [, kind, jid] = /^#(chat|room)=(.+)/.exec(fragment) ?? [];

		if (!jid)
			return;
		history.replaceState(history.state, "", "./");
		await api.waitUntil("rosterContactsFetched");
		await api[kind + "s"].open(decodeURIComponent(jid), {}, true);
	}
	navigator.serviceWorker?.addEventListener("message", ({ data }) => open(data));
	api.listen.once("connected", () => void open(location.hash));
}

// Gives the element with the switch.
export function notifications(_converse, { stx }) {
	const { api, state } = _converse;
	const toggle = el("button", { type: "button", class: "step", hidden: true, click: () =>
		attempt(change) });
	const status = el("p", { role: "status" });
	const whileOpen = api.settings.get("show_desktop_notifications");
	let service, node = null;              // node: of the registration, while it is on

	const tellState = (isActive) => api.connection.connected() &&
		_converse.exports.sendCSI(isActive ? "active" : "inactive");

	// Each session registers anew, so that the server knows when this browser sees the messages itself.
	async function enable() {
		const { endpoint, keys } = await subscribe(service.key);
		const name = "web-" + keys.p256dh.slice(2, 18);
		const fields = { FORM_TYPE: "http://jabber.org/protocol/pubsub#publish-options", endpoint,
			...keys };

		await api.sendIQ(stx`<iq type="set" xmlns="jabber:client">
			<enable xmlns="${PUSH}" jid="${service.jid}" node="${name}">
			<details xmlns="${WEBPUSH}"/>
			<x xmlns="jabber:x:data" type="submit">${Object.entries(fields).map(([key, value]) =>
				stx`<field var="${key}"><value>${value}</value></field>`)}</x>
			</enable></iq>`);
		node = name;
		storage("localStorage")?.setItem(CHOICE, sharedLogin.name());
		tellState(!document.hidden);
	}

	async function change() {
		if (node !== null) {
			await api.sendIQ(stx`<iq type="set" xmlns="jabber:client">
				<disable xmlns="${PUSH}" jid="${service.jid}" node="${node}"/></iq>`);
			node = null;
			await endNotifications();
		} else if (!askPermission) {
			status.textContent = t("notify_install");
		} else if (await askPermission() !== "granted") {
			status.textContent = t("notify_denied");
		} else if (service) {
			await enable();
		}
	}

	async function resume() {
		if (!sharedLogin.isTemporary() && navigator.serviceWorker)
			service = await findService(_converse);
		if (service && window.Notification?.permission === "granted" &&
		    storage("localStorage")?.getItem(CHOICE) === sharedLogin.name())
			await enable();
	}

	async function attempt(action) {
		status.textContent = "";
		await action().catch((problem) => {
			console.warn(problem);
			status.textContent = t("notify_failed");
		});
		api.settings.set("show_desktop_notifications", node === null && whileOpen);
		toggle.hidden = !service && !(whileOpen && window.Notification?.permission === "default");
		toggle.textContent = t(node === null ? "notify_on" : "notify_off");
		toggle.className = node === null ? "step" : "quiet";
	}

	for (const event of ["connected", "reconnected"])
		api.listen.on(event, () => void attempt(resume));
	navigator.serviceWorker?.addEventListener("message", ({ data }) =>
		data === "renew" && attempt(resume));
	// A phone freezes a hidden page without closing its connection.
	document.addEventListener("visibilitychange", () => node !== null && tellState(!document.hidden));
	api.waitUntil("chatBoxesInitialized").then(() =>
		state.chatboxes.on("change:read_id", (chat) => node !== null &&
			closeShown({ tag: chat.get("jid") })));
	followClicks(api);
	return el("div", { id: "notifications" }, toggle, status);
}
