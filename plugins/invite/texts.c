/*
 * invite/texts.c - the words of the web page, in each language
 *
 * A language model made the translations. No native speaker has reviewed them.
 */
#include "texts.h"

#include <string.h>
#include <strings.h>

static const char *const languages[][T_COUNT] = { {
	[T_LANGUAGE] = "en",
	[T_INVITED] = "You are invited to chat",
	[T_BY_USER] = "{} wants to chat with you.",
	[T_BY_DOMAIN] = "{} invites you to create an account.",
	[T_ADMIN] = "The account will administer this server. Do not share this link.",
	[T_INSTALL] = "Install an app",
	[T_MORE_APPS] = "More apps",
	[T_OPEN] = "Then come back here",
	[T_ACCEPT] = "Accept the invitation",
	[T_SCAN] = "To continue on a phone, scan this code.",
	[T_USE_FORM] = "With Gajim or Dino, use the form below instead of this button.",
	[T_REGISTER_HERE] = "Or create your account here",
	[T_USERNAME] = "Username",
	[T_PASSWORD] = "Password",
	[T_REPEAT] = "Repeat the password",
	[T_PASSWORD_HINT] = "at least {} characters",
	[T_CREATE] = "Create account",
	[T_CREATED] = "Your account is ready",
	[T_LOG_IN] = "Log in to your app with the address {} and your password.",
	[T_RESET] = "Choose a new password",
	[T_RESET_FOR] = "All devices of {} will be logged out.",
	[T_SAVE] = "Save password",
	[T_USE_APP] = "Do this in an app",
	[T_SAVED] = "Your password has been changed",
	[T_INVALID] = "This link is not valid",
	[T_INVALID_WHY] = "It has been used, or it has expired. Ask for a new one.",
	[T_LATER] = "Please try again later.",
	[T_REFUSED] = "The server does not allow this here. Ask its administrator.",
	[T_NAME_INVALID] = "Choose a username without spaces or signs such as @ and /.",
	[T_NAME_TAKEN] = "This username is taken or reserved.",
	[T_SHORT] = "The password is too short.",
	[T_LONG] = "The password is too long.",
	[T_WEAK] = "The password is too easy to guess. Make it longer.",
	[T_CHARACTERS] = "The password has characters that are not allowed.",
	[T_DIFFERENT] = "The two passwords differ.",
}, {
	[T_LANGUAGE] = "de",
	[T_INVITED] = "Sie sind zum Chatten eingeladen",
	[T_BY_USER] = "{} möchte mit Ihnen chatten.",
	[T_BY_DOMAIN] = "{} lädt Sie ein, ein Konto anzulegen.",
	[T_ADMIN] = "Das Konto wird diesen Server verwalten. Geben Sie den Link nicht weiter.",
	[T_INSTALL] = "App installieren",
	[T_MORE_APPS] = "Weitere Apps",
	[T_OPEN] = "Danach geht es hier weiter",
	[T_ACCEPT] = "Einladung annehmen",
	[T_SCAN] = "Scannen Sie diesen Code, um am Handy fortzufahren.",
	[T_USE_FORM] = "Für Gajim oder Dino nutzen Sie statt dieser Schaltfläche das Formular unten.",
	[T_REGISTER_HERE] = "Oder das Konto hier anlegen",
	[T_USERNAME] = "Benutzername",
	[T_PASSWORD] = "Passwort",
	[T_REPEAT] = "Passwort wiederholen",
	[T_PASSWORD_HINT] = "mindestens {} Zeichen",
	[T_CREATE] = "Konto anlegen",
	[T_CREATED] = "Ihr Konto ist bereit",
	[T_LOG_IN] = "Melden Sie sich in Ihrer App mit der Adresse {} und Ihrem Passwort an.",
	[T_RESET] = "Neues Passwort wählen",
	[T_RESET_FOR] = "Alle Geräte von {} werden abgemeldet.",
	[T_SAVE] = "Passwort speichern",
	[T_USE_APP] = "In einer App fortfahren",
	[T_SAVED] = "Ihr Passwort wurde geändert",
	[T_INVALID] = "Dieser Link ist ungültig",
	[T_INVALID_WHY] = "Er wurde schon benutzt oder ist abgelaufen. Bitten Sie um einen neuen.",
	[T_LATER] = "Bitte versuchen Sie es später noch einmal.",
	[T_REFUSED] = "Der Server erlaubt das hier nicht. Fragen Sie seinen Betreiber.",
	[T_NAME_INVALID] = "Wählen Sie einen Namen ohne Leerzeichen und ohne Zeichen wie @ und /.",
	[T_NAME_TAKEN] = "Dieser Name ist vergeben oder reserviert.",
	[T_SHORT] = "Das Passwort ist zu kurz.",
	[T_LONG] = "Das Passwort ist zu lang.",
	[T_WEAK] = "Das Passwort ist zu leicht zu erraten. Wählen Sie ein längeres.",
	[T_CHARACTERS] = "Das Passwort enthält unzulässige Zeichen.",
	[T_DIFFERENT] = "Die beiden Passwörter sind verschieden.",
}, {
	[T_LANGUAGE] = "es",
	[T_INVITED] = "Te han invitado a chatear",
	[T_BY_USER] = "{} quiere chatear contigo.",
	[T_BY_DOMAIN] = "{} te invita a crear una cuenta.",
	[T_ADMIN] = "La cuenta administrará este servidor. No compartas este enlace.",
	[T_INSTALL] = "Instala una aplicación",
	[T_MORE_APPS] = "Más aplicaciones",
	[T_OPEN] = "Después vuelve aquí",
	[T_ACCEPT] = "Aceptar la invitación",
	[T_SCAN] = "Para seguir en un teléfono, escanea este código.",
	[T_USE_FORM] = "Con Gajim o Dino, usa el formulario de abajo en lugar de este botón.",
	[T_REGISTER_HERE] = "O crea tu cuenta aquí",
	[T_USERNAME] = "Nombre de usuario",
	[T_PASSWORD] = "Contraseña",
	[T_REPEAT] = "Repite la contraseña",
	[T_PASSWORD_HINT] = "al menos {} caracteres",
	[T_CREATE] = "Crear la cuenta",
	[T_CREATED] = "Tu cuenta está lista",
	[T_LOG_IN] = "Inicia sesión en tu aplicación con la dirección {} y tu contraseña.",
	[T_RESET] = "Elige una contraseña nueva",
	[T_RESET_FOR] = "Se cerrará la sesión en todos los dispositivos de {}.",
	[T_SAVE] = "Guardar la contraseña",
	[T_USE_APP] = "Hacerlo en una aplicación",
	[T_SAVED] = "Tu contraseña se ha cambiado",
	[T_INVALID] = "Este enlace no es válido",
	[T_INVALID_WHY] = "Ya se ha usado o ha caducado. Pide uno nuevo.",
	[T_LATER] = "Vuelve a intentarlo más tarde.",
	[T_REFUSED] = "El servidor no lo permite aquí. Consulta a quien lo administra.",
	[T_NAME_INVALID] = "Elige un nombre sin espacios ni signos como @ y /.",
	[T_NAME_TAKEN] = "Este nombre está ocupado o reservado.",
	[T_SHORT] = "La contraseña es demasiado corta.",
	[T_LONG] = "La contraseña es demasiado larga.",
	[T_WEAK] = "La contraseña es fácil de adivinar. Hazla más larga.",
	[T_CHARACTERS] = "La contraseña contiene caracteres no permitidos.",
	[T_DIFFERENT] = "Las dos contraseñas no coinciden.",
}, {
	[T_LANGUAGE] = "fr",
	[T_INVITED] = "Une invitation à discuter",
	[T_BY_USER] = "{} souhaite discuter avec vous.",
	[T_BY_DOMAIN] = "{} vous invite à créer un compte.",
	[T_ADMIN] = "Ce compte administrera le serveur. Ne partagez pas ce lien.",
	[T_INSTALL] = "Installez une application",
	[T_MORE_APPS] = "Autres applications",
	[T_OPEN] = "Puis revenez ici",
	[T_ACCEPT] = "Accepter l’invitation",
	[T_SCAN] = "Pour continuer sur un téléphone, scannez ce code.",
	[T_USE_FORM] = "Avec Gajim ou Dino, utilisez le formulaire ci-dessous au lieu de ce bouton.",
	[T_REGISTER_HERE] = "Ou créez votre compte ici",
	[T_USERNAME] = "Nom d’utilisateur",
	[T_PASSWORD] = "Mot de passe",
	[T_REPEAT] = "Répétez le mot de passe",
	[T_PASSWORD_HINT] = "au moins {} caractères",
	[T_CREATE] = "Créer le compte",
	[T_CREATED] = "Votre compte est prêt",
	[T_LOG_IN] = "Connectez-vous dans votre application avec l’adresse {} et votre mot de passe.",
	[T_RESET] = "Choisissez un nouveau mot de passe",
	[T_RESET_FOR] = "Tous les appareils de {} seront déconnectés.",
	[T_SAVE] = "Enregistrer le mot de passe",
	[T_USE_APP] = "Le faire dans une application",
	[T_SAVED] = "Votre mot de passe a été modifié",
	[T_INVALID] = "Ce lien n’est pas valide",
	[T_INVALID_WHY] = "Il a déjà servi ou a expiré. Demandez-en un nouveau.",
	[T_LATER] = "Veuillez réessayer plus tard.",
	[T_REFUSED] = "Le serveur ne le permet pas ici. Contactez son administrateur.",
	[T_NAME_INVALID] = "Choisissez un nom sans espaces ni signes comme @ et /.",
	[T_NAME_TAKEN] = "Ce nom est déjà pris ou réservé.",
	[T_SHORT] = "Le mot de passe est trop court.",
	[T_LONG] = "Le mot de passe est trop long.",
	[T_WEAK] = "Le mot de passe est trop facile à deviner. Allongez-le.",
	[T_CHARACTERS] = "Le mot de passe contient des caractères interdits.",
	[T_DIFFERENT] = "Les deux mots de passe sont différents.",
} };

/* Of one item of the list, n bytes long: 0 to 1000. */
static int weight_of(const char *item, size_t n)
{
	const char *p = memchr(item, '=', n);
	int weight = 0;

	if (p == NULL || p[1] == '1')
		return 1000;
	if (strncmp(p, "=0.", 3) != 0)
		return 0;
	p += 3;
	for (int unit = 100; unit > 0 && *p >= '0' && *p <= '9'; unit /= 10)
		weight += unit * (*p++ - '0');
	return weight;
}

const char *const *texts_for(const char *accept_language)
{
	const char *const *best = languages[0];
	int best_weight = 0;

	for (const char *p = accept_language; p != NULL && *p != '\0'; p += strcspn(p, ",")) {
		size_t n;
		int weight;

		p += strspn(p, ", \t");
		n = strcspn(p, "-;, \t");
		weight = weight_of(p, strcspn(p, ","));
		for (size_t k = 0; k < sizeof languages / sizeof *languages; k++) {
			const char *tag = languages[k][T_LANGUAGE];

			if (weight > best_weight && n == strlen(tag) && strncasecmp(p, tag, n) == 0) {
				best = languages[k];
				best_weight = weight;
			}
		}
	}
	return best;
}
