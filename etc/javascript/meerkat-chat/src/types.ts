// The public types. Fields of the JSON form have the names that the REST API and webhooks use.

import type { ChatError } from "./errors.js";

export interface Options {
	/** The user's address, such as `alice@example.org`. */
	user: string;
	/** Gets a login token from your backend. It is called for each connection. */
	token: () => string | Promise<string>;
	/** The server's WebSocket. The default is `wss://DOMAIN/xmpp-websocket`. */
	url?: string;
	/** The domain of groups. The default is `muclight.DOMAIN`. */
	groupDomain?: string;
	/** Milliseconds after which a silent connection or a request is given up. The default is 45,000. */
	timeout?: number;
	/** Keeps unsent messages across a reload, such as `localStorage`. */
	storage?: OutboxStorage;
	/** The REST API, by which an owner deletes others' messages. The default is `/api/v1` at the host of `url`. */
	apiUrl?: string;
}

/** The part of a browser's `Storage` that the library uses. */
export interface OutboxStorage {
	readonly length: number;
	key(index: number): string | null;
	getItem(key: string): string | null;
	setItem(key: string, value: string): void;
	removeItem(key: string): void;
}

export type Status = "offline" | "connecting" | "online";

export interface Events {
	/** Something has changed that you may be showing. */
	change: () => void;
	/** Somebody else's message has arrived. */
	message: (message: Message, chat: Chat) => void;
	/** An entry of any kind has arrived that this client has not sent. */
	entry: (entry: Entry, chat: Chat) => void;
	/** Something has failed that no call is waiting for. */
	error: (error: ChatError) => void;
}

export interface Attachment {
	url: string;
	name: string | null;
	type: string | null;
	size: number | null;
}

/** What you send. It needs `text`, `files` or `data`. */
export interface Draft {
	text?: string | null;
	/** Results of `client.upload()`. */
	files?: (Pick<Attachment, "url"> & Partial<Attachment>)[];
	/** Your app's own JSON object. */
	data?: Record<string, unknown> | null;
	/** The `id` of the message that this one answers. */
	reply_to?: string | null;
	/** Your own unique id. Drafts with the same one make one message. */
	client_id?: string;
}

export interface Header {
	/** What replies, reactions and deletions name. A group gives it; until then it is `client_id`. */
	id: string;
	/** The sender's id, which never changes. */
	client_id: string;
	/** The place in the server's history, if the client knows it yet. */
	cursor: string | null;
	/** The address of the other user or of the group. */
	chat: string;
	type: "direct" | "group";
	from: string;
	/** ISO 8601. It is by this device's clock until the entry is read from the server's history. */
	time: string;
}

export interface Content {
	text: string | null;
	reply_to: string | null;
	data: Record<string, unknown> | null;
	files: Attachment[];
	/** An XMPP app has encrypted it end to end, so its text can't be shown. */
	encrypted: boolean;
	deleted: boolean;
}

export interface Member {
	jid: string;
	role: "owner" | "member" | "none";
}

/** What everybody can read of a person. */
export interface Profile {
	readonly name: string | null;
	/** An http, https or data URL. */
	readonly picture: string | null;
}

export interface OwnProfile extends Profile {
	/** Your app's own JSON object. Only the user and your backend can read it. */
	readonly data: Record<string, unknown> | null;
}

export interface ProfileChanges extends Partial<Omit<OwnProfile, "picture">> {
	/** A file, which the server then keeps for good, or a URL. */
	picture?: Blob | string | null;
}

export interface GroupFields {
	name?: string | null;
	/** Your app's own JSON object. */
	data?: Record<string, unknown> | null;
}

export interface PushDevice {
	/** The address of the push service. The default is `push.DOMAIN`. */
	service?: string;
	/** Your name for the device. A registration replaces the user's earlier one of that name. */
	node: string;
	/** What the service needs, such as `{ service: "fcm", device_id: token }`. */
	options?: Record<string, string>;
	/** Other accounts keep their registrations of this `device_id`. */
	shared?: boolean;
}

export interface Report {
	/** The default is `spam`. */
	reason?: "spam" | "abuse";
	text?: string | null;
}

/** A message that a search has found, in its latest form. An edit does not change its `time`. */
export type SearchResult = Pick<
	Message,
	"chat" | "type" | "from" | "client_id" | "time" | "text" | "files" | "data" | "edited"
