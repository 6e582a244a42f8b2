/*
 * plugin/unique.h - finds the objects that a plugin in C++ shares with code that was loaded earlier
 */
#ifndef MK_PLUGIN_UNIQUE_H
#define MK_PLUGIN_UNIQUE_H

/* The mangled name of one such object, or NULL. handle is from dlopen of fd. The caller frees the name. */
char *mk_unique_find_shared(void *handle, int fd);

#endif
