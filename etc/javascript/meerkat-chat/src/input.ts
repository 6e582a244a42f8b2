// Checks the arguments that an app passes, since many apps are not written in TypeScript.

import { ChatError } from "./errors.js";
import { isFileUrl, isObject } from "./form.js";
import type { Attachment, Content, Draft, GroupFields, ProfileChanges, PushDevice } from "./types.js";

/** XML can't carry these, and the server would end the connection. */
const FORBIDDEN = /[^\t\n\r -\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u;

export function check(condition: unknown, problem: string): asserts condition {
	if (!condition) throw new ChatError("invalid", problem);
}

export function checkFields(value: unknown, what: string, fields: string[]): void {
	check(isObject(value), `${what} must be an object.`);
	const unknown = Object.keys(value).find((field) => !fields.includes(field));
	check(unknown === undefined, `${what} can't have "${unknown}", only ${fields.join(", ")}.`);
}

/** Null stands for all that is absent or empty. */
export function checkText(value: unknown, what: string): string | null {
	if (value === undefined || value === null) return null;
	check(typeof value === "string", `${what} must be a string.`);
	const code = FORBIDDEN.exec(value)?.[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
	check(code === undefined, `${what} has the character U+${code}, which can't be sent.`);
	return value || null;
}

/** Returns the address as the server spells it. */
export function checkAddress(address: unknown): string {
	check(
		typeof address === "string" &&
			/^[^\s"&'/:<>@]+@[^\s"&'/<>@]+$/.test(address) &&
			!FORBIDDEN.test(address),
		`${JSON.stringify(address)} is not an address. Write it like "alice@example.org".`,
	);
	return address.toLowerCase().normalize("NFC");
}

export function checkCount(count: unknown): void {
	check(typeof count === "number" && count >= 0, "The count must be a number of messages.");
}

function checkFile(file: NonNullable<Draft["files"]>[number]): Attachment {
	const url = checkText(file?.url, "A file's url");
	check(url && isFileUrl(url), "A file needs an http or https url. Pass what client.upload() returns.");
	checkFields(file, "A file", ["url", "name", "type", "size"]);
	const size = file.size ?? null;
	check(
		size === null || (Number.isSafeInteger(size) && size >= 0),
		"A file's size must be a number of bytes.",
	);
	return {
		url,
		name: checkText(file.name, "A file's name"),
		type: checkText(file.type, "A file's type"),
		size,
	};
}

/** Returns a copy, so that later changes of the app's object do not reach the outbox. */
function checkData(data: unknown): Content["data"] {
	if (data === undefined || data === null) return null;
	let json: string;
	try {
		json = JSON.stringify(data);
	} catch (cause) {
		throw new ChatError("invalid", `The data can't be written as JSON: ${cause}`, { cause });
	}
	check(json?.startsWith("{"), "The data must be an object.");
	// JSON has escapes for control characters, but the server reads none for half of a character.
	return JSON.parse(json, (key, value) => {
		for (const text of typeof value === "string" ? [key, value] : [key])
			checkText(text.replace(/\p{Cc}/gu, ""), "The data");
		return value;
	});
}

export function checkContent(draft: Draft): Content {
	check(Array.isArray(draft.files ?? []), "The files must be an array.");
	const [text, data] = [checkText(draft.text, "The text"), checkData(draft.data)];
	const files = (draft.files ?? []).map(checkFile);
	check(text || data || files.length > 0, "A message needs text, files or data.");
	return {
		text,
		reply_to: checkText(draft.reply_to, "reply_to"),
		data,
		files,
		encrypted: false,
		deleted: false,
	};
}

/** A field that is left out stays undefined, which means that it does not change. */
export function checkGroupFields({ name, data }: GroupFields): GroupFields {
	return {
		name: name === undefined ? name : checkText(name, "The name"),
		data: data === undefined ? data : checkData(data),
	};
}

export function checkProfile(profile: ProfileChanges): ProfileChanges {
	checkFields(profile, "A profile", ["name", "picture", "data"]);
	const { picture } = profile;
	const isUrl = typeof picture === "string" && isFileUrl(checkText(picture, "The picture") ?? "");
	check(
		!picture || isUrl || picture instanceof Blob,
		"The picture must be a File, or an http or https url.",
	);
	const { name, data } = checkGroupFields(profile);
	return { name: name && (name.trim() || null), picture, data };
}

export function checkDevice(device: PushDevice, domain: string): PushDevice {
	checkFields(device, "A device", ["service", "node", "options", "shared"]);
	const { service, node, options, shared = false } = device;
	check(checkText(node, "The node"), "A device needs a node, which is your name for it.");
	check(options === undefined || isObject(options), "The options must be an object.");
	for (const [name, value] of Object.entries(options ?? {})) {
		check(checkText(name, "An option's name"), "An option needs a name.");
		checkText(value ?? 0, `The option ${name}`);
	}
	check(typeof shared === "boolean", "shared must be true or false.");
	const copy = options && { ...options };
	return { service: checkText(service, "The service") ?? `push.${domain}`, node, options: copy, shared };
}
