// Connects Converse to the shared login, and draws the bar above it.

import { brand, foldedFooter, loadBranding, siteName } from "./lib/branding.js";
import { USER_LANGUAGES, button, el, loadTexts, t } from "./lib/parts.js";
import { request } from "./lib/request.js";
import { sharedLogin } from "./lib/shared-login.js";
import { keepOrder } from "./archive.js";
import { followBack } from "./back.js";
import { catchUp } from "./catch-up.js";
import { foldChanges } from "./changes.js";
import { followConnection } from "./connection.js";
import { sendFiles } from "./files.js";
import { historySearch } from "./history-search.js";
import { adaptInvitations } from "./invitations.js";
import { addLabels } from "./labels.js";
import { confirmLogout, forgetMessages } from "./logout.js";
import { followMembership } from "./membership.js";
import { nextSteps } from "./next-steps.js";
import { endNotifications, notifications } from "./notifications.js";
import { bridgeOutages } from "./offline.js";
import { addOutbox } from "./outbox.js";
import { sendChanges } from "./own-changes.js";
import { showRecent } from "./recent.js";
import { forgetInterruptedStart, recover } from "./recover.js";
import { adaptRooms } from "./rooms.js";
import { followReading } from "./unread.js";
import { addUserSearch } from "./user-search.js";

const LOGOUT_MS = 2000, STABLE_MS = 2000, RETRY_MAX_MS = 30000, REFUSED_MAX_MS = 600000;
const QUIET_ATTEMPTS = 2;                      // to connect, before the user is told

const notice = el("p", { id: "site-notice", role: "status" });
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const never = new Promise(() => {});
let isLeaving = false;
let refusals = 0;                              // of XMPP logins, in a row
let attempts = 0, lastSuccess = 0;             // to connect; the number of the last that held for STABLE_MS
let forget = async () => {};                   // the messages that Converse has stored
let logoutChoice;                              // of confirmLogout()

// Goes to the login form. reason is the key of a text for it.
function leave(reason) {
	isLeaving = true;
	sessionStorage.clear();                // On a shared computer, Converse has its messages there.
	Promise.all([forget(),
		Promise.race([endNotifications(), sleep(LOGOUT_MS)])])
		.finally(() => location.replace(reason ? "login?" + reason : "login"));
}

function logOut() {
	if (!isLeaving)
		sharedLogin.close().then(() => leave(), () => leave("logout_failed"));
	isLeaving = true;
}

const directLink = () => el("a", { href: "./?direct" }, t("direct"));
// Another tab, so that the chat stays connected.
const accountLink = (href) => el("a", { href, target: "_blank", rel: "noopener" }, t("account"));
// Converse's own form can help only if the server answers.
const showTrouble = (hasAnswered) =>
	notice.replaceChildren(t("no_connection"), " ", hasAnswered ? directLink() : "");

// Runs before each connection, so an ended login never looks like a guessed password to the server.
async function credentials() {
	if (refusals > 1) {
		showTrouble(true);
		await sleep(Math.min(1000 * 2 ** refusals, REFUSED_MAX_MS));
	}
	for (let wait = 1000; !isLeaving; wait = Math.min(2 * wait, RETRY_MAX_MS)) {
		try {
			// A password stops working if the account's keys get another salt.
			const { name, password } = await request("POST",
				refusals > 0 ? "password?renew=1" : "password", sharedLogin.authorization());
			return { jid: name, password };
		} catch (problem) {
			if (problem.status === 401 && !isLeaving) {
				sharedLogin.forget();
				leave("login_ended");
			} else if (wait > 2000) {
				showTrouble(problem.status > 0 && ![502, 504].includes(problem.status));
			}
		}
		await sleep(wait);
	}
	return never;
}

// Converse's own form has stored keys that are as good as the account's password, and outlast a logout.
async function forgetSavedKeys(store) {
	for (const key of await store.keys())
		if (key.includes("converse.scram-keys-"))
			await store.removeItem(key);
}

// The account page has deleted history; see lib/chat-copies.js.
function clearChats(chats, { user, peer, withRooms }) {
	const isMeant = (chat) => peer ? chat.get("jid") === peer
		: withRooms || chat.get("type") !== "chatroom";

	if (user !== sharedLogin.name())
		return;
	for (const chat of chats.filter((chat) => chat.messages && isMeant(chat))) {
		chat.clearMessages();
		chat.clearUnreadMsgCounter();
	}
}

function replaceElement(name, content) {
	if (!customElements.get(name))
		customElements.define(name, class extends HTMLElement {
			connectedCallback() {
				this.replaceChildren(el("p", { class: "site-note" }, content()));
			}
		});
}

