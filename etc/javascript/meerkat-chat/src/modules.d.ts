// The parts that this library uses of packages that have no types of their own.

declare module "@xmpp/xml" {
	export interface Element {
		name: string;
		attrs: Record<string, string | undefined>;
		is(name: string, xmlns?: string): boolean;
		getNS(): string | undefined;
		getChild(name: string, xmlns?: string): Element | undefined;
		getChildren(name: string, xmlns?: string): Element[];
		getChildElements(): Element[];
		getChildText(name: string, xmlns?: string): string | null;
		text(): string;
	}
	export type Child = Element | string | null | undefined | false | Child[];
	export default function xml(name: string, attrs?: Element["attrs"], ...children: Child[]): Element;
}

declare module "@xmpp/websocket/lib/Socket.js" {
	export default class Socket {
		url: string;
		connect(url: string): void;
		end(): void;
		_attachSocket(socket: WebSocket): void;
	}
}

declare module "@xmpp/websocket/lib/Connection.js" {
	import type Socket from "@xmpp/websocket/lib/Socket.js";
	import type { Element } from "@xmpp/xml";

	export default class Connection {
		constructor(options: { domain: string });
		timeout: number;
		Socket: typeof Socket;
		socket: Socket | null;
		connect(url: string): Promise<void>;
		open(options: { domain: string }): Promise<void>;
		restart(): Promise<void>;
		send(element: Element): Promise<void>;
		write(text: string): Promise<void>;
		on(event: "element", listener: (element: Element) => void): void;
		on(event: "error", listener: (error: Error) => void): void;
		on(event: "close" | "disconnect", listener: () => void): void;
		_onElement(element: Element): void;
		emit(event: "element", element: Element): void;
	}
}

declare module "ws" {
	const NodeWebSocket: typeof WebSocket;
	export default NodeWebSocket;
}
