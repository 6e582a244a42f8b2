/*
 * process.h - says how a program has ended
 */
#ifndef LIB_SPAWN_H
#define LIB_SPAWN_H

#define SPAWN_TEXT_MAX 256
/* Describes a status from waitpid, as in "exited with status 1". Returns text. */
const char *spawn_describe(int status, char text[SPAWN_TEXT_MAX]);

#endif
