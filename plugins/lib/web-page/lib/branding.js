// The domain's name, logo, contact and legal links, as the plugin branding has them.

import { USER_LANGUAGES, el, language, loadTexts, t } from "./parts.js";
import { hasProvider } from "./providers.js";

let branding = {};

export const footer = el("footer", { hidden: true });
export const siteName = () => branding.name ?? "Meerkat";

const logo = () => branding.logo ?? "lib/icon.svg";
// Another tab, so that a chat stays connected and a form keeps its input.
const outward = (href, text) => el("a", { href, target: "_blank", rel: "noopener" }, text);
const contact = () => branding.contact_url ? outward(branding.contact_url, branding.contact) : branding.contact;

// address: of whoever has logged in; without one, the host name tells the domain. A failure stops no page.
export async function loadBranding(address) {
	const query = new URLSearchParams({ domain: address?.split("@")[1] ?? "" });

	try {
		branding = await (await fetch("branding.json?" + query)).json();
	} catch (problem) {
		console.warn(problem);
	}
	footer.replaceChildren(...[branding.contact && el("span", {}, t("contact_label"), " ", contact()),
		branding.terms && outward(branding.terms, t("terms_of_use")),
		branding.privacy && outward(branding.privacy, t("privacy_notice")),
		language !== "en" && el("span", {}, t("translated"))].filter(Boolean));
	footer.hidden = !footer.hasChildNodes();
	document.querySelector("link[rel=icon]")?.setAttribute("href", logo());
}

// Without href it is no link.
export const brand = (href) => el(href ? "a" : "span", { class: "brand", href },
	el("img", { src: logo(), alt: "", height: 24 }), el("span", {}, siteName()));

export function forgotPassword() {
	const advice = el("p", {},
		branding.contact ? [t("forgot_contact"), " ", contact()] : t("forgot_operator"));

	hasProvider().then((has) => has && advice.before(el("p", {}, t("forgot_provider"))));
	return el("details", { class: "forgot" }, el("summary", {}, t("forgot")), advice);
}

// For the chat, which has no room for a footer.
export const foldedFooter = () => !footer.hidden && el("details", {}, el("summary", {}, t("about_site")), footer);

// All of it, below a login form that is not ours.
export async function loginNote() {
	await loadTexts(USER_LANGUAGES);
	await loadBranding();
	return el("div", { id: "login-note" }, brand(), forgotPassword(), footer);
}
