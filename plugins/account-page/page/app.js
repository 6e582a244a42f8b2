// The account page: its login and its views.

import { keepLoginPassword } from "./lib/ask-again.js";
import { start } from "./lib/frame.js";
import { USER_LANGUAGES } from "./lib/parts.js";
import { get, part } from "./lib/server.js";
import { sharedLogin } from "./lib/shared-login.js";
import { account } from "./account.js";
import { devices } from "./devices.js";
import { files } from "./files.js";
import { history } from "./history.js";
import { invitations } from "./invitations.js";
import { profile } from "./profile.js";
import { usage } from "./usage.js";

async function open(typed, password, isTemporary) {
	await sharedLogin.open(typed, password, isTemporary);
	keepLoginPassword(sharedLogin.name(), password);
}

start({
	login: { ...sharedLogin, open },
	languages: USER_LANGUAGES,
	async identify(name) {
		const { jid, ...features } = await get(`/accounts/${part(name)}/features`);
		return { name: jid, path: "/accounts/" + part(jid), features };
	},
	views: ({ features }) => ({
		devices,
		...features.profile && { profile },
		...features.deletion && { history },
		...features.files && { files },
		...features.invitations && { invitations },
		usage,
		account,
	}),
});
