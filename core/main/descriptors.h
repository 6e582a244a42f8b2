/*
 * main/descriptors.h - file descriptors that leaked through exec
 */
#ifndef MK_MAIN_DESCRIPTORS_H
#define MK_MAIN_DESCRIPTORS_H

#include <stdbool.h>

/*
 * Closes the descriptors that an earlier meerkatd left open by accident. Call it before any thread
 * starts, and after FD_CLOEXEC was set on those that were passed on purpose. is_upgrade: an earlier
 * meerkatd started this process, possibly a release that records nothing in the environment.
 */
void mk_descriptors_close_leaked(bool is_upgrade);

#endif
