// Deletes the browser's copies of messages at a logout, and asks first about those that exist nowhere else.

import { countEncrypted, forgetChatCopies, unsentEntries } from "./lib/chat-copies.js";
import { button, el, form, modal, t } from "./lib/parts.js";

// Resolves to null if she stays, and otherwise to {withEncrypted}.
export async function confirmLogout(user) {
	const unsent = unsentEntries(user).length, encrypted = await countEncrypted(user).catch(console.warn);
	let choice = null;

	if (!unsent && !encrypted)
		return {};
	const box = modal(t("logout"), (close) => [
		unsent > 0 && el("p", {}, t("logout_unsent", { n: unsent })),
		encrypted > 0 && el("p", {}, t("logout_encrypted", { n: encrypted })),
		form({ fields: [encrypted && ["withEncrypted", t("logout_delete"), { type: "checkbox" }]],
			submit: t("logout"), action(values) {
				choice = values;
				close();
			} }, button(t("cancel"), close))]);

	await new Promise((closed) => box.addEventListener("close", closed));
	return choice;
}

// store is Converse's, which must not write its messages back afterwards.
export function forgetMessages(store, user, withEncrypted) {
	store.debouncedSetItems?.flush();
	store.setItem = store.setItems = async () => {};
	return forgetChatCopies(user, withEncrypted).catch(console.warn);
}
