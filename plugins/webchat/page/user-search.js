// Adds a search by name (XEP-0055) to Converse's dialogs that ask for an address.
//
// Converse's own xhr_user_search_url is no use: its requests carry no login, and with it the dialog
// refuses plain addresses.

import { el, t } from "./lib/parts.js";

const NS = "jabber:iq:search";
const DIALOGS = ["converse-add-contact-modal", "converse-new-chat-modal", "converse-muc-invite-modal"];
const PAUSE_MS = 300, MIN_LENGTH = 2, MAX_SHOWN = 8;

// The address of the user search of the account's domain, or undefined.
async function findService({ api, session }) {
	for (const entity of await api.disco.features.get(NS, session.get("domain")))
		if (await entity.getIdentity("directory", "user"))
			return entity.get("jid");
}

// Gives [{jid, name}].
async function findPeople(api, { $iq }, service, field, words) {
	const answer = await api.sendIQ($iq({ type: "set", to: service }).c("query", { xmlns: NS })
		.c("x", { xmlns: "jabber:x:data", type: "submit" })
		.c("field", { var: "FORM_TYPE" }).c("value", {}, NS).up()
		.c("field", { var: field }).c("value", {}, words));
	const value = (item, name) => item.querySelector(`field[var=${name}] > value`)?.textContent;

	return [...answer.querySelectorAll("item")]
		.map((item) => ({ jid: value(item, "jid"), name: value(item, "fn") }));
}

// The contacts whose name or address has all the words, whatever their case and accents.
function findContacts({ state }, field, words) {
	const fold = (text) => text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();
	const matches = (text) => fold(words).split(/\s+/).every((word) => fold(text).includes(word));

	return state.roster.map((contact) => ({ jid: contact.get("jid"), name: contact.getDisplayName() }))
		.filter(({ jid, name }) => matches(field === "fn" ? name : jid));
}

// find(field, words) gives people. Choosing one fills in the dialog's form.
function searchBox(dialog, find) {
	const status = el("p", { role: "status" }), results = el("div");
	const input = el("input", { type: "search", class: "form-control", autocomplete: "off" });
	let timer;

	function show(people, text = "") {
		status.textContent = text;
		results.replaceChildren(...people.map(({ jid, name }) =>
			el("button", { type: "button", click: () => choose(jid) },
				el("bdi", {}, name), " ", el("small", {}, jid))));
	}
	function choose(jid) {
		dialog.querySelector("input[name=jid], input[name=invitee_jids]").value = jid;
		dialog.querySelector("form [type=submit]").focus();
		input.value = "";
		show([]);
	}
	async function search(words) {
		let people = [], text;

		try {
			people = await find("fn", words);
			if (people.length === 0)
				people = await find("user", words);
			if (people.length === 0 && words.includes("@"))
				people = await find("email", words);
			text = t(people.length > MAX_SHOWN ? "search_many" : "search_found",
				{ n: people.length });
		} catch {
			text = t("search_failed");
		}
		if (words === input.value.trim())
			show(people.slice(0, MAX_SHOWN), text);
	}
	input.addEventListener("input", () => {
		const words = input.value.trim();

		clearTimeout(timer);
		if (words.length < MIN_LENGTH)
			show([]);
		else
			timer = setTimeout(search, PAUSE_MS, words);
	});
	return [el("label", { class: "form-label" }, t("search_name"), input), status, results];
}

// For a plugin's initialize(). On a server without a user search, the dialogs search the contacts.
export function addUserSearch(_converse, env) {
	const { api } = _converse;

	function draw(dialog) {
		const place = el("div", { class: "user-search" });

		findService(_converse).then((service) => {
			const find = (field, words) => service ? findPeople(api, env, service, field, words)
				: findContacts(_converse, field, words);

			if (service || dialog.localName !== "converse-add-contact-modal")
				place.append(...searchBox(dialog, find));
		}, console.warn);
		return place;
	}
	for (const { prototype } of DIALOGS.flatMap((name) => api.elements.registry[name] ?? [])) {
		const { renderModal } = prototype;

		prototype.renderModal = function () {
			return [this.contact ? "" : this.userSearch ??= draw(this), renderModal.call(this)];
		};
	}
}
