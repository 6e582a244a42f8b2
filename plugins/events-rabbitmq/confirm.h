/*
 * events-rabbitmq/confirm.h - publisher confirms: which messages the server has taken or refused
 */
#ifndef CONFIRM_H
#define CONFIRM_H

#include "link.h"

/* n messages that were sent with the numbers from `first`. */
struct confirmed { uint64_t first; struct link_message *message; bool *is_answered; uint32_t n, answered; };

/* Notes an ack (is_taken) or a nack. is_multiple: it is for all messages up to this number. */
void confirm(struct confirmed *c, uint64_t number, bool is_multiple, bool is_taken);

#endif
