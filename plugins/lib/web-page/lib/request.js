// One HTTP request with JSON and an Authorization field. Views use server.js, which adds the page's login.

export class Problem extends Error {
	constructor(status, code, text) {
		super(text);
		this.status = status;
		this.code = code;
	}
}

const encode = (name, secret) => btoa(String.fromCharCode(...new TextEncoder().encode(name + ":" + secret)));
export const byPassword = (name, password) => "Basic " + encode(name, password);
export const bySession = ({ name, session }) => "Session " + encode(name, session);

// An administrator's code, which counts once; then the grant that the server has given for it.
export const secondFactor = { code: null };

// The id of the limited session that was used last, as `http logins` has it.
export const thisLogin = { id: null };

// args: in the query of GET and DELETE, otherwise in the body. Gives what the server says, or null.
export async function request(method, path, authorization, args = {}, raw = false) {
	const url = new URL(path, location.href);
	const options = { method, headers: {}, credentials: "omit", cache: "no-store" };
	if (authorization)
		options.headers.Authorization = authorization;
	if (secondFactor.code)
		options.headers["Meerkat-Code"] = secondFactor.code;
	if (method === "GET" || method === "DELETE") {
		for (const [name, value] of Object.entries(args))
			if (value !== undefined && value !== "")
				url.searchParams.set(name, value);
	} else {
		options.headers["Content-Type"] = "application/json";
		options.body = JSON.stringify(args);
	}
	let answer, text;
	try {
		answer = await fetch(url, options);
		text = await answer.text();
	} catch {
		throw new Problem(0, "away", null);
	}
	secondFactor.code = answer.headers.get("Meerkat-Grant") || secondFactor.code;
	thisLogin.id = answer.headers.get("Meerkat-Login") ?? thisLogin.id;
	if (answer.headers.get("Meerkat-Code") === "needed")
		throw new Problem(answer.status, "code-needed", null);
	const said = answer.headers.get("Content-Type")?.includes("json") && text ? JSON.parse(text) : null;
	if (!answer.ok)
		throw new Problem(answer.status, said?.code, said?.detail ??
			(answer.status === 503 && said ? "" : said?.title ?? text));
	return raw ? text : said;
}
