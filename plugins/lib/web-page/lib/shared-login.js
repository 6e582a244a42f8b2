// The login that the chat and the account page share: a limited session, in localStorage.
//
// On a shared computer it is encrypted with a pad in a cookie, which the browser deletes when it closes.

import { forgetChatCopies, forgetUnsent, unsentEntries } from "./chat-copies.js";
import { byPassword, bySession, request } from "./request.js";
import { applyPad, padFor, parse, storage } from "./storage.js";

const KEY = "meerkat login", COOKIE = "meerkat-pad", ROUTE = new URL("../session", import.meta.url);
// The name of a login that has ended without a logout. The chat's messages wait for her next login, since
// some exist nowhere else.
const ENDED = "meerkat ended";

let login = null;

function read() {
	const stored = parse(storage("localStorage")?.getItem(KEY));
	const pad = document.cookie.match(`(?:^|; )${COOKIE}=([\\d.]+)`)?.[1];

	if (typeof stored?.name !== "string" || typeof stored.session !== "string")
		return null;
	if (!stored.isTemporary)
		return stored;
	return pad ? { ...stored, session: applyPad(stored.session, pad) } : null;
}

// Whose messages the browser may keep, or null.
const owner = () => read()?.name ?? storage("localStorage")?.getItem(ENDED) ?? null;

async function forgetCopies(name) {
	storage("localStorage")?.removeItem(ENDED);
	storage("sessionStorage")?.clear();    // Converse has its session there, and may have its messages.
	forgetUnsent(name);
	await forgetChatCopies(name).catch(console.warn);
}

async function end(ended) {
	try {
		await request("DELETE", ROUTE, bySession(ended));
	} catch (problem) {
		if (problem.status !== 401)
			throw problem;
	}
}

// Replaces the browser's login. If the previous session can't be ended now, it is left to expire.
async function accept({ name, session, byProvider }, isTemporary = false) {
	const previous = read(), former = owner(), pad = padFor(session);

	if (former !== null && former !== name)
		await forgetCopies(former);
	login = { name, session, isTemporary, byProvider };
	if (isTemporary)
		document.cookie = `${COOKIE}=${pad}; Path=/; SameSite=Strict`;
	storage("localStorage")?.setItem(KEY,
		JSON.stringify({ ...login, session: isTemporary ? applyPad(session, pad) : session }));
	if (previous !== null && previous.session !== session)
		await end(previous).catch(console.warn);
}

// Another tab may have logged in meanwhile, and keeps its login.
function forget(keepsCopies = !login?.isTemporary) {
	if (login !== null && read()?.session === login.session) {
		if (keepsCopies)
			storage("localStorage").setItem(ENDED, login.name);
		storage("localStorage").removeItem(KEY);
	}
	login = null;
}

export const sharedLogin = {
	kind: "limited",
	name: () => login?.name ?? null,
	authorization: () => login && bySession(login),
	isTemporary: () => login.isTemporary,
	byProvider: () => login?.byProvider,
	countUnsent: () => unsentEntries(login?.name).length,
	accept,
	forget,
	owner,
	// The API also refuses a valid session: if it is closed to accounts, or on an older node.
	hasEnded: () => request("GET", ROUTE, sharedLogin.authorization())
		.then(() => false, (problem) => problem.status === 401),
	pages: () => request("GET", ROUTE),

	open: async (typed, password, isTemporary) =>
		accept(await request("POST", ROUTE, byPassword(typed, password)), isTemporary),

	// changed() is called when another tab has logged in or out.
	resume(changed) {
		const compare = () => read()?.session !== login?.session && changed();

		login = read();
		addEventListener("storage", ({ key }) => (key === KEY || key === null) && compare());
		addEventListener("pageshow", ({ persisted }) => persisted && compare());
	},

	async close() {
		const name = login?.name;

		try {
			if (login !== null)
				await end(login);
		} finally {
			await Promise.all([name && forgetCopies(name), forget(false)]);
		}
	},
};
