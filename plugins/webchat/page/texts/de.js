// Deutsch
export default {
	account: "Ihr Konto",
	direct: "Nur beim Chat anmelden",
	login_help: "Melden Sie sich mit Ihrem Benutzernamen oder Ihrer ganzen Chat-Adresse an.",
	login_title: "Chat",
	logout_failed: "Dieser Browser ist abgemeldet, aber der Server konnte das nicht bestätigen.",
	name: "Benutzername",
	no_connection: "Der Chat bekommt keine Verbindung und versucht es weiter.",
	not_connected: "Der Chat ist nicht verbunden.",
	password_elsewhere: "Ihr Passwort können Sie hier ändern:",
	search_failed: "Die Suche ist fehlgeschlagen. Suchen Sie erneut, oder geben Sie die Adresse ein.",
	search_found: "Gefundene Personen: {n}",
	search_many: "Es gibt weitere Personen. Geben Sie mehr vom Namen ein.",
	search_name: "Nach Namen suchen:",
};
