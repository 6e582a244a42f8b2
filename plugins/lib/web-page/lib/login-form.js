// The login form of all pages.

import { el, explain, field, t } from "./parts.js";
import { providerButtons } from "./providers.js";
import { secondFactor } from "./request.js";

// login is sharedLogin or tabLogin. enter() runs after the login, and throws to refuse it.
export function loginForm(login, enter, message, kind) {
	const error = el("p", { class: kind, role: "alert" }, message);
	const digits = field(t("code"),
		{ name: "code", autocomplete: "one-time-code", inputmode: "numeric" });
	const stay = login.kind === "limited" &&
		field(t("stay"), { name: "stay", type: "checkbox", checked: true });
	const isTemporary = () => stay && !stay.control.checked;
	let isBusy = false;

	async function attempt(open) {
		if (isBusy)
			return;
		isBusy = true;
		error.textContent = "";
		error.className = "bad";
		secondFactor.code = form.elements.code.value.replace(/\s/g, "") || null;
		try {
			await open();
			await enter();
		} catch (problem) {
			await login.close().catch(console.warn);
			if (problem.code === "code-needed")
				digits.hidden = false;
			else
				error.textContent = problem.status === 401 && problem.code !== "suspended" &&
					form.elements.code.value ? t("wrong_code") : explain(problem);
			form.elements[digits.hidden ? "password" : "code"].focus();
			form.dispatchEvent(
				new CustomEvent("loginfailed", { bubbles: true, detail: problem }));
		}
		isBusy = false;
	}
	function submit(event) {
		const { name, password } = Object.fromEntries(new FormData(form));

		event.preventDefault();
		attempt(() => login.open(name.trim(), password, isTemporary()));
	}
	const form = el("form", { class: "stack sheet", submit },
		field(t("name"), { name: "name", autocomplete: "username", required: true,
			autocapitalize: "none", spellcheck: "false" }),
		field(t("password"), { name: "password", type: "password", autocomplete: "current-password",
			required: true }),
		stay, digits, error, el("button", { class: "main" }, t("login")));

	// Beside a provider, the form would invite people to type their company password.
	function shown(button) {
		const details = el("details", { class: "other-login", open: form.elements.name.value !== "" },
			el("summary", {}, t("login_by_password")));

		form.replaceWith(stay || "", error, details);
		details.append(form);
		(details.open ? form.elements.name : button).focus();
	}

	digits.hidden = true;
	return [providerButtons({ kind: login.kind, isTemporary, shown }), form];
}
