// Stores files on the server (XEP-0363).

import xml from "@xmpp/xml";
import type { Host } from "./chat.js";
import { ChatError } from "./errors.js";
import { domainOf } from "./form.js";
import { check, checkText } from "./input.js";
import { ask, DISCO } from "./queries.js";
import type { Session } from "./session.js";
import type { Attachment } from "./types.js";

const UPLOAD = "urn:xmpp:http:upload:0";

async function findUploadService(session: Session, user: string): Promise<string> {
	const discover = async (to: string | undefined, kind: string, child: string) => {
		const payload = xml("query", { xmlns: `${DISCO}#${kind}` });
		const { answer } = await ask(session, "disco", {
			what: "The list of services",
			type: "get",
			to,
			payload,
		});
		return answer.getChild("query")?.getChildren(child) ?? [];
	};
	const services = await discover(domainOf(user), "items", "item");
	try {
		// All at once, so that a gateway which is down delays nothing.
		return await Promise.any(
			services.map(async ({ attrs: { jid } }) => {
				const features = await discover(jid, "info", "feature");
				return jid && features.some(({ attrs }) => attrs.var === UPLOAD) ? jid : Promise.reject();
			}),
		);
	} catch (all) {
		const temporary = (all as AggregateError).errors.find((error) => error?.temporary);
		throw temporary ?? new ChatError("unsupported", "The server needs the plugin upload.");
	}
}

async function requestSlot(
	session: Session,
	to: string,
	file: { name: string; type: string; size: number },
	isForProfile: boolean,
): Promise<{ put: string; get: string; headers: [string, string][] }> {
	const attrs = { xmlns: UPLOAD, filename: file.name, size: String(file.size), "content-type": file.type };
	const what = `The upload of ${file.name}`;
	const purpose = isForProfile && xml("profile", { xmlns: "urn:xmpp:http:upload:purpose:0" });
	const { answer } = await session.request({
		what,
		type: "get",
		to,
		payload: xml("request", attrs, purpose),
	});
	const [put, get] = ["put", "get"].map((name) => answer.getChild("slot", UPLOAD)?.getChild(name));
	if (!put?.attrs.url || !get?.attrs.url) throw new ChatError("refused", `${what} got no URL from ${to}.`);
	return {
		put: put.attrs.url,
		get: get.attrs.url,
		headers: put.getChildren("header").map((header) => [header.attrs.name ?? "", header.text()]),
	};
}

export class Uploads {
	readonly #host: Host;
	#service?: string;

	constructor(host: Host) {
		this.#host = host;
	}

	/** A file for the profile does not expire. */
	async store(blob: Blob, name: string, isForProfile: boolean): Promise<Attachment> {
		check(blob instanceof Blob, "upload() takes a File or a Blob.");
		check(checkText(name, "The name"), "A Blob needs a name: upload(blob, name).");
		check(blob.size > 0, `${name} is empty, and the server stores no empty files.`);
		const file = { name, type: blob.type || "application/octet-stream", size: blob.size };
		const { put, get, headers } = await this.#host.online(async (session) => {
			this.#service ??= await findUploadService(session, this.#host.user);
			return requestSlot(session, this.#service, file, isForProfile);
		});
		const request = {
			method: "PUT",
			body: blob,
			headers: new Headers([...headers, ["content-type", file.type]]),
		};
		const response = await fetch(put, request).catch((cause) => {
			throw new ChatError("unreachable", `Can't upload ${name} to ${new URL(put).origin}: ${cause}`, {
				cause,
			});
		});
		await response.body?.cancel();
		if (response.ok) return { url: get, ...file };
		const temporary = response.status >= 500;
		throw new ChatError("refused", `The upload of ${name} got HTTP status ${response.status}.`, {
			temporary,
		});
	}
}
