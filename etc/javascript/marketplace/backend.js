// The marketplace's backend. It makes accounts and one group for each deal, and signs login tokens.
// No message passes through it.

import { createHmac } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";

const { PORT, MEERKAT_URL, MEERKAT_DOMAIN, MEERKAT_API_TOKEN, MEERKAT_LOGIN_SECRET } = process.env;
const NAMES = { alice: "Alice", bob: "Bob", carol: "Carol" };
const USERS = Object.keys(NAMES);
const LISTINGS = [
	{ id: "bike", picture: "🚲", title: "City bike", price: 140, seller: "bob" },
	{ id: "guitar", picture: "🎸", title: "Electric guitar", price: 220, seller: "carol" },
	{ id: "camera", picture: "📷", title: "Film camera", price: 65, seller: "alice" },
];
const FILES = {
	"/": ["index.html", "text/html"],
	"/app.js": ["app.js", "text/javascript"],
	"/dom.js": ["dom.js", "text/javascript"],
	"/style.css": ["style.css", "text/css"],
	"/meerkat-chat.js": [import.meta.resolve("meerkat-chat/browser"), "text/javascript"],
};
const address = (name) => `${name}@${MEERKAT_DOMAIN}`;

/** Calls the REST API. It is no error here if the group or the member exists already. */
async function meerkat(method, path, body) {
	const headers = { authorization: `Bearer ${MEERKAT_API_TOKEN}`, "content-type": "application/json" };
	const response = await fetch(`${MEERKAT_URL}/api/v1/${path}`, {
		method,
		headers,
		body: JSON.stringify(body),
	});
	const answer = await response.text();
	const exists = response.status === 409 || answer.includes("would change nothing");
	if (!response.ok && !exists) throw new Error(`${method} ${path}: ${answer}`);
}

/** A JSON Web Token for ten minutes. */
function sign(name) {
	const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");
	const claims = { sub: name, aud: "chat", exp: Math.floor(Date.now() / 1000) + 600 };
	const text = `${encode({ alg: "HS256", typ: "JWT" })}.${encode(claims)}`;
	return `${text}.${createHmac("sha256", MEERKAT_LOGIN_SECRET).update(text).digest("base64url")}`;
}

/** A group of two, so that the same people have a separate chat for each listing. */
async function openDeal({ id, title, seller }, buyer) {
	const room = `${id}.${buyer}@muclight.${MEERKAT_DOMAIN}`;
	await meerkat("POST", "light-rooms", { room, owner: address(seller), fields: [`roomname=${title}`] });
	await meerkat("PUT", `light-rooms/${room}/affiliations`, { jid: address(buyer), affiliation: "member" });
	// Contacts see whether the other one is online.
	const contact = `accounts/${address(buyer)}/contacts/${address(seller)}`;
	await meerkat("PUT", `${contact}/subscription`, { subscription: "both" });
	return room;
}

/** Returns the JSON answer, or nothing if there is no such route. */
async function answer(method, { pathname, searchParams }) {
	// This example believes the URL. A real app must take the user from its own login session.
	const name = USERS.find((user) => user === searchParams.get("user"));
	const listing = LISTINGS.find(({ id, seller }) => pathname === `/api/deals/${id}` && seller !== name);
	const url = `${MEERKAT_URL.replace(/^http/, "ws")}/xmpp-websocket`;
	const listings = LISTINGS.map((one) => ({ ...one, seller: address(one.seller) }));
	if (!name) return;
	if (pathname === "/api/market") return { user: address(name), url, users: USERS.map(address), listings };
	if (pathname === "/api/token") return { token: sign(name) };
	if (method === "POST" && listing) return { chat: await openDeal(listing, name) };
}

// This creates or updates an account and its profile. It needs no password, since users log in by token.
for (const name of USERS) await meerkat("PUT", `accounts/${address(name)}`, { name: NAMES[name] });

createServer(async (request, response) => {
	const send = (status, type, body) =>
		response.writeHead(status, { "content-type": type, "cache-control": "no-store" }).end(body);
	try {
		const url = new URL(request.url, "http://localhost");
		const [file, type] = FILES[url.pathname] ?? [];
		if (file) return send(200, type, await readFile(new URL(file, import.meta.url)));
		const json = await answer(request.method, url);
		send(
			json ? 200 : 404,
			"application/json",
			JSON.stringify(json ?? { error: "There is no such page or user." }),
		);
	} catch (error) {
		console.error(error);
		send(
			502,
			"application/json",
			JSON.stringify({ error: "The chat server has failed. Please try again." }),
		);
	}
}).listen(PORT, "127.0.0.1", () => console.log(`Open http://localhost:${PORT}/`));
