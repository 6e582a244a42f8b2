// English
export default {
	account: "Your account",
	direct: "Log in to the chat alone",
	login_help: "Log in with your user name, or your whole chat address.",
	login_title: "Chat",
	logout_failed: "This browser is logged out, but the server could not confirm it.",
	name: "User name",
	no_connection: "The chat can't connect, and keeps trying.",
	not_connected: "The chat is not connected.",
	password_elsewhere: "You can change your password here:",
	search_failed: "The search has failed. Try again, or enter the address.",
	search_found: "People found: {n}",
	search_many: "There are more people. Type more of the name.",
	search_name: "Search by name:",
};
