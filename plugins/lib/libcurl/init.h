/*
 * libcurl/init.h - starting libcurl
 */
#ifndef LIBCURL_INIT_H
#define LIBCURL_INIT_H

/* Starts libcurl so that it wipes the memory that it frees, which may hold a password. Only the first
 * start in a process decides that, so every plugin uses this function. 0, or -MK_EIO. */
int libcurl_init(void);

#endif
