// The user's reactions and deletions. Converse would show them as done at once; here they use the outbox.

import { t } from "./lib/parts.js";
import { idKey, isRoom } from "./archive.js";
import { REACTION_SUFFIX, targetOf } from "./changes.js";

const MAX_QUOTE = 80;                          // characters

// The models of the changes to a message that the server does not have yet.
export const unconfirmedChanges = (_converse, message) => message.collection?.filter((m) =>
	m.get("change") && m.get("delivery") &&
		targetOf(_converse, message.collection.chatbox, m.get("change")) === message) ?? [];

const emojisOf = (model) => Object.values(model.get("change").reactions ?? {})[0];

export const describeChange = (model) => !emojisOf(model) ? t("deletion")
	: emojisOf(model).length > 0 ? t("reaction", { emojis: emojisOf(model).join("") }) : t("no_reaction");

// Gives a function that makes the stanza for the model of a change.
export function changeStanzas(_converse, { Strophe: { NS }, stx }) {
	const { api } = _converse, { send } = api;
	const catchers = new Map();            // by the address of a chat

	// Converse can only encrypt and send in one step. Its other encrypted stanzas have an origin-id, or
	// are not stored.
	api.send = (stanza) => {
		const root = stanza.tree?.() ?? stanza, catcher = catchers.get(root.getAttribute("to"));

		return catcher && root.matches(":has(> encryption):has(> store):not(:has(> origin-id))")
			? catcher(root) : send(stanza);
	};

	async function encrypt(chat, text, elements) {
		let stanza;
		const catcher = (root) => {
			if (stanza)
				send(stanza);
			stanza = root;
		};

		catchers.set(chat.get("jid"), catcher);
		await api.omemo.send(chat, text, elements).finally(() =>
			catchers.get(chat.get("jid")) === catcher && catchers.delete(chat.get("jid")));
		return stanza;
	}

	// Older OMEMO encrypts only a text.
	function encryptReactions(chat, model, reactions) {
		const quoted = targetOf(_converse, chat, model.get("change"))?.getMessageText() ?? "";
		const emojis = emojisOf(model).join("");
		const quote = [...quoted.replace(/\s+/g, " ")].slice(0, MAX_QUOTE).join("");

		return emojis ? encrypt(chat, `> ${quote}\n${emojis}`, [reactions,
			stx`<fallback xmlns="${NS.FALLBACK}" for="${NS.REACTIONS}"><body/></fallback>`])
			: encrypt(chat, "", [reactions]);
	}

	return async (chat, model) => {
		const { retracted_id, reaction_to_id, needs_encryption } = model.get("change");
		const originId = stx`<origin-id xmlns="${NS.SID}" id="${model.id}"/>`;
		const content = retracted_id ? [stx`<retract xmlns="${NS.RETRACT}" id="${retracted_id}"/>`,
			stx`<fallback xmlns="${NS.FALLBACK}" for="${NS.RETRACT}"/>`,
			stx`<body xmlns="jabber:client">/me retracted a message</body>`]
			: [stx`<reactions xmlns="${NS.REACTIONS}" id="${reaction_to_id}">
				${emojisOf(model).map((emoji) => stx`<reaction>${emoji}</reaction>`)}
				</reactions>`];

		if (!needs_encryption)
			return stx`<message xmlns="jabber:client" to="${chat.get("jid")}" id="${model.id}"
				type="${chat.get("message_type")}">${content}${originId}
				<store xmlns="${NS.HINTS}"/></message>`;
		const stanza = await encryptReactions(chat, model, content[0]);

		stanza.setAttribute("id", model.id);
		stanza.append(originId.tree());
		return stanza;
	};
}

export function sendChanges(_converse, { u }, connection, outbox) {
	const { api, state, exports } = _converse;
	// A room knows its messages only by their ids in its archive.
	const nameOf = (chat, message) =>
		isRoom(chat) && message.get(idKey(_converse, chat)) || message.get("msgid");

	// The last message's time keeps the invisible model from beginning a new day.
	function submit(chat, change, id = u.getUniqueId()) {
		return outbox.add(chat, { type: "change", id, msgid: id, origin_id: id, is_delayed: true,
			time: chat.messages.last().get("time"),
			change: { ...change, sender: "me", time: new Date().toISOString() } });
	}

	function toggle(message, chosen) {
		const chat = message.collection.chatbox, me = u.reactions.getOwnReactionJID(chat);
		const emoji = [u.shortnamesToEmojis(chosen, { unicode_only: true })].flat().join("");
		const earlier = unconfirmedChanges(_converse, message).find(emojisOf);
		const emojis = new Set(earlier ? emojisOf(earlier) : message.get("reactions")?.[me]);

		// A shortname that is left stands for a picture, which can't be a reaction.
		if (emoji.startsWith(":"))
			return;
		if (!emojis.delete(emoji)) {
			emojis.add(emoji);
			state.popular_emojis?.recordUsage([emoji]);
		}
		if (earlier)
			outbox.discard(earlier);
		submit(chat, { reaction_to_id: nameOf(chat, message), reactions: { [me]: [...emojis] },
			needs_encryption: chat.get("omemo_active") }, u.getUniqueId(REACTION_SUFFIX));
	}

	for (const [name, method] of [["converse-reactions", "onReactionClick"],
		["converse-reaction-picker", "onEmojiSelected"]]) {
		const { prototype } = api.elements.registry[name], original = prototype[method];

		prototype[method] = function (emoji) {
			if (this.model.collection.chatbox instanceof exports.MUCOccupant)
				return original.call(this, emoji);
			this.close?.();
			api.emojis.initialize().then(() => toggle(this.model, emoji));
		};
	}
	for (const { prototype } of [exports.ChatBox, exports.MUC])
		prototype.retractOwnMessage = function (message) {
			return submit(this, { retracted_id: nameOf(this, message) });
		};
	// The room announces it. For null, Converse says that no answer has come.
	exports.MUC.prototype.retractOtherMessage = function (message, reason) {
		return connection.during(() => this.sendRetractionIQ(message, reason)).catch(() => null);
	};
}
