// The files that the user has uploaded.

import { button, bytes, dialog, el, pagedTable, t, tell, when } from "./lib/parts.js";
import { ask, get, part } from "./lib/server.js";

const link = (file) => el("a", { href: file.url, target: "_blank", rel: "noreferrer" }, file.name);

export const files = {
	async draw({ me, refresh }) {
		const remove = (file) => dialog({
			title: t("delete"), text: t("file_question", { name: file.name }), kind: "danger",
			async action() {
				await ask("DELETE", `${me.path}/files/${part(file.id)}`);
				tell(t("done"));
				await refresh();
			},
		});
		const columns = [
			[t("file"), link, "wide"],
			[t("uploaded"), (f) => f.time && when(f.time)],
			[t("expires"), (f) => f.expires ? when(f.expires) : t("never")],
			[t("size"), (f) => bytes(f.bytes), "number"],
			me.features.deletion &&
				["", (f) => button(t("delete"), () => remove(f), "small danger"), "act"],
		].filter(Boolean);

		return [t("page_files"), el("p", {}, t(me.features.deletion ? "files_help" : "files_kept")),
			el("section", { id: "files" }, await pagedTable(t("upload: files"), columns,
				(after) => get(me.path + "/files", { after }), t("nothing_stored")))];
	},
};
