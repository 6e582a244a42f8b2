// The rooms of a domain.

import { pagedTable, row, t } from "../lib/parts.js";
import { ask, get } from "../lib/server.js";
import { PAGE, addressField, dialogButton, forDomain, fullAddress, go, link, optional } from "../common.js";
import { drawRoom } from "./room.js";

export const forDomains = true, plugin = "muc";

const createButton = (me, domain, service) => dialogButton(t("create_room"), {
	fields: [addressField("room", t("address"), { placeholder: "team@" + service }),
		["roomname", t("room_roomname"), optional],
		addressField("owner", t("affiliation_owner"), { value: me.name.includes("@") ? me.name : "",
			placeholder: "alice@" + domain }),
		["membersonly", t("room_membersonly"), { type: "checkbox", checked: true }],
		["publicroom", t("room_publicroom"), { type: "checkbox" }]],
	action: async ({ room, owner, ...fields }) => {
		// Clients encrypt only in rooms whose members see each other's addresses.
		if (fields.membersonly)
			fields.whois = "anyone";
		await ask("POST", "/rooms", { room: fullAddress(room, service), owner: fullAddress(owner, domain), fields });
		go("rooms", fullAddress(room, service));
	} }, "main");

export const draw = (ctx) => ctx.rest[0] ? drawRoom(ctx, ctx.rest[0])
	: forDomain(ctx, t("page_rooms"), async (domain, path) => [
		row(createButton(ctx.me, domain, (await get(path + "/room-service")).address)),
		await pagedTable(null, [[t("room"), (r) => link("rooms", r.room), "wide"], [t("room_roomname"), (r) => r.name, "wide"],
			[t("kind"), (r) => t(r.persistent ? "persistent" : "temporary") + (r.public ? "" : ", " + t("hidden"))]],
		(after) => get(path + "/rooms", { after, limit: PAGE }), t("no_rooms"))]);
