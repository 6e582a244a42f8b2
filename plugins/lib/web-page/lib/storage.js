// The browser's storage, and a one-time pad that splits a secret between two places.

// "localStorage" or "sessionStorage"; null if the browser forbids it.
export function storage(kind) {
	try {
		return window[kind];
	} catch {
		return null;
	}
}

// null if the text is missing or damaged.
export function parse(text) {
	try {
		return JSON.parse(text);
	} catch {
		return null;
	}
}

export const padFor = (text) =>
	Array.from(crypto.getRandomValues(new Uint8Array(text.length))).join(".");

// Encrypts, and decrypts.
export const applyPad = (text, pad) =>
	pad.split(".").map((byte, k) => String.fromCharCode(text.charCodeAt(k) ^ byte)).join("");
