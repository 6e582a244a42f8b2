/*
 * invite/texts.h - the words of the web page, in each language
 */
#ifndef INVITE_TEXTS_H
#define INVITE_TEXTS_H

#include "../lib/html-page/language.h"

/* They are HTML. "{}" stands for an address or a number. */
enum text {
	T_INVITED, T_BY_USER, T_BY_DOMAIN, T_ADMIN, T_OPEN, T_ACCEPT, T_SCAN,
	T_USE_FORM, T_REGISTER_HERE, T_OR_APP, T_STAY,
	T_FULL_NAME, T_FULL_NAME_INVALID,
	T_USERNAME, T_PASSWORD, T_REPEAT, T_PASSWORD_HINT, T_CREATE, T_CREATED, T_LOG_IN,
	T_RESET, T_RESET_FOR, T_SAVE, T_USE_APP, T_SAVED, T_INVALID, T_INVALID_WHY,
	T_LATER, T_REFUSED, T_NAME_INVALID, T_NAME_TAKEN, T_SHORT, T_LONG, T_WEAK, T_CHARACTERS, T_DIFFERENT,
	T_COUNT
};

extern const char *const invite_texts[LANGUAGE_COUNT][T_COUNT];

#endif
