// Français. A language model made this translation.
export default {
	account_removed: "Votre compte a été supprimé.",
	address: "Adresse IP",
	administrator_stays: "Vous êtes administrateur. Un autre administrateur doit supprimer votre compte ou vos droits.",
	app: "Application",
	ask_administrator: "Demandez-le à votre administrateur.",
	browser_this: "{name} (ce navigateur)",
	browser_unknown: "Navigateur inconnu",
	browsers: "Navigateurs",
	browsers_question: "{name} sera déconnecté du chat web et de cette page.",
	browsers_verb: "Déconnecter",
	change_password: "Changer le mot de passe",
	change_password_help:
		"Tous vos appareils seront déconnectés. Saisissez le nouveau " +
		"mot de passe dans chaque application.",
	chat_copies: "Le chat de ce navigateur supprime aussi ses copies.",
	conversation_question:
		"Votre copie de la conversation avec {name} sera supprimée définitivement. Le " +
		"serveur ne garde que l’adresse et les dates des messages.",
	conversation_with: "Avec",
	conversations: "Conversations",
	count: "Nombre",
	current_password: "Mot de passe actuel",
	device: "Appareil",
	device_add: "Ajouter un appareil",
	device_address: "Adresse de chat",
	device_copied: "Copié.",
	device_copy: "Copier le mot de passe",
	device_help:
		"Donnez à chaque application son propre mot de passe. Si vous perdez l’appareil, " +
		"retirez-le ici.",
	device_name: "Nom de l’appareil",
	device_online: "Connecté actuellement",
	device_password_for: "Mot de passe pour {name}",
	device_password_once:
		"Saisissez cette adresse et ce mot de passe dans l’application. Il ne sera plus " +
		"affiché.",
	device_push_off: "Désactivées",
	device_push_on: "Activées",
	delete: "Supprimer",
	download: "Télécharger mes données",
	ended_here: "Terminée depuis la page du compte",
	everything_ended: "Toutes vos connexions ont pris fin.",
	everything_question:
		"Toutes les applications et tous les navigateurs de {name} seront déconnectés, et" +
		" les mots de passe d’appareils prendront fin. Si quelqu’un connaît votre mot de " +
		"passe, changez-le d’abord.",
	everything_verb: "Mettre fin à toutes les connexions",
	expires: "Expiration",
	export: "Export",
	export_help:
		"Un fichier JSON avec vos contacts, messages et réglages. Les fichiers envoyés " +
		"sont listés, mais pas inclus.",
	file: "Fichier",
	file_question:
		"Le lien vers {name} ne fonctionnera plus pour personne. Les copies téléchargées " +
		"et les sauvegardes du serveur restent.",
	files_help:
		"Supprimer des messages ne supprime pas leurs fichiers. Les fichiers chiffrés ne " +
		"s’ouvrent que dans votre application.",
	files_kept: "Sur ce serveur, seuls les administrateurs peuvent supprimer des fichiers.",
	for_ever: "sans limite",
	history_all: "Tous les messages",
	history_back: "Retour à votre historique",
	history_delete: "Supprimer tout l’historique",
	history_deleted: "Les messages ont été supprimés.",
	history_deleting: "La suppression est en cours. Elle continue si vous fermez cette page.",
	history_question:
		"Tous les messages de {name} sur ce serveur seront supprimés définitivement, même" +
		" les non lus.",
	history_stays:
		"La suppression ne touche ni les archives des autres personnes et des salons, ni " +
		"les copies dans vos applications et les leurs, ni les fichiers envoyés, ni les " +
		"sauvegardes du serveur.",
	invitation_copied: "Le lien a été copié.",
	invitation_copy: "Copier",
	invitation_link: "Lien",
	invitation_make: "Inviter quelqu’un",
	invitation_revoke: "Révoquer",
	invitations_help:
		"Envoyez le lien à une personne, qui pourra créer un compte et deviendra votre " +
		"contact.",
	kind: "Type",
	last_message: "Dernier message",
	last_used: "Dernière utilisation",
	login_help: "Connectez-vous avec votre nom d’utilisateur ou votre adresse de chat complète.",
	login_title: "Votre compte",
	logins: "Connexions enregistrées",
	logins_question:
		"{name} aura besoin de votre mot de passe à la prochaine connexion. Une session " +
		"ouverte reste active.",
	logins_verb: "Révoquer",
	lost_device: "Appareil perdu ? Seul un nouveau mot de passe le bloque définitivement.",
	name: "Nom d’utilisateur",
	never: "Jamais",
	new_password: "Nouveau mot de passe",
	new_password_again: "Répétez le nouveau mot de passe",
	nothing_stored: "Rien pour l’instant.",
	of: "{used} sur {limit}",
	page_account: "Compte",
	page_devices: "Appareils",
	page_files: "Fichiers",
	page_history: "Historique",
	page_invitations: "Invitations",
	page_profile: "Profil",
	page_usage: "Vos données",
	password_changed: "Votre mot de passe a été changé. Connectez-vous avec le nouveau.",
	passwords_differ: "Les deux nouveaux mots de passe sont différents.",
	passwords: "Appareils ayant leur propre mot de passe",
	passwords_question:
		"{name} sera déconnecté et perdra son mot de passe, ses connexions enregistrées " +
		"et ses notifications.",
	passwords_verb: "Retirer",
	picture: "Votre photo",
	picture_choose: "Choisir une nouvelle photo",
	picture_invalid: "Ce navigateur ne peut pas lire ce fichier comme une image.",
	picture_remove: "Retirer la photo",
	profile_help: "Toute personne qui connaît votre adresse peut voir votre nom et votre photo.",
	profile_managed: "Votre organisation définit ceci. Demandez à votre administrateur de le changer.",
	profile_name: "Votre nom",
	purpose: "Usage",
	push: "Notifications push",
	push_question:
		"{name} ne recevra plus de notifications jusqu’à ce que l’application les " +
		"réactive.",
	push_service: "Envoyées par",
	push_verb: "Retirer",
	refresh_question:
		"Les applications qui utilisent un jeton de renouvellement redemanderont votre " +
		"mot de passe.",
	refresh_verb: "Révoquer tous les jetons de renouvellement",
	remove_account: "Supprimer le compte",
	remove_account_help:
		"Ceci efface vos contacts, votre archive et vos fichiers. Les autres gardent les " +
		"messages que vous leur avez envoyés.",
	remove_question: "{name} et ses données seront effacés. Cette action est irréversible.",
	retention: "Conservation",
	retention_change: "Changer la durée de conservation",
	retention_now: "Durée de conservation des messages sur le serveur : {period}.",
	retention_question:
		"{name} : les messages plus anciens sont supprimés de cette archive maintenant et" +
		" à l’avenir, même les non lus. Les autres archives et les applications gardent " +
		"leurs copies.",
	retention_usual: "Par défaut ({period})",
	room: "Salon",
	room_stays:
		"La suppression vaut pour tous les membres. Elle ne touche ni les copies dans " +
		"leurs applications et leurs propres archives, ni les fichiers envoyés, ni les " +
		"sauvegardes du serveur.",
	save: "Enregistrer",
	sessions: "Sessions",
	sessions_question:
		"{name} sera déconnecté. Il peut revenir avec une connexion enregistrée ou le mot" +
		" de passe.",
	sessions_verb: "Déconnecter",
	since: "Depuis",
	size: "Taille",
	stored: "Stocké sur le serveur",
	tokens: "Jetons d’API",
	tokens_question: "Le jeton {name} cesse aussitôt de fonctionner.",
	tokens_verb: "Révoquer",
	uploaded: "Envoyé",
	waiting: "Non connecté actuellement",
	wrong_current: "Le mot de passe actuel est incorrect.",
};
