// On the last page of an invitation: stores the session that the server has opened, and goes on to the chat.

import { sharedLogin } from "./shared-login.js";

const { name, session, stay, chat } = document.getElementById("login").dataset;

await sharedLogin.accept({ name, session }, !stay);
// Until Converse is installed, this page is of more use than the chat's notice.
if (chat && (await fetch(chat, { method: "HEAD" })).ok)
	location.replace(chat);
