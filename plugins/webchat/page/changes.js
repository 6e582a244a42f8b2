// Applies changes to their messages: edits (XEP-0308), reactions (XEP-0444) and deletions (XEP-0424, -0425).
// A change is no message, so it moves nothing and is not counted.
//
// Converse would take a change for a copy of its message, and apply changes in the order in which it fetches
// them. Here the archive's order decides. A change is kept as an invisible model of the type "change" until
// its message has been fetched or, if it is the user's own, until the server has it (outbox.js).

import { compareIds, findOriginal, idKey, isRoom } from "./archive.js";

const MAX_ALIASES = 300;
const CONTENT = ["body", "message", "plaintext", "is_encrypted", "is_only_emojis", "is_spoiler",
	"spoiler_hint", "oob_url", "oob_desc", "media_urls", "fallback"];
export const REACTION_SUFFIX = "reaction";     // of the ids of the user's own

// Converse merges the writes of 50 ms, which would bring back deleted keys. It merges only plain objects.
class Unmerged {}
const unmerged = (entries) => Object.assign(new Unmerged(), Object.fromEntries(entries));

const isDeletion = (change) => Boolean(change.moderated_id || change.retracted_id || change.is_tombstone);
const nameOf = (change) =>
	change.moderated_id || change.retracted_id || change.replace_id || change.reaction_to_id;
const idsOf = (attrs, key) => [attrs[key], attrs.msgid, attrs.origin_id].filter(Boolean);
const isEdit = (change) => Boolean(change.replace_id) && !isDeletion(change);
const isWaiting = (model) => model.get("change") && !model.get("delivery");

function isSameAuthor(chat, a, b) {
	if (!isRoom(chat) || (a.sender === "me" && b.sender === "me"))
		return a.sender === b.sender;
	return a.occupant_id && b.occupant_id ? a.occupant_id === b.occupant_id : a.from === b.from;
}

const isModeration = (chat, change) => change.moderated_id && change.from === chat.get("jid");

// An id of the archive comes first, since a sender chooses the others. aliases are the ids of the edits.
export function targetOf(_converse, chat, change) {
	const key = idKey(_converse, chat), name = nameOf(change);
	const isForAll = isModeration(chat, change) || !(isDeletion(change) || change.replace_id);
	const candidates = chat.messages.filter((m) => chat.isChatMessage(m) &&
		(isForAll || isSameAuthor(chat, m.attributes, change)));

	return candidates.find((m) => m.get(key) === name) ?? candidates.findLast((m) =>
		[m.id, ...idsOf(m.attributes, key), ...m.get("aliases") ?? []].includes(name) &&
			compareIds(m.get(key), change[key]) <= 0);
}

function erase(chat, message, change) {
	const { moderated, moderated_by, moderated_by_id, moderation_reason } = change;

	if (!message.isRetracted())
		message.save({ ...Object.fromEntries(CONTENT.map((name) => [name, null])), body: "",
			original_text: null, older_versions: null, reactions: null, editable: false,
			correcting: false, retracted: change.retracted ?? change.time,
			...isModeration(chat, change) && { moderated, moderated_by, moderated_by_id,
				moderation_reason } });
}

function edited(message, change) {
	const text = change.is_encrypted ? change.plaintext : change.body;
	const { body, plaintext, is_encrypted, delivery, older_versions, time } = message.attributes;

	// What the user has typed since stays. An encrypted edit can be read only once.
	if (!text || delivery || text === (is_encrypted ? plaintext : body))
		return {};
	return { ...Object.fromEntries(CONTENT.map((name) => [name, change[name] ?? null])),
		references: change.references, edited: change.edited, older_versions: unmerged([
			...Object.entries(older_versions ?? {}).filter(([, version]) => version !== text),
			[message.get("edited") ?? time, message.getMessageText()]]) };
}

const reacted = (message, change) => ({ reactions: unmerged(
	Object.entries({ ...message.get("reactions"), ...change.reactions })
		.filter(([, emojis]) => emojis.length > 0)) });

// `applied` has the place in the archive of the message's last edit, and of each person's last reaction.
function apply(_converse, chat, message, change) {
	const key = idKey(_converse, chat), id = change[key];
	const kind = change.replace_id ? "edit" : Object.keys(change.reactions ?? {})[0];

	if (isDeletion(change))
		return erase(chat, message, change);
	if (change.replace_id) {
		message.trigger("copied", message, change.origin_id);
		message.save({ aliases: [...new Set([...message.get("aliases") ?? [],
			...idsOf(change, key)])].slice(-MAX_ALIASES) });
		applyWaiting(_converse, chat, change);
	}
	const last = message.get("applied")?.[kind];

	if (message.isRetracted() || (id && last && (id === last.id ||
	    (compareIds(id, last.id) || Date.parse(change.time) - Date.parse(last.time)) < 0)))
		return;
	message.save({ ...(change.replace_id ? edited : reacted)(message, change),
		...id && { applied: { ...message.get("applied"), [kind]: { id, time: change.time } } } });
}

// Applies the change that the model has kept, if its message is known, and then deletes the model.
export function release(_converse, model) {
	const { chatbox } = model.collection, change = model.get("change");
	const message = targetOf(_converse, chatbox, change);

	if (message) {
		model.destroy();
		apply(_converse, chatbox, message, change);
	}
}

