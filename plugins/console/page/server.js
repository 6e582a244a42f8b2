// What this page asks the server: the API of http-api. The password stays in this file, until the page is closed.

let authorization = null, code = null;

export class Problem extends Error {
	constructor(status, code, text) {
		super(text);
		this.status = status;
		this.code = code;
	}
}

// args: in the query of GET and DELETE, otherwise in the body. Gives what the server says, or null.
export async function ask(method, path, args = {}) {
	const url = new URL("/api/v1" + path, location.origin);
	const options = { method, headers: { Authorization: authorization }, credentials: "omit", cache: "no-store" };
	if (code)
		options.headers["Meerkat-Code"] = code;
	if (method === "GET" || method === "DELETE") {
		for (const [name, value] of Object.entries(args))
			if (value !== undefined && value !== "")
				url.searchParams.set(name, value);
	} else {
		options.headers["Content-Type"] = "application/json";
		options.body = JSON.stringify(args);
	}
	let answer;
	try {
		answer = await fetch(url, options);
	} catch {
		throw new Problem(0, "away", null);
	}
	// A code of an authenticator app counts once. The answer has what stands for it from then on.
	code = answer.headers.get("Meerkat-Grant") || code;
	if (answer.headers.get("Meerkat-Code") === "needed")
		throw new Problem(answer.status, "code-needed", null);
	const text = await answer.text();
	const said = (answer.headers.get("Content-Type") || "").includes("json") && text ? JSON.parse(text) : null;
	if (!answer.ok)
		throw new Problem(answer.status, said?.code, said?.detail || text);
	return said;
}

export const get = (path, args) => ask("GET", path, args);

// The items of all pages.
export async function list(path, args) {
	let page = await get(path, args), items = page?.items || [];
	while (page?.next) {
		page = await get(path, { ...args, after: page.next });
		items = items.concat(page.items);
	}
	return items;
}

// A part of a path.
export const part = encodeURIComponent;

// The answer, or otherwise if there is no such thing or it is not for whoever has logged in.
export async function maybe(promise, otherwise = null) {
	try {
		return await promise;
	} catch (problem) {
		if (problem.status === 404 || problem.status === 403)
			return otherwise;
		throw problem;
	}
}

// Who logs in: {name, domain}; domain is null for an administrator of the whole server.
export async function login(name, password, digits) {
	const bytes = new TextEncoder().encode(name + ":" + password);
	authorization = "Basic " + btoa(Array.from(bytes, (b) => String.fromCharCode(b)).join(""));
	code = digits || null;
	try {
		const domain = await maybe(get("/status")) ? null : name.slice(name.indexOf("@") + 1);
		if (domain !== null)
			await get("/domains/" + part(domain));
		return { name, domain };
	} catch (problem) {
		logout();
		throw problem;
	}
}

export function logout() {
	authorization = code = null;
}

// {name: value} of the text of metrics; labels belong to the name.
export async function metrics() {
	const { text } = await get("/metrics");
	return Object.fromEntries(text.split("\n").filter((l) => l && l[0] !== "#").map((l) => {
		const at = l.lastIndexOf(" ");
		return [l.slice(0, at), Number(l.slice(at + 1))];
	}));
}

// A line of the log, in either of its formats: {time, level, msg, more: [[name, value], ...]}.
export function readLine(line) {
	const fields = line[0] === "{" ? Object.entries(JSON.parse(line))
		: Array.from(line.matchAll(/([\w.-]+)=("(?:[^"\\]|\\.)*"|\S*)/g), ([, name, value]) => [name,
			value[0] === '"' ? value.slice(1, -1).replace(/\\(["\\])/g, "$1") : value]);
	const own = Object.fromEntries(fields.slice(0, 3));
	return { time: own.time, level: own.level, msg: own.msg, more: fields.slice(3) };
}
