export type ErrorCode =
	/** An argument is wrong. Nothing was sent. */
	| "invalid"
	/** connect() was not called, or the client has stopped. */
	| "offline"
	/** The connection could not be made, or was lost. */
	| "unreachable"
	/** The server did not answer in time. */
	| "timeout"
	/** Your token function failed. */
	| "token"
	/** The server refused the token. */
	| "unauthorized"
	/** The option `storage` has failed. The message is sent anyway. */
	| "storage"
	/** The server lacks a plugin or a setting. */
	| "unsupported"
	/** The server or the recipient refused this request. */
	| "refused";

/** All errors of this library have this class. */
export class ChatError extends Error {
	override readonly name = "ChatError";
	readonly code: ErrorCode;
	/** The server's own word for a refusal, such as `item-not-found`. */
	readonly reason: string | null;
	/** Whether the same request may work later. */
	readonly temporary: boolean;

	constructor(
		code: ErrorCode,
		message: string,
		details: { reason?: string; temporary?: boolean; cause?: unknown } = {},
	) {
		super(message, "cause" in details ? { cause: details.cause } : {});
		this.code = code;
		this.reason = details.reason ?? null;
		this.temporary = details.temporary ?? ["unreachable", "timeout", "token"].includes(code);
	}
}
