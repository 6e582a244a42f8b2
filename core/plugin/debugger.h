/*
 * plugin/debugger.h - tells debuggers which file a plugin was loaded from
 */
#ifndef MK_PLUGIN_DEBUGGER_H
#define MK_PLUGIN_DEBUGGER_H

/* handle is from dlopen("/proc/self/fd/FD"). Neither it nor fd may ever be closed. Main thread. */
void mk_debugger_add_file(void *handle, int fd);

#endif