// attrs are those of a message or an edit that has just arrived.
function applyWaiting(_converse, chat, attrs) {
	const names = idsOf(attrs, idKey(_converse, chat));

	for (const model of chat.messages.filter(isWaiting))
		if (model.collection && names.includes(nameOf(model.get("change"))))
			release(_converse, model);
}

// The page would show the time of the last edit.
function draw({ api }) {
	const { prototype } = api.elements.registry["converse-chat-message"], { render } = prototype;

	prototype.render = function () {
		const attrs = this.model?.attributes ?? {}, { edited } = attrs;

		if (attrs.change)
			return "";
		attrs.edited &&= attrs.time;
		try {
			return render.call(this);
		} finally {
			attrs.edited = edited;
		}
	};
}

// When the list is sorted, an element that moves stops listening. That of the reactions would not begin again.
function keepListening({ api }) {
	api.elements.registry["converse-reactions"].prototype.initialize = function () {
		if (this.hasUpdated)
			this.updated(new Set(["model"]));
	};
}

export function foldChanges(_converse) {
	const { api, exports } = _converse;
	let lookups = Promise.resolve();

	// An edit whose message is in no archive would never be seen, so it takes that message's place.
	async function showIfOrphan(chat, model) {
		const key = idKey(_converse, chat), change = model.get("change");

		await chat.msg_chain;
		if (!model.collection)
			return;
		const original = change[key] && await findOriginal(api, chat, change[key], change.replace_id,
			change.from).catch(console.warn);

		if (!model.collection)
			return;
		if (original)
			return model.save({ has_original: true });
		model.destroy();
		const { [key]: id, replace_id, ...attrs } = change;

		await chat.queueMessage({ ...attrs, id: "edit " + model.id, msgid: replace_id,
			older_versions: {}, aliases: idsOf(change, key),
			...id && { applied: { edit: { id, time: change.time } } } });
	}

	function lookUp(chat, model) {
		if (isWaiting(model) && isEdit(model.get("change")) && !model.get("has_original"))
			lookups = lookups.then(() => showIfOrphan(chat, model)).catch(console.warn);
	}

	async function onChange(chat, change) {
		const key = idKey(_converse, chat), message = targetOf(_converse, chat, change);
		const id = "change " + (change[key] ?? change.id), { time, is_archived, is_delayed } = change;

		if (!isRoom(chat))
			chat.handleReceipt(change);
		if (message)
			apply(_converse, chat, message, change);
		else if (!chat.messages.get(id))
			lookUp(chat, await chat.createMessage({ type: "change", change, id, origin_id: id,
				time, is_archived, is_delayed, [key]: change[key] }));
	}

	for (const { prototype } of [exports.ChatBox, exports.MUC]) {
		const { onMessage } = prototype;

		prototype.onMessage = async function (attrs) {
			const isOwn = attrs.sender === "me";
			const kept = isOwn && this.messages.get(attrs.origin_id);

			if (attrs instanceof Error || (isRoom(this) && attrs.type === "chat"))
				return onMessage.call(this, attrs);
			if (kept && kept.get("change"))
				kept.trigger("copied", kept, attrs.origin_id);
			// The user's device can't decrypt what it has encrypted.
			if (attrs.is_error && isOwn && attrs.origin_id?.endsWith(":" + REACTION_SUFFIX))
				return;
			if (attrs.is_error && !isOwn)
				return onMessage.call(this, { ...attrs, replace_id: undefined });
			if (nameOf(attrs))
				return onChange(this, attrs);
			const known = attrs.is_tombstone && await this.getDuplicateMessage(attrs);

			if (known)
				erase(this, known, attrs);
			await onMessage.call(this, attrs);
			applyWaiting(_converse, this, attrs);
		};
	}
	// The room's copy of the user's own message would bring back its first text.
	const { isMUCReflectedMessage } = exports.MUC.prototype;
	exports.MUC.prototype.isMUCReflectedMessage = function (message, attrs) {
		return !message.get("edited") && !message.isRetracted() &&
			isMUCReflectedMessage.call(this, message, attrs);
	};
	// Converse overlooks two kinds of duplicates: a message that has been edited since, and one that was
	// written in an earlier session.
	api.listen.on("getDuplicateMessageQueries", (chat, queries, attrs) => {
		const known = chat.messages.find((m) => m.get("edited") && m.get("msgid") === attrs.msgid
			? isSameAuthor(chat, m.attributes, attrs)
			: attrs.sender === "me" && m.get("sender") === "me" &&
				m.id === (attrs.origin_id ?? attrs.msgid));

		return known ? [...queries, { id: known.id }] : queries;
	});
	// Converse notifies of no forwarded message.
	for (const event of ["parseMessage", "parseMUCMessage"])
		api.listen.on(event, (_, attrs) => nameOf(attrs) ? { ...attrs, is_forwarded: true } : attrs);
	api.listen.on("afterMessagesFetched", (chat) => chat.messages.forEach((m) => lookUp(chat, m)));
	draw(_converse);
	keepListening(_converse);
}
