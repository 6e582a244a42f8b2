/*
 * auth-helper/words.h - a command as its words
 */
#ifndef AUTH_HELPER_WORDS_H
#define AUTH_HELPER_WORDS_H

#include <meerkat/types.h>

/* Words are parted by spaces; quotes, single or double, keep them in a word. No variable and no pattern is
 * looked at. NULL-terminated, in a. NULL: a quote is not closed, or there is no word. */
char **words_of(struct mk_arena *a, const char *command);

#endif
