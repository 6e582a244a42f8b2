// Starts Converse: with the shared login, or with its own form where that login does not apply.
// It imports our other files late, because an older node behind the same load balancer lacks them.

async function loadConfig() {
	const config = await (await fetch("config.json")).json();

	if (!config.theme && !config.dark_theme)
		config.theme = config.dark_theme = "meerkat";          // theme.css
	for (const key of ["assets_path", "sounds_path", "bosh_service_url", "websocket_url"])
		config[key] &&= new URL(config[key], location).href;
	config.websocket_url &&= config.websocket_url.replace(/^http/, "ws");
	return config;
}

// Whether the operator's options choose another way to log in, or another server.
const hasOwnLogin = (config) => (config.authentication ?? "login") !== "login" || config.credentials_url ||
	config.password || config.allow_registration || config.discover_connection_methods ||
	[config.websocket_url, config.bosh_service_url]
		.some((url) => url && new URL(url).hostname !== location.hostname);

async function loadConverse() {
	const { default: converse } = await import("./dist/converse.min.js");

	// Its footer loads images from conversejs.org. Converse keeps an element that is already defined.
	if (!customElements.get("converse-footer"))
		customElements.define("converse-footer", class extends HTMLElement {
			async connectedCallback() {
				if (document.getElementById("site-bar") === null)
					this.replaceChildren(await (await import("./lib/branding.js")).loginNote());
			}
		});
	return converse;
}

// A console that was open in this tab before is logged out.
for (const key of Object.keys(sessionStorage))
	if (key.startsWith("meerkat "))
		sessionStorage.removeItem(key);

const config = await loadConfig();

if (location.search === "?direct")
	config.reuse_scram_keys = false;
else if (config.shared_login && !hasOwnLogin(config) && top === window)        // our form refuses frames
	await (await import("./chat.js")).useSharedLogin(loadConverse, config);
(await loadConverse()).initialize(config);
