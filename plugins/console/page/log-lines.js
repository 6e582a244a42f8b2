// Reads and shows lines of the server's log.

import { el, language, when } from "./lib/parts.js";
import { get } from "./lib/server.js";

// A line of the log, in either of its formats: {time, level, msg, more: [[name, value], ...]}.
export function readLine(line) {
	const fields = line[0] === "{" ? Object.entries(JSON.parse(line))
		: Array.from(line.matchAll(/([\w.-]+)=("(?:[^"\\]|\\.)*"|\S*)/g), ([, name, value]) => [name,
			value[0] === '"' ? value.slice(1, -1).replace(/\\(["\\])/g, "$1") : value]);
	const own = Object.fromEntries(fields.slice(0, 3));
	return { time: own.time, level: own.level, msg: own.msg, more: fields.slice(3) };
}

// Lines of the log as people read them.
export function logLines(lines) {
	const kinds = { error: "bad", warn: "warn" };
	return lines.map(({ time, level, msg, more }) => el("li", {},
		el("time", { datetime: time, title: when(time) }, new Date(time).toLocaleTimeString(language)), " ",
		el("b", { class: kinds[level] }, kinds[level] ? level + ": " + msg : msg), " ",
		more.map(([name, value]) => `${name}=${value}`).join("  ")));
}

// The first page of the log. Further pages have older lines.
export const newestLines = async (args) => (await get("/log", args))?.items || [];
