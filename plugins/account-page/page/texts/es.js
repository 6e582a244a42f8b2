// Español. A language model made this translation.
export default {
	account_removed: "Tu cuenta se ha eliminado.",
	address: "Dirección IP",
	administrator_stays: "Eres administrador. Otro administrador tiene que eliminar tu cuenta o tus permisos.",
	app: "Aplicación",
	ask_administrator: "Pídeselo a tu administrador.",
	browser_this: "{name} (este navegador)",
	browser_unknown: "Navegador desconocido",
	browsers: "Navegadores",
	browsers_question: "Se cerrará la sesión de {name} en el chat web y en esta página.",
	browsers_verb: "Cerrar sesión",
	change_password: "Cambiar la contraseña",
	change_password_help:
		"Se cerrará la sesión en todos tus dispositivos. Escribe la nueva contraseña" +
		" en cada aplicación.",
	chat_copies: "El chat de este navegador también borra sus copias.",
	conversation_question:
		"Tu copia de la conversación con {name} se borrará para siempre. El servidor solo" +
		" conserva la dirección y las fechas de los mensajes.",
	conversation_with: "Con",
	conversations: "Conversaciones",
	count: "Cantidad",
	current_password: "Contraseña actual",
	device: "Dispositivo",
	device_add: "Añadir un dispositivo",
	device_address: "Dirección de chat",
	device_copied: "Copiada.",
	device_copy: "Copiar la contraseña",
	device_help:
		"Da a cada aplicación su propia contraseña. Si pierdes ese dispositivo, quítalo " +
		"aquí.",
	device_name: "Nombre del dispositivo",
	device_online: "Conectado ahora",
	device_password_for: "Contraseña para {name}",
	device_password_once:
		"Escribe esta dirección y esta contraseña en la aplicación. La contraseña solo se" +
		" muestra ahora.",
	device_push_off: "Desactivadas",
	device_push_on: "Activadas",
	delete: "Borrar",
	download: "Descargar mis datos",
	ended_here: "Finalizada desde la página de la cuenta",
	everything_ended: "Se han cerrado todas tus sesiones.",
	everything_question:
		"Se cerrará la sesión de todas las aplicaciones y navegadores de {name}, y las " +
		"contraseñas de dispositivos dejarán de valer. Si otra persona conoce tu " +
		"contraseña, cámbiala primero.",
	everything_verb: "Cerrar todas las sesiones",
	expires: "Caduca",
	export: "Exportación",
	export_help:
		"Un archivo JSON con tus contactos, mensajes y ajustes. Los archivos subidos se " +
		"enumeran, pero no se incluyen.",
	file: "Archivo",
	file_question:
		"El enlace a {name} dejará de funcionar para todos. Las copias descargadas y las " +
		"copias de seguridad del servidor se conservan.",
	files_help:
		"Borrar mensajes no borra sus archivos. Los archivos cifrados solo se abren en tu" +
		" aplicación.",
	files_kept: "En este servidor, solo los administradores pueden borrar archivos.",
	for_ever: "sin límite",
	history_all: "Todos los mensajes",
	history_back: "Volver a tu historial",
	history_delete: "Borrar todo el historial",
	history_deleted: "Los mensajes se han borrado.",
	history_deleting: "Se están borrando los mensajes. El borrado sigue aunque cierres esta página.",
	history_question:
		"Todos los mensajes de {name} en este servidor se borrarán para siempre, incluso " +
		"los no leídos.",
	history_stays:
		"El borrado no afecta a los historiales de otras personas y de las salas, las " +
		"copias en tus aplicaciones y en las suyas, los archivos subidos ni las copias de" +
		" seguridad del servidor.",
	invitation_copied: "El enlace se ha copiado.",
	invitation_copy: "Copiar",
	invitation_link: "Enlace",
	invitation_make: "Invitar a alguien",
	invitation_revoke: "Revocar",
	invitations_help: "Envía el enlace a una persona, que podrá crear una cuenta y será tu contacto.",
	kind: "Tipo",
	last_message: "Último mensaje",
	last_used: "Último uso",
	login_help: "Inicia sesión con tu nombre de usuario o tu dirección de chat completa.",
	login_title: "Tu cuenta",
	logins: "Accesos guardados",
	logins_question:
		"{name} necesitará tu contraseña la próxima vez. Una sesión abierta se mantiene.",
	logins_verb: "Revocar",
	lost_device: "¿Has perdido un dispositivo? Solo una contraseña nueva lo bloquea para siempre.",
	name: "Nombre de usuario",
	never: "Nunca",
	new_password: "Nueva contraseña",
	new_password_again: "Repite la nueva contraseña",
	nothing_stored: "Todavía nada.",
	of: "{used} de {limit}",
	page_account: "Cuenta",
	page_devices: "Dispositivos",
	page_files: "Archivos",
	page_history: "Historial",
	page_invitations: "Invitaciones",
	page_profile: "Perfil",
	page_usage: "Tus datos",
	password_changed: "Tu contraseña se ha cambiado. Inicia sesión con la nueva.",
	passwords_differ: "Las dos contraseñas nuevas no coinciden.",
	passwords: "Dispositivos con contraseña propia",
	passwords_question:
		"{name} se desconectará y perderá su contraseña, sus accesos guardados y sus " +
		"notificaciones.",
	passwords_verb: "Quitar",
	picture: "Tu foto",
	picture_choose: "Elegir una foto nueva",
	picture_invalid: "Este navegador no puede leer ese archivo como imagen.",
	picture_remove: "Quitar la foto",
	profile_help: "Cualquiera que conozca tu dirección puede ver tu nombre y tu foto.",
	profile_managed: "Esto lo establece tu organización. Pide a tu administrador que lo cambie.",
	profile_name: "Tu nombre",
	purpose: "Finalidad",
	push: "Notificaciones push",
	push_question: "{name} no recibirá notificaciones hasta que la aplicación las reactive.",
	push_service: "Enviadas por",
	push_verb: "Quitar",
	refresh_question:
		"Las aplicaciones que usan un token de renovación volverán a necesitar tu " +
		"contraseña.",
	refresh_verb: "Revocar todos los tokens de renovación",
	remove_account: "Eliminar la cuenta",
	remove_account_help:
		"Esto borra tus contactos, tu historial y tus archivos. Los demás conservan los " +
		"mensajes que les enviaste.",
	remove_question: "{name} y sus datos se borrarán. No se puede deshacer.",
	retention: "Conservación",
	retention_change: "Cambiar el plazo de conservación",
	retention_now: "Tiempo que el servidor conserva los mensajes: {period}.",
	retention_question:
		"{name}: los mensajes más antiguos se borran de este historial ahora y en el " +
		"futuro, incluso los no leídos. Otros historiales y las aplicaciones conservan " +
		"sus copias.",
	retention_usual: "Predeterminado ({period})",
	room: "Sala",
	room_stays:
		"El borrado vale para todos los miembros. No afecta a las copias en sus " +
		"aplicaciones y sus propios historiales, los archivos subidos ni las copias de " +
		"seguridad del servidor.",
	save: "Guardar",
	sessions: "Sesiones",
	sessions_question:
		"{name} se desconectará. Puede volver a entrar con un acceso guardado o la " +
		"contraseña.",
	sessions_verb: "Desconectar",
	since: "Desde",
	size: "Tamaño",
	stored: "Guardado en el servidor",
	tokens: "Tokens de API",
	tokens_question: "El token {name} deja de funcionar de inmediato.",
	tokens_verb: "Revocar",
	uploaded: "Subido",
	waiting: "Sin conexión ahora",
	wrong_current: "La contraseña actual es incorrecta.",
};
