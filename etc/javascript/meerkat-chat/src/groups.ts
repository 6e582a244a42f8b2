// Requests to groups (MUC Light). Those that change something may be repeated after a lost answer.

import xml, { type Child, type Element } from "@xmpp/xml";
import { ChatError } from "./errors.js";
import { parseObject, readMembers } from "./form.js";
import { children, hasReason, isNotFound } from "./queries.js";
import type { Session } from "./session.js";
import type { GroupFields, Member } from "./types.js";

const LIGHT = "urn:xmpp:muclight:0";

export interface Group extends Required<GroupFields> {
	members: Member[];
}

/** Null if the user is not a member. */
export async function readGroup(session: Session, to: string): Promise<Group | null> {
	const payload = xml("query", { xmlns: `${LIGHT}#info` });
	try {
		const { answer } = await session.request({ what: `The group ${to}`, type: "get", to, payload });
		const info = answer.getChild("query");
		const fields = info?.getChild("configuration");
		return {
			name: fields?.getChildText("roomname") ?? null,
			data: parseObject(fields?.getChildText("data")),
			members: readMembers(info?.getChild("occupants")),
		};
	} catch (error) {
		if (isNotFound(error)) return null;
		throw error;
	}
}

const writeFields = ({ name, data }: GroupFields): Child =>
	children(
		{ roomname: name === null ? "" : name, data: data === null ? "" : data && JSON.stringify(data) },
		(field, value) => xml(field, {}, value),
	);

const writeMember = ({ jid, role }: Member): Element => xml("user", { affiliation: role }, jid);

/** `advice` explains the server's `not-allowed`, which may come without a text. */
async function change(session: Session, to: string, what: string, payload: Element, advice: string) {
	try {
		await session.request({ what, type: "set", to, payload });
	} catch (cause) {
		if (!hasReason(cause, "not-allowed")) throw cause;
		throw new ChatError("refused", `${cause.message}. ${advice}`, { reason: "not-allowed", cause });
	}
}

/** `to` is random, so a group that has this address is from an earlier attempt. */
export async function createGroup(session: Session, to: string, fields: GroupFields, users: string[]) {
	const payload = xml(
		"query",
		{ xmlns: `${LIGHT}#create` },
		xml("configuration", {}, writeFields(fields)),
		xml(
			"occupants",
			{},
			users.map((jid) => writeMember({ jid, role: "member" })),
		),
	);
	const advice = "This site leaves creating groups to its backend.";
	await change(session, to, "The new group", payload, advice).catch((error) => {
		if (!hasReason(error, "conflict")) throw error;
	});
}

export function configureGroup(session: Session, to: string, fields: GroupFields): Promise<void> {
	const payload = xml("query", { xmlns: `${LIGHT}#configuration` }, writeFields(fields));
	return change(session, to, `The change of ${to}`, payload, "Only an owner or the backend may do that.");
}

/** Gives the user the role that `decide` returns for her present one. */
export async function changeRole(
	session: Session,
	to: string,
	jid: string,
	decide: (role: Member["role"]) => Member["role"],
): Promise<void> {
	const what = `The change of ${jid} in ${to}`;
	const roleIn = (group: Group | null) => group?.members.find((one) => one.jid === jid)?.role ?? "none";
	const group = await readGroup(session, to);
	if (!group)
		throw new ChatError("refused", `The user is not in the group ${to}.`, { reason: "item-not-found" });
	const [before, role] = [roleIn(group), decide(roleIn(group))];
	if (role === before) return;

	const payload = xml("query", { xmlns: `${LIGHT}#affiliations` }, writeMember({ jid, role }));
	const advice =
		before === "none"
			? "Only an owner may add members, or this site leaves that to its backend."
			: "Only an owner may do that.";
	await change(session, to, what, payload, advice);
	// The group leaves such a user out without an error.
	if (before === "none" && roleIn(await readGroup(session, to)) === "none")
		throw new ChatError(
			"refused",
			`${jid} was not added. She may have blocked that, or be in too many groups.`,
			{
				reason: "not-acceptable",
			},
		);
}
