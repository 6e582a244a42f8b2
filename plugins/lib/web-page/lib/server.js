// Requests to the API of http-api, and the login that they carry.

import { withCode, withProof } from "./ask-again.js";
import { t } from "./parts.js";
import { Problem, byPassword, request } from "./request.js";

export { Problem };

let login;

export function useLogin(pageLogin) {
	login = pageLogin;
}

// args: in the query of GET and DELETE, otherwise in the body. Gives what the server says, or null.
// If a limited session is not enough, it asks for the password or the provider, and repeats the request.
//
// again   asks in that way whatever the session is, unless the user has answered in the last minutes
// as      [name, password], in place of the login
// raw     gives the text, in which large numbers stay exact
// resume  the view's draw() gets it as `resumed` after a confirmation at the provider. The chat can forge
//         it, so it must not lead to a loss of data, or give anybody access.
// afterLogin  a password that was typed into this page's login form in the last minutes is enough
export const ask = (method, path, args = {}, options = {}) => authorized(method, path, args, options).catch((problem) => {
	problem.isChange = method !== "GET" && !args["dry-run"] && problem.code !== "cancelled";
	throw problem;
});

async function authorized(method, path, args, { again, as, raw, ...asking }) {
	// The browser would send the request to the path above.
	if (/\/\.\.?(\/|$)/.test(path))
		throw new Problem(400, "invalid", t("only_dots"));
	const send = (authorization) => request(method, "/api/v1" + path, authorization, args, raw);
	const authorization = login.authorization();

	if (as)
		return withCode(() => send(byPassword(...as)));
	if (again)
		return withProof(login, send, asking);
	try {
		return await withCode(() => send(authorization));
	} catch (problem) {
		if (problem.code === "password-needed")
			return withProof(login, send, asking);
		if (problem.status === 401 && authorization === login.authorization() &&
		    await login.hasEnded())
			dispatchEvent(new Event("unauthorized"));
		throw problem;
	}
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

// A path with a name that may be "." or "..". key is the name of its argument.
export const named = (before, key, name, after = "") =>
	/^\.\.?$/.test(name) ? `${before}/-${after}?${key}=${name}` : `${before}/${part(name)}${after}`;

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
