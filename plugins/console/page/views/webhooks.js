// Secret URLs with which programs post to a room.

import { row, t, table, when } from "../lib/parts.js";
import { get, list, maybe, named, part } from "../lib/server.js";
import { addressField, change, dialogButton, forDomain, fullAddress, note, removeButton, showLink } from "../common.js";

export const forDomains = true, plugin = "webhook";

const createButton = (ctx, service) => dialogButton(t("create_webhook"), {
	fields: [addressField("room", t("room"), { placeholder: "team@" + service }), ["name", t("webhook_name")]],
	action: async ({ room, name }) => {
		const { url } = await change(ctx, "POST", "/webhooks/" + part(fullAddress(room, service)), { name });
		showLink(name, url, note(t("webhook_help")));
	} }, "main");

export const draw = (ctx) => forDomain(ctx, t("page_webhooks"), async (domain, path) => [
	row(createButton(ctx, (await maybe(get(path + "/room-service")))?.address ?? domain)),
	table(null, [[t("name"), (w) => w.name, "wide"], [t("room"), (w) => w.room, "wide"], [t("created"), (w) => when(w.created)],
		[t("created_by"), (w) => w.maker, "wide"],
		["", (w) => removeButton(t("revoke"), t("revoke_help"),
			() => change(ctx, "DELETE", named("/webhooks/" + part(w.room), "name", w.name))), "act"]],
	await list("/webhooks/" + part(domain)), t("no_webhooks"))]);
