// The marketplace's page. It draws what the client has whenever that reports a change.

import { h, patch } from "./dom.js";
import { ChatClient } from "./meerkat-chat.js";

const $ = (id) => document.getElementById(id);
const me = new URLSearchParams(location.search).get("user") ?? "alice";
const button = (label, onclick, className = "") =>
	h("button", { type: "button", key: typeof label === "string" && label, onclick, className }, label);
const euros = (amount) => `€${amount.toFixed(Number.isInteger(amount) ? 0 : 2)}`;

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
const token = async () => (await backend("token")).token;
const client = new ChatClient({ user, url, token, storage: localStorage });
const uploads = new URL(url.replace(/^ws/, "http")).origin;
const nameOf = (address) => client.profile(address).name ?? address.split("@")[0];
const draftKey = () => `draft ${user} ${chat.address}`;
let chat;

/** The URL names the open chat, so that it stays open at a reload, and a phone's back button closes it. */
async function follow() {
	chat = location.hash ? client.chat(decodeURIComponent(location.hash.slice(1))) : undefined;
	draw();
	if (!chat) return;
	$("text").value = sessionStorage.getItem(draftKey()) ?? "";
	$("text").focus();
	await chat.load();
}

function open(address) {
	if (address !== chat?.address) history.pushState(null, "", `#${encodeURIComponent(address ?? "")}`);
	return follow();
}

const partnerOf = (deal) => deal.members.find(({ jid }) => jid !== user)?.jid;

function summary({ deleted, text, data, files }) {
	if (deleted) return "This message was deleted.";
	return (
		text ?? (typeof data?.offer === "number" ? `Offer: ${euros(data.offer)}` : (files[0]?.name ?? "…"))
	);
}

function drawListing({ id, picture, title, price, seller }) {
	const ask = async () => open((await backend(`deals/${id}`, "POST")).chat);
	const about = h("span", {}, h("b", {}, title), h("small", {}, `${euros(price)} · ${nameOf(seller)}`));
	return h(
		"li",
		{ key: id },
		h("i", { ariaHidden: true }, picture),
		about,
		seller !== user && button("Ask", ask),
	);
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
		{ key: deal.address },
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

const isAcceptance = (message) => message.client_id === `accept-${message.reply_to}` && !message.error;

function drawMessage(message) {
	const { id, from, text, data, files, status, deleted, reactions } = message;
	const [isMine, isOffer, likes] = [from === user, typeof data?.offer === "number", reactions["👍"] ?? []];
	const quoted = chat.messages.find((other) => other.id === message.reply_to);
	const isAccepted =
		isOffer &&
		chat.messages.some((other) => other.reply_to === id && other.from !== from && isAcceptance(other));
	const isBinding = isAccepted || isAcceptance(message);
	const time = new Date(message.time).toLocaleTimeString([], { timeStyle: "short" });
	const state = message.error?.message ?? (message.read_by.length > 0 ? "read" : status);
	const edit = () => {
		const changed = prompt("Your message", text);
		return changed && chat.edit(message, changed);
	};
	const like = () => chat.react(message, likes.includes(user) ? [] : ["👍"]);
	// With the same client_id, a second click or tab makes no second message.
	const accept = () => chat.send({ text: "It's a deal!", reply_to: id, client_id: `accept-${id}` });
	const actions = [
		!isMine && isOffer && !isAccepted && button("Accept", accept),
		!isMine && button("Like", like),
		isMine && text && status !== "failed" && !isBinding && button("Edit", edit),
		isMine && !isBinding && button("Delete", () => chat.delete(message)),
	];
	const notes = [
		time,
		message.edited && "edited",
		isAccepted && "accepted",
		isMine && state,
		likes.length > 0 && `👍 ${likes.length}`,
	];
	return h(
		"li",
		{ key: `${from} ${message.client_id}`, className: `${isMine ? "mine" : "theirs"} ${status}` },
		quoted && h("blockquote", {}, summary(quoted)),
		files.map(drawFile),
		(text || files.length === 0) && h("p", { className: isOffer ? "offer" : "" }, summary(message)),
		h("small", {}, notes.filter(Boolean).join(" · "), !deleted && actions),
	);
}

function drawUsers() {
	const tab = (other) => {
		const [name] = other.split("@");
		return h("a", { key: name, href: `?user=${name}`, target: name }, nameOf(other));
	};
	const tabs = users.filter((other) => other !== user).map(tab);
	return h("span", {}, "You are ", h("b", {}, nameOf(user)), ". Open a tab as", tabs);
}

function draw() {
	document.title = `${client.unread > 0 ? `(${client.unread}) ` : ""}${nameOf(user)} · Marketplace`;
	// What has kept the client from connecting is over.
	if (client.status === "online" && $("status").className !== "online") show(null);
	$("status").textContent = $("status").className = client.status;
	patch($("users"), [drawUsers()]);
	patch($("listings"), listings.map(drawListing));
	patch($("chats"), client.chats.map(drawDeal));
	[$("welcome").hidden, $("chat").hidden] = [!!chat, !chat];
	if (!chat) return;

	const partner = partnerOf(chat);
	const presence = partner && `${nameOf(partner)} is ${client.isOnline(partner) ? "online" : "away"}`;
	$("older").hidden = !chat.hasOlder;
	$("elsewhere").textContent = client.unread - chat.unread || "";
	$("title").replaceChildren(chat.name ?? "Chat", h("small", {}, presence));
	patch($("messages"), chat.messages.map(drawMessage));
	$("typing").textContent = chat.typists.map((typist) => `${nameOf(typist)} is typing…`).join(" ");
	if (!document.hidden && client.status === "online") chat.markRead();
}

$("composer").onsubmit = (event) => {
	event.preventDefault();
	chat.send($("text").value);
	$("text").value = "";
	sessionStorage.removeItem(draftKey());
};
$("text").oninput = () => {
	sessionStorage.setItem(draftKey(), $("text").value);
	chat.typing();
};
$("back").onclick = () => open();
$("older").onclick = () => chat.loadOlder();
$("offer").onclick = () => {
	const answer = prompt("Your offer in euros");
	if (!answer) return;
	// "1.200" is refused, since it means different amounts in different countries.
	const offer = Number(/^[\s€]*(\d{1,9}([.,]\d\d?)?)[\s€]*$/.exec(answer)?.[1].replace(",", "."));
	if (offer > 0) chat.send({ data: { offer } });
	else show(new Error(`"${answer}" is not an amount. Write it like 120 or 120,50.`));
};
$("attach").onclick = () => $("file").click();
$("file").onchange = async ({ target }) => {
	const [to, file] = [chat, target.files[0]];
	target.value = "";
	await to.send({ files: [await client.upload(file)] });
};

addEventListener("popstate", follow);
document.addEventListener("visibilitychange", draw);
client.on("change", draw);
client.on("error", show);
await Promise.all([client.connect(), follow()]);
