// The links of a page's navigation. Views that have a `group` stand below the text "menu_GROUP".

import { el, t } from "./parts.js";

export function menuLinks(views, current) {
	const link = (name) =>
		el("a", { href: "#/" + name, "aria-current": name === current ? "page" : null }, t("page_" + name));
	const links = (group) => Object.keys(views).filter((name) => views[name].group === group).map(link);
	const groups = new Set(Object.values(views).map((view) => view.group));

	return [...groups].flatMap((group) => group === undefined ? links(group)
		: el("div", { role: "group", class: group, "aria-labelledby": "menu-" + group },
			el("b", { id: "menu-" + group }, t("menu_" + group)), links(group)));
}
