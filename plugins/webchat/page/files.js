// Uploads the user's files (XEP-0363). Converse would forget one that has failed.
//
// Until then, a message with the attribute is_upload and the file's name stands for it in the outbox.
// The file itself is only in this page's memory.

import { bytes, el, t } from "./lib/parts.js";
import { conditionOf, refusal } from "./connection.js";

const STALLED_MS = 60000;

function put(slot, file, onProgress) {
	const request = new XMLHttpRequest();
	let timer;
	const watch = () => {
		clearTimeout(timer);
		timer = setTimeout(() => request.abort(), STALLED_MS);
	};

	request.open("PUT", slot.getAttribute("url"));
	request.setRequestHeader("Content-Type", file.type);
	for (const header of slot.querySelectorAll("header[name=Authorization], header[name=Expires]"))
		request.setRequestHeader(header.getAttribute("name"), header.textContent);
	request.upload.onprogress = ({ loaded, total }) => {
		watch();
		onProgress(loaded / total);
	};
	watch();
	request.send(file);
	return new Promise((resolve, reject) => request.onloadend = () => {
		clearTimeout(timer);
		if ([200, 201].includes(request.status))
			resolve();
		else
			reject(request.status ? refusal(t("file_refused"))
				: new Error("the upload was cut off"));
	});
}

// isFinal: another attempt would fail too.
function refusalIn(answer) {
	const limit = answer.querySelector("file-too-large > max-file-size")?.textContent;

	if (limit)
		return Object.assign(refusal(t("file_too_large", { size: bytes(Number(limit)) })),
			{ isFinal: true });
	return refusal(answer.querySelector("error > text")?.textContent ?? t("file_refused"));
}

// Resolves to the attributes of the message that links to the file.
export async function upload({ api, session }, { Strophe: { NS }, stx }, connection, message) {
	const chat = message.collection.chatbox;
	const [service] = await connection.during(() =>
		api.disco.features.get(NS.HTTPUPLOAD, session.get("domain")));

	if (!service)
		throw refusal(t("file_refused"));
	// These two hooks encrypt it.
	const file = await api.hook("beforeFileUpload", chat, message.file);
	const answer = await connection.ask(stx`<iq type="get" to="${service.id}" xmlns="jabber:client">
		<request xmlns="${NS.HTTPUPLOAD}" filename="${file.name}" size="${file.size}"
			content-type="${file.type}"/></iq>`);

	if (conditionOf(answer))
		throw refusalIn(answer);
	await put(answer.querySelector("slot > put"), file, (progress) => message.set({ progress }));
	const url = answer.querySelector("slot > get").getAttribute("url");
	const { body, oob_url } = await api.hook("afterFileUploaded", { file }, { body: url, oob_url: url });

	await api.emojis.initialize();
	return chat.getOutgoingMessageAttributes({ body, oob_url });
}

// Resolves to undefined if the user chooses none.
export function chooseFile() {
	const input = el("input", { type: "file", hidden: true });

	document.querySelector("body > input[type=file]")?.remove();
	document.body.append(input);
	input.click();
	return new Promise((resolve) => input.onchange = input.oncancel = () => {
		input.remove();
		resolve(input.files[0]);
	});
}

export function sendFiles({ exports }, outbox) {
	for (const { prototype } of [exports.ChatBox, exports.MUC])
		prototype.sendFiles = async function (files) {
			for (const file of [...files])
				await outbox.add(this, { ...await this.getOutgoingMessageAttributes(),
					is_upload: true, body: file.name, message: file.name }, file);
		};
}
