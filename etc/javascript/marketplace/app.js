// The marketplace's page. It draws what the client has whenever that reports a change.

import { ChatClient } from "./meerkat-chat.js";

const $ = (id) => document.getElementById(id);
const me = new URLSearchParams(location.search).get("user") ?? "alice";
const nameOf = (address) => address[0].toUpperCase() + address.slice(1).split("@")[0];

/** Strings become text nodes, so nothing that a user writes is ever read as HTML. */
function h(tag, properties, ...children) {
	const element = Object.assign(document.createElement(tag), properties);
	element.append(...children.flat(2).filter(Boolean));
	return element;
}
const button = (label, onclick, className = "") => h("button", { type: "button", onclick, className }, label);

async function backend(path, method = "GET") {
	const response = await fetch(`/api/${path}?${new URLSearchParams({ user: me })}`, { method });
	const json = await response.json();
	if (!response.ok) throw new Error(json.error);
	return json;
}

const show = (error) => $("problem").replaceChildren(error?.message ?? "");
addEventListener("unhandledrejection", ({ reason }) => show(reason));
addEventListener("error", ({ error }) => show(error));
addEventListener("click", () => show(null), true);

const { user, url, users, listings } = await backend("market");
const client = new ChatClient({ user, url, token: async () => (await backend("token")).token });
const uploads = new URL(url.replace(/^ws/, "http")).origin;
let chat;

async function open(address) {
	chat = client.chat(address);
	draw();
	$("text").focus();
	await chat.load();
}

const partnerOf = (deal) => deal.members.find(({ jid }) => jid !== user)?.jid;

function summary({ deleted, text, data, files }) {
	if (deleted) return "This message was deleted.";
	return text ?? (typeof data?.offer === "number" ? `Offer: €${data.offer}` : (files[0]?.name ?? "…"));
}

function drawListing({ id, picture, title, price, seller }) {
	const ask = async () => open((await backend(`deals/${id}`, "POST")).chat);
	const about = h("span", {}, h("b", {}, title), h("small", {}, `€${price} · ${nameOf(seller)}`));
	return h("li", {}, h("i", { ariaHidden: true }, picture), about, seller !== me && button("Ask", ask));
}

function drawDeal(deal) {
	const title = [deal.name, nameOf(partnerOf(deal) ?? deal.address)].filter(Boolean).join(" · ");
	const about = h(
		"span",
		{},
		h("b", {}, title),
		h("small", {}, deal.last ? summary(deal.last) : "New chat"),
	);
	const unread = deal.unread > 0 && h("mark", {}, `${deal.unread}`);
	return h(
		"li",
		{},
		button([about, unread], () => open(deal.address), deal === chat ? "current" : ""),
	);
}

function drawFile({ url, name, type }) {
	// A sender can name any URL, and a picture from another site would tell that site who is reading.
	const isPicture = type?.startsWith("image/") && url.startsWith(`${uploads}/`);
	return h(
		"a",
		{ href: url, target: "_blank" },
		isPicture ? h("img", { src: url, alt: name }) : (name ?? url),
	);
}

function drawMessage(message) {
	const { id, from, text, data, files, status, deleted, reactions } = message;
	const [isMine, isOffer, likes] = [from === user, typeof data?.offer === "number", reactions["👍"] ?? []];
	const quoted = chat.messages.find((other) => other.id === message.reply_to);
	const time = new Date(message.time).toLocaleTimeString([], { timeStyle: "short" });
	const state = message.error?.message ?? (message.read_by.length > 0 ? "read" : status);
	const edit = () => {
		const changed = prompt("Your message", text);
		return changed && chat.edit(message, changed);
	};
	const like = () => chat.react(message, likes.includes(user) ? [] : ["👍"]);
	const actions = [
		!isMine && isOffer && button("Accept", () => chat.send({ text: "It's a deal!", reply_to: id })),
		!isMine && button("Like", like),
		isMine && text && status !== "failed" && button("Edit", edit),
		isMine && button("Delete", () => chat.delete(message)),
	];
	const notes = [
		time,
		message.edited && "edited",
		isMine && state,
		likes.length > 0 && `👍 ${likes.length}`,
	];
	return h(
		"li",
		{ className: `${isMine ? "mine" : "theirs"} ${status}` },
		quoted && h("blockquote", {}, summary(quoted)),
		files.map(drawFile),
		(text || files.length === 0) && h("p", { className: isOffer ? "offer" : "" }, summary(message)),
		h("small", {}, notes.filter(Boolean).join(" · "), !deleted && actions),
	);
}

function draw() {
	document.title = `${client.unread > 0 ? `(${client.unread}) ` : ""}${nameOf(me)} · Marketplace`;
	$("status").textContent = $("status").className = client.status;
	$("chats").replaceChildren(...client.chats.map(drawDeal));
	if (!chat) return;

	const partner = partnerOf(chat);
	const presence = partner && `${nameOf(partner)} is ${client.isOnline(partner) ? "online" : "away"}`;
	[$("welcome").hidden, $("chat").hidden] = [true, false];
	$("older").hidden = !chat.hasOlder;
	$("title").replaceChildren(chat.name ?? "Chat", h("small", {}, presence));
	$("messages").replaceChildren(...chat.messages.map(drawMessage));
	$("typing").textContent = chat.typists.map((typist) => `${nameOf(typist)} is typing…`).join(" ");
	if (!document.hidden && client.status === "online") chat.markRead();
}

$("composer").onsubmit = (event) => {
	event.preventDefault();
	chat.send($("text").value);
	$("text").value = "";
};
$("text").oninput = () => chat.typing();
$("older").onclick = () => chat.loadOlder();
$("offer").onclick = () => {
	const offer = Number(prompt("Your offer in euros"));
	if (offer > 0) chat.send({ data: { offer } });
};
$("attach").onclick = () => $("file").click();
$("file").onchange = async ({ target }) => {
	const [to, file] = [chat, target.files[0]];
	target.value = "";
	await to.send({ files: [await client.upload(file)] });
};

const others = users.filter((other) => other !== me);
const tabs = others.map((other) => h("a", { href: `?user=${other}`, target: other }, nameOf(other)));
$("users").append("You are ", h("b", {}, nameOf(me)), ". Open a tab as", ...tabs);
$("listings").append(...listings.map(drawListing));

document.addEventListener("visibilitychange", draw);
client.on("change", draw);
client.on("error", show);
await client.connect();
