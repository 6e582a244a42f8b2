/*
 * pgsql/places.c - where a server may be: the addresses of the hosts that are named
 *
 * PQconnectPoll has no time limit (libpq, 34.1: that is the application's affair), and
 * tries one address after the other by itself: a silent one would take the time of all
 * others. So libpq gets one address at a time, and each has a time limit of its own.
 */
#include "pgsql.h"

#include <netdb.h>
#include <stdio.h>

/* Each address of a name. A name that has none stays: libpq then says why. */
void places_resolve(struct places *p)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct addrinfo *all = NULL;
	struct place x = p->v[p->n - 1];

	/* A folder of sockets, or an abstract socket, has no address. */
	if (*x.host == '/' || *x.host == '@' || getaddrinfo(x.host, NULL, &hints, &all) != 0)
		return;
	p->n--;
	for (struct addrinfo *a = all; a != NULL && p->n < PLACES_MAX; a = a->ai_next) {
		getnameinfo(a->ai_addr, a->ai_addrlen, x.address, sizeof x.address, NULL, 0, NI_NUMERICHOST);
		p->v[p->n++] = x;
	}
	freeaddrinfo(all);
}
