export { ChatClient } from "./client.js";
export { ChatError, type ErrorCode } from "./errors.js";
export type * from "./types.js";