>;

export interface Search {
	/** Newest first. */
	readonly results: readonly SearchResult[];
	/** Whether `loadMore()` may find more. */
	readonly hasMore: boolean;
	/** Adds `count` results (30), or the rest. */
	loadMore(count?: number): Promise<void>;
}

/** One event of a chat, as the REST API and webhooks have it. */
export type Entry =
	| (Header & Content & { kind: "message" })
	| (Header & Content & { kind: "edit"; target: string })
	| (Header & { kind: "delete"; target: string })
	| (Header & { kind: "reactions"; target: string; reactions: string[] })
	| (Header & { kind: "read"; target: string })
	| (Omit<Header, "from"> & { kind: "members"; from: null; members: Member[] });

/** A message with its edits, reactions and read positions applied. */
export interface Message extends Header, Content {
	kind: "message";
	/** `sent` means that the server has it. */
	status: "sending" | "sent" | "failed";
	error: ChatError | null;
	edited: boolean;
	/** The users who have reacted, by emoji. */
	reactions: Record<string, string[]>;
	/** The users who have read it, without its author. */
	read_by: string[];
}

/** A conversation with one user or in a group. Its properties are always up to date. */
export interface Chat {
	readonly address: string;
	readonly type: "direct" | "group";
	/** The name of the group or of the other user, or null. */
	readonly name: string | null;
	/** The other user's picture, or null. */
	readonly picture: string | null;
	/** Your app's own data about a group, or null. */
	readonly data: Record<string, unknown> | null;
	/** A group's members. It is empty if the user is not one of them. */
	readonly members: readonly (Member & Profile)[];
	/** Until when it causes no push notifications, in ISO 8601, or null. */
	readonly mutedUntil: string | null;
	readonly archived: boolean;
	/** By address, the `id` of the last message that each person has marked as read. It needs `load()`. */
	readonly readPositions: Readonly<Record<string, string>>;
	readonly unread: number;
	readonly last: Message | null;
	/** The loaded messages and all later ones, oldest first. */
	readonly messages: readonly Message[];
	/** Whether `loadOlder()` may find more. */
	readonly hasOlder: boolean;
	/** Whether the other user is online. The server tells that of contacts, and may of fellow members. */
	readonly online: boolean;
	/** The users who are typing. */
	readonly typists: readonly string[];

	/** Loads history until `messages` has at least `count` messages (30), or all. */
	load(count?: number): Promise<void>;
	/** Loads at least `count` more (30), or the rest. */
	loadOlder(count?: number): Promise<void>;
	/** The message is in `messages` at once. The promise resolves when the server has it. */
	send(draft: string | Draft): Promise<Message>;
	/** Changes the given fields of one of the user's messages. */
	edit(message: string | Message, changes: string | Omit<Draft, "client_id">): Promise<void>;
	/** Deletes a message for everybody, or discards a failed one. Only a group's owner can delete others'. */
	delete(message: string | Message): Promise<void>;
	/** Sets all of the user's reactions to a message. An empty list removes them. */
	react(message: string | Message, reactions: string[]): Promise<void>;
	/** Marks everything as read, or all up to that message. It sends nothing if there is nothing new. */
	markRead(message?: string | Message): Promise<void>;
	/** Tells the others that the user is typing. Call it at each key press. */
	typing(): void;
	/** Stops push notifications for so many seconds, by default for good. 0 ends that. */
	mute(seconds?: number): Promise<void>;
	/** Sets `archived`, by default to true. A new message sets it to false. */
	archive(isArchived?: boolean): Promise<void>;
	/** Reports somebody else's message to the site's operators. It blocks nobody. */
	report(message: string | Message, report?: Report): Promise<void>;
	/** Finds the first `count` (30) messages of this chat that have all the words. */
	search(words: string, count?: number): Promise<Search>;
	/** Loads history back to a result. Returns its message, or null if that is deleted by now. */
	jumpTo(result: SearchResult): Promise<Message | null>;

	/** Changes the given fields of a group. */
	update(fields: GroupFields): Promise<void>;
	/** Adds a member to a group. Somebody who is in it keeps her role. */
	add(user: string): Promise<void>;
	setRole(user: string, role: "owner" | "member"): Promise<void>;
	remove(user: string): Promise<void>;
	leave(): Promise<void>;
}