function drawBar(api, pages) {
	const { logout } = api.user;

	// Converse's own button calls this too.
	api.user.logout = async () => {
		logoutChoice = await confirmLogout(sharedLogin.name());
		if (logoutChoice)
			await Promise.race([logout(), sleep(LOGOUT_MS)]).finally(logOut);
	};
	document.title = t("chat") + " – " + siteName();
	document.body.classList.add("has-bar");
	document.body.prepend(el("header", { id: "site-bar" }, brand(),
		el("span", { id: "who" }, sharedLogin.name()), foldedFooter(),
		pages.account && accountLink(pages.account), button(t("logout"), api.user.logout)), notice);
	new ResizeObserver(() => document.body.style.setProperty("--notice", notice.offsetHeight + "px"))
		.observe(notice);
}

// Changes config, and adds a plugin to Converse.
async function adapt(converse, config, pages) {
	const { AUTHFAIL, CONNECTED } = converse.env.Strophe.Status;

	await loadTexts(USER_LANGUAGES);
	await loadBranding(sharedLogin.name());
	forgetInterruptedStart();
	// No password is typed into this page.
	replaceElement("converse-login-form",
		() => [t("not_connected"), " ", el("a", { href: "./" }, t("again"))]);
	replaceElement("converse-change-password-form", () => [t("password_elsewhere"), " ",
		pages.account ? accountLink(pages.account) : directLink()]);
	// The hook answers first. Converse reconnects after a refusal only if it has a credentials_url.
	Object.assign(config, { jid: sharedLogin.name(), auto_login: true, credentials_url: "password",
		reuse_scram_keys: false,
		whitelisted_plugins: [...config.whitelisted_plugins ?? [], "meerkat"] });
	config.hide_muc_participants ??= true;
	config.muc_show_info_messages ??= Object.values(converse.MUC.INFO_CODES).flat()
		.filter((code) => !["entered", "exited"].includes(code));
	config.notification_icon ??= "app-icon.png";
	converse.plugins.add("meerkat", { initialize() {
		const { api, state, storage } = this._converse, user = sharedLogin.name();

		forget = async () => (logoutChoice || sharedLogin.owner() !== user) &&
			forgetMessages(storage.persistent, user, logoutChoice?.withEncrypted);
		state.config.save({ trusted: !sharedLogin.isTemporary() });
		state.connfeedback.on("change:connection_status", (_, status) => {
			refusals = status === CONNECTED ? 0 : refusals + (status === AUTHFAIL);
			if (status === CONNECTED) {
				const number = attempts;

				sleep(STABLE_MS).then(() => number === attempts && (lastSuccess = number));
				notice.replaceChildren();
			}
		});
		api.listen.on("beforeAttemptNonPreboundSession", async (_, attempt) => {
			const number = ++attempts;

			if (number - lastSuccess > QUIET_ATTEMPTS)
				showTrouble(false);
			// Converse repeats a login that was cut off without any pause.
			await sleep(Math.min(1000 * (number - lastSuccess - 1), RETRY_MAX_MS));
			await forgetSavedKeys(storage.persistent).catch(console.warn);
			const found = await credentials();

			// Converse may have begun another attempt meanwhile, and both would connect.
			return number === attempts ? { ...attempt, credentials: found } : never;
		});
		api.listen.on("logout", logOut);
		new BroadcastChannel("meerkat deleted").onmessage =
			({ data }) => clearChats(state.chatboxes, data);
		drawBar(api, pages);
		addUserSearch(this._converse, converse.env);
		addLabels(api);
		adaptRooms(this._converse);
		const { noteRead, noteInvited } = followReading(this._converse, converse.env);

		adaptInvitations(this._converse, converse.env, noteInvited);
		followBack(this._converse);
		recover(this._converse, converse.env, () => sleep(LOGOUT_MS).then(credentials));
		bridgeOutages(this._converse, converse.ROOMSTATUS);
		keepOrder(this._converse, converse.env);
		foldChanges(this._converse);
		const connection = followConnection(this._converse);
		const outbox = addOutbox(this._converse, converse.env, connection);

		sendChanges(this._converse, converse.env, connection, outbox);
		sendFiles(this._converse, outbox);
		catchUp(this._converse, converse.env, noteRead);
		showRecent(this._converse, converse.env,
			[historySearch(this._converse, converse.env),
				notifications(this._converse, converse.env),
				followMembership(this._converse, converse.env, connection, outbox)],
			nextSteps(this._converse, converse.env, pages));
	} });
}

// Prepares Converse, or goes to the login form.
export async function useSharedLogin(loadConverse, config) {
	// 403: this listener takes no passwords by HTTP, so Converse keeps its own form.
	const pages = await sharedLogin.pages().catch((problem) => problem.status === 403 ? null : {});

	if (pages === null)
		return;
	sharedLogin.resume(leave);
	if (sharedLogin.name() === null) {
		location.replace("login" + location.hash);
		await never;
	}
	await adapt(await loadConverse(), config, pages);
}
