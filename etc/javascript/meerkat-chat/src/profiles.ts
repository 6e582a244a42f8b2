// People's names and pictures, which are in their vCards, and the app's own data about the user.
//
// Nobody tells of a changed vCard, so one is read when the app looks at it, unless that was done a moment ago.

import xml, { type Element } from "@xmpp/xml";
import type { Host } from "./chat.js";
import { ChatError } from "./errors.js";
import { domainOf, isFileUrl, parseObject } from "./form.js";
import { ask, inTurns, isNotFound } from "./queries.js";
import type { Session } from "./session.js";
import type { OwnProfile, Profile } from "./types.js";

const VCARD = "vcard-temp";
const PRIVATE = "jabber:iq:private";
const DATA = "urn:meerkat:profile:0";
/** Milliseconds for which a profile counts as current. */
const FRESH = 300_000;
/** So many are read before connect() returns, and so many at once. */
const FIRST_MAX = 100;
const READING_MAX = 25;

const EMPTY: Profile = Object.freeze({ name: null, picture: null });

function readProfile(card: Element | undefined): Profile {
	const photo = card?.getChild("PHOTO");
	const [url, type, bytes] = ["EXTVAL", "TYPE", "BINVAL"].map(
		(name) => photo?.getChildText(name)?.trim() ?? "",
	);
	const base64 = bytes?.replace(/\s/g, "") ?? "";
	// Browsers find the type of a picture themselves, except SVG, which can have scripts.
	const safeType = /^image\/(png|jpeg|gif|webp|avif)$/.test(type ?? "") ? type : "image/png";
	const inline = /^[A-Za-z0-9+/]+=*$/.test(base64) ? `data:${safeType};base64,${base64}` : null;
	return { name: card?.getChildText("FN")?.trim() || null, picture: url && isFileUrl(url) ? url : inline };
}

async function readCard(session: Session, to?: string): Promise<Element | undefined> {
	const what = `The profile of ${to ?? "the user"}`;
	try {
		const payload = xml("vCard", { xmlns: VCARD });
		return (await ask(session, "vcard", { what, type: "get", to, payload })).answer.getChild("vCard");
	} catch (error) {
		// Others get the same refusal for a missing vCard as for a missing account or plugin.
		const isFinal = error instanceof ChatError && !error.temporary && session.isOpen;
		if (to ? isFinal : isNotFound(error)) return undefined;
		throw error;
	}
}

/** The server replaces a whole vCard, so the other fields are read first. */
async function writeCard(session: Session, { name, picture }: Partial<Profile>): Promise<void> {
	const card = await readCard(session);
	const replaced = [name !== undefined && "FN", picture !== undefined && "PHOTO"];
	const payload = xml(
		"vCard",
		{ ...card?.attrs, xmlns: VCARD },
		name ? xml("FN", {}, name) : null,
		card?.getChildElements().filter((field) => !replaced.includes(field.name)),
		picture ? xml("PHOTO", {}, xml("EXTVAL", {}, picture)) : null,
	);
	await ask(session, "vcard", { what: "The change of the profile", type: "set", payload });
}

/** Stores the JSON text, or without one reads it. */
async function askData(session: Session, json?: string): Promise<OwnProfile["data"]> {
	const payload = xml("query", { xmlns: PRIVATE }, xml("data", { xmlns: DATA }, json));
	const type = json === undefined ? "get" : "set";
	const { answer } = await ask(session, "private", { what: "The profile's data", type, payload });
	return parseObject(answer.getChild("query")?.getChildText("data", DATA));
}

export class Profiles {
	readonly #host: Host;
	readonly #known = new Map<string, Profile>();
	/** When each was last asked for. */
	readonly #askedAt = new Map<string, number>();
	readonly #inTurn = inTurns(READING_MAX);
	/** Changes must not overlap, or one would undo the other. */
	readonly #alone = inTurns(1);

	constructor(host: Host) {
		this.#host = host;
	}

	/** What is known now. A `change` follows if the server has something else. */
	get(user: string): Profile {
		const session = this.#host.session();
		if (session) this.#refresh(session, user);
		return this.#known.get(user) ?? EMPTY;
	}

	/** For a new session. Other domains are left for later, since their servers may not answer. */
	async readFirst(session: Session, users: string[]): Promise<void> {
		const domain = domainOf(this.#host.user);
		const first = [...new Set(users)].filter((user) => domainOf(user) === domain).slice(0, FIRST_MAX);
		this.#askedAt.clear();
		await Promise.all(first.map((user) => this.#known.has(user) || this.#refresh(session, user)));
	}

	async load(user: string): Promise<OwnProfile> {
		return this.#host.online(async (session) => {
			const profile = await this.#read(session, user);
			if (user !== this.#host.user) return { ...profile, data: null };
			const data = await askData(session).catch((error) => {
				if (error.code !== "unsupported") throw error;
				return null;
			});
			return { ...profile, data };
		});
	}

	change({ data, ...card }: Partial<OwnProfile>): Promise<void> {
		return this.#alone(() =>
			this.#host.online(async (session) => {
				if (card.name !== undefined || card.picture !== undefined) {
					await writeCard(session, card);
					const { name } = await this.#read(session, this.#host.user);
					// Such a site stores the rest of a vCard, and gives no error.
					if (card.name !== undefined && card.name !== name)
						throw new ChatError("refused", "This site leaves names to its backend.", {
							reason: "not-allowed",
						});
				}
				if (data !== undefined) await askData(session, data ? JSON.stringify(data) : "");
			}),
		);
	}

	/** After a failure, the profile stays as it was. */
	#refresh(session: Session, user: string): Promise<unknown> | undefined {
		if (Date.now() - (this.#askedAt.get(user) ?? 0) < FRESH) return undefined;
		this.#askedAt.set(user, Date.now());
		return this.#inTurn(() => this.#read(session, user)).catch(() => {});
	}

	async #read(session: Session, user: string): Promise<Profile> {
		const profile = readProfile(await readCard(session, user));
		const known = this.#known.get(user) ?? EMPTY;
		const isSame = profile.name === known.name && profile.picture === known.picture;
		this.#askedAt.set(user, Date.now());
		this.#known.set(user, isSame ? known : profile);
		if (!isSame) this.#host.changed();
		return profile;
	}
}
