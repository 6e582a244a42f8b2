/*
 * main/notify.h - telling the service manager
 */
#ifndef MK_MAIN_NOTIFY_H
#define MK_MAIN_NOTIFY_H

/* "READY=1" ...; nothing happens without $NOTIFY_SOCKET; lost if that is not
 * read for 100 ms. Any thread. */
void mk_notify(const char *state);
void mk_notify_reloading(void);
/* Sends these lines, and as the status why the server waits (loop/waiting.h). With NULL, it sends the status
 * only if that has changed. Main thread. */
void mk_notify_status(const char *lines);
/* Asks for more time to start or stop; call it often. Main thread. */
void mk_notify_busy(const char *status);

#endif
