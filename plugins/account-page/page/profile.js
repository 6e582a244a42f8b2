// The user's name and picture, in her vCard (XEP-0054). Its elements never become part of the page.

import { button, el, field, form, reporting, row, t, tell } from "./lib/parts.js";
import { Problem, ask, get } from "./lib/server.js";

const NS = "vcard-temp";
const PICTURE_PIXELS = 192;

const childrenOf = (parent, name) => Array.from(parent?.children ?? []).filter((e) => e.localName === name);
const textOf = (parent, name) => childrenOf(parent, name)[0]?.textContent ?? "";

// Replaces the children of that name. content is a text, {NAME: text}, or nothing.
function put(parent, name, content) {
	childrenOf(parent, name).forEach((e) => e.remove());
	if (!content)
		return;
	const e = parent.appendChild(parent.ownerDocument.createElementNS(NS, name));
	if (typeof content === "string")
		e.textContent = content;
	else
		Object.entries(content).forEach(([key, text]) => put(e, key, text));
}

async function load(me) {
	const { text } = await get(me.path + "/vcard").catch((problem) =>
		problem.status === 404 ? { text: `<vCard xmlns="${NS}"/>` } : Promise.reject(problem));
	return new DOMParser().parseFromString(text, "application/xml").documentElement;
}

// The middle square of an image. Drawing it anew also drops metadata, such as where a photo was taken.
async function photoOf(file) {
	const image = await createImageBitmap(file).catch(() => {
		throw new Problem(400, "invalid", t("picture_invalid"));
	});
	const side = Math.min(image.width, image.height);
	const canvas = el("canvas", { width: PICTURE_PIXELS, height: PICTURE_PIXELS });
	const pen = canvas.getContext("2d");

	pen.fillStyle = "white";
	pen.fillRect(0, 0, PICTURE_PIXELS, PICTURE_PIXELS);
	pen.imageSmoothingQuality = "high";
	pen.drawImage(image, (image.width - side) / 2, (image.height - side) / 2, side, side,
		0, 0, PICTURE_PIXELS, PICTURE_PIXELS);
	return { TYPE: "image/jpeg", BINVAL: canvas.toDataURL("image/jpeg", 0.85).split(",")[1] };
}

const nameOf = (vcard) => textOf(vcard, "FN") || textOf(vcard, "NICKNAME");
const pictureOf = (vcard) => textOf(childrenOf(vcard, "PHOTO")[0], "BINVAL").replace(/\s/g, "");

export const profile = {
	async draw({ me, refresh }) {
		const shown = await load(me), picture = pictureOf(shown);
		// Browsers recognize the other raster formats by their content.
		const src = "data:image/jpeg;base64," + picture;
		const save = async (fields) => {
			// An app may have changed other fields meanwhile.
			const vcard = await load(me);
			Object.entries(fields).forEach(([name, content]) => put(vcard, name, content));
			await ask("PUT", me.path + "/vcard", {
				vcard: new XMLSerializer().serializeToString(vcard),
				..."FN" in fields && { "publish-name": true },
			});
			const stored = await load(me);
			const isTaken = [nameOf, pictureOf].every((of) => of(stored) === of(vcard));
			tell(t(isTaken ? "done" : "profile_managed"));
			await refresh();
		};
		const choose = ({ target: { files: [file] } }) =>
			file && reporting(async () => save({ PHOTO: await photoOf(file) }));

		return [t("page_profile"), el("p", {}, t("profile_help")),
			el("section", { class: "sheet", id: "name" }, form({
				fields: [["fn", t("profile_name"), { value: nameOf(shown), required: false,
					maxlength: 200, autocomplete: "name" }]],
				submit: t("save"),
				action: ({ fn }) => save({ FN: fn.trim(), NICKNAME: fn.trim() }),
			})),
			el("section", { class: "sheet", id: "picture" }, el("h2", {}, t("picture")),
				picture && row(el("img", { src, alt: t("picture"), width: 96 }),
					button(t("picture_remove"), () => save({ PHOTO: null }), "danger")),
				field(t("picture_choose"),
					{ type: "file", accept: "image/*", change: choose }))];
	},
};
