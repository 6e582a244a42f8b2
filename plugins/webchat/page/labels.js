// Gives names to those of Converse's controls that a screen reader or a keyboard could not use, and
// to the picture in its viewer.

import { t } from "./lib/parts.js";

function label() {
	for (const arrow of document.querySelectorAll("converse-controlbox-navback > :not([role])")) {
		Object.assign(arrow, { role: "button", tabIndex: 0, ariaLabel: t("back") });
		arrow.addEventListener("keydown", ({ key }) => ["Enter", " "].includes(key) && arrow.click());
	}
	for (const arrow of document.querySelectorAll(".sidebar-occupant .back-button"))
		arrow.ariaLabel = arrow.nextElementSibling?.textContent;
	// Their labels name the field, where HTML wants an id.
	for (const text of document.querySelectorAll(".modal label[for]"))
		if (text.control === null)
			text.parentElement.querySelector("input:not([type=hidden])")
				?.setAttribute("aria-label", text.textContent);
	for (const item of document.querySelectorAll("converse-muc-occupant-list-item > li:not([role])")) {
		item.role = "none";
		item.parentElement.role = "listitem";
	}
	for (const dialog of document.querySelectorAll(".modal"))
		dialog.ariaLabel = dialog.querySelector(".modal-title")?.textContent;
}

// Converse leaves some characters of the file's name encoded.
function namePictures(api) {
	const { prototype } = api.elements.registry["converse-image-modal"], { getModalTitle } = prototype;

	prototype.getModalTitle = function () {
		const title = getModalTitle.call(this);

		try {
			const name = new URL(this.src).pathname.split("/").pop();

			title.values.splice(-1, 1, this.filename || decodeURIComponent(name));
		} catch {
			// The address has a stray "%".
		}
		return title;
	};
}

export function addLabels(api) {
	new MutationObserver(label).observe(document.body, { childList: true, subtree: true });
	namePictures(api);
}
