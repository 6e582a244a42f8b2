/*
 * ctl/client/files.h - meerkatctl: the file that a command reads or writes
 *
 * It is opened here, with the rights and the folder of who calls, and goes to the server as a
 * descriptor. One that is written has another name until the command has succeeded.
 */
#ifndef MK_CTL_CLIENT_FILES_H
#define MK_CTL_CLIENT_FILES_H

#include <stdbool.h>
#include <stdio.h>

/* "-" is standard input or output; what else would be printed there goes to standard error
 * then. False after a message. */
bool file_open(const char *path, bool is_new);
/* Sends the start of a request, with the descriptor if a file is open. Returns the number of bytes sent. */
size_t file_send(FILE *to, const char *request);
/* Gives a new file its name, or removes it. False after a message. */
bool file_done(bool ok);
/* Instead of that: names it FILE.incomplete, and says so. An older FILE stays. */
void file_keep_incomplete(void);

#endif
