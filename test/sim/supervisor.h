/* supervisor.h - the parts of the program `sim`, which runs in real time beside the simulated processes */
#ifndef SIM_SUPERVISOR_H
#define SIM_SUPERVISOR_H

#include "world.h"

/* The exit status when the simulator itself fails. */
#define GAVE_UP 125

/*
 * Makes new namespaces and returns in their process 1. The calling process waits for that one, and exits
 * with its status.
 */
void sandbox_enter(void);
/* Sets the id after which the kernel looks for the next process id. Returns the previous one. */
int sandbox_set_last_pid(int pid);

/*
 * Starts gdb on a process, or with pid 0 on the newest meerkatd. With a script, gdb runs that and continues.
 * Returns false if there is no such process yet. No simulated thread may run meanwhile.
 */
bool debugger_attach(int pid, const char *script);
/* Notices when gdb has ended. */
bool debugger_is_running(void);

#endif
