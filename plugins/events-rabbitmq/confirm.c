/*
 * events-rabbitmq/confirm.c - publisher confirms: which messages the server has taken or refused
 */
#include "confirm.h"

void confirm(struct confirmed *c, uint64_t number, bool is_multiple, bool is_taken)
{
	for (uint32_t k = 0; k < c->n && c->first + k <= number; k++)
		if (!c->is_answered[k] && (is_multiple || c->first + k == number)) {
			c->is_answered[k] = true;
			c->message[k].is_taken = is_taken;
			c->answered++;
		}
}
