/*
 * last_serial.h - the last change of the directory that this node of the primary has seen, in a file
 *
 * The file is in no backup. If the database has fewer changes, it was restored or has lost writes.
 */
#ifndef REGION_LAST_SERIAL_H
#define REGION_LAST_SERIAL_H

#include <stdint.h>

/* -1: there is no such file. Not on a worker. */
int64_t last_serial_read(void);
void last_serial_write(int64_t serial);

#endif
