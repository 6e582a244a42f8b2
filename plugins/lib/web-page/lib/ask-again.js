// Asks a user who is logged in for the password or the provider again. The proof stays in this page's memory.

import { button, el, form, modal, t } from "./parts.js";
import { hasProvider, providerButtons } from "./providers.js";
import { Problem, byPassword, bySession, secondFactor } from "./request.js";

// The server takes a provider's session for the password for five minutes.
const PROOF_MS = 4 * 60 * 1000;

let proof = null, timer, queue = Promise.resolve();

export function forgetProof() {
	clearTimeout(timer);
	proof = null;
}

// Timers stop while a computer sleeps, so the clock is checked as well.
function keep(name, authorization, isFromLogin = false) {
	forgetProof();
	proof = { name, authorization, isFromLogin, until: Date.now() + PROOF_MS };
	timer = setTimeout(forgetProof, PROOF_MS);
}

export const acceptProof = (login) => keep(login.name, bySession(login));
export const keepLoginPassword = (name, password) => keep(name, byPassword(name, password), true);

// A dialog that gives the result of attempt(value). It stays open while the server refuses the value.
// Without an input, it has only `more`.
const prompt = ({ text, input, wrong, attempt, more }) => new Promise((resolve, reject) =>
	modal(t("confirm_title"), (close) => {
		async function settle(result) {
			try {
				resolve(await result);
			} catch (problem) {
				if (problem.status === 401)
					throw new Problem(400, problem.code, wrong);
				reject(problem);
			}
			close();
		}
		const cancel = button(t("cancel"), close);

		return [el("p", {}, text), more ?? null, input ? form({ fields: [input], submit: t("confirm"),
			action: (values) => settle(attempt(values[input[0]])) }, cancel) : cancel];
	}).addEventListener("close", () => reject(new Problem(400, "cancelled", t("cancelled")))));

// Gives the result of send(), after asking for an administrator's second factor if the server needs it.
export async function withCode(send) {
	try {
		return await send();
	} catch (problem) {
		if (problem.code !== "code-needed")
			throw problem;
	}
	return prompt({ text: t("confirm_code"), wrong: t("confirm_wrong_code"),
		input: ["code", t("code"), { autocomplete: "one-time-code", inputmode: "numeric" }],
		async attempt(digits) {
			const code = secondFactor.code = digits.replace(/\s/g, "");
			try {
				return await send();
			} finally {
				if (secondFactor.code === code)
					secondFactor.code = null;
			}
		} });
}

// A user who has logged in at the provider may have no password here.
async function askForProof(name, byProvider, send, resume) {
	const usesPassword = !(byProvider && await hasProvider());

	async function attempt(authorization) {
		const result = await withCode(() => send(authorization));

		keep(name, authorization);
		return result;
	}
	return prompt({ text: t("confirm_help", { name }), wrong: t("confirm_wrong"),
		input: usesPassword && ["current", t("password"),
			{ type: "password", autocomplete: "current-password", autofocus: true }],
		attempt: (password) => attempt(byPassword(name, password)),
		more: providerButtons({ kind: "again", resume }) });
}

// Gives the result of send(authorization) with a recent proof. Parallel requests share one dialog.
export function withProof(login, send, { resume, afterLogin }) {
	const name = login.name();
	const result = queue.then(async () => {
		if (proof?.name === name && Date.now() < proof.until && (afterLogin || !proof.isFromLogin)) {
			const { authorization } = proof;
			try {
				return await withCode(() => send(authorization));
			} catch (problem) {
				if (problem.status !== 401)
					throw problem;
				forgetProof();
			}
		}
		return askForProof(name, login.byProvider(), send, resume);
	});

	queue = Promise.allSettled([result]);
	return result;
}
