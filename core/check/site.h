/*
 * check/site.h - the names and ports at which clients and other servers should find a domain
 *
 * Jobs only. All memory is the run's.
 */
#ifndef MK_CHECK_SITE_H
#define MK_CHECK_SITE_H

#include "check/report.h"
#include "domain/domain.h"

enum mk_role { MK_ROLE_CLIENT, MK_ROLE_SERVER };
enum { MK_CLIENT_PORT = 5222, MK_SERVER_PORT = 5269 };

struct mk_site_service {
	struct mk_site_service *next;
	const char *name;              /* in ASCII                              */
	bool is_federated;             /* users of other servers come there     */
	bool is_component;
};
struct mk_site_port {
	struct mk_site_port *next;
	enum mk_role role;
	bool is_direct;                /* XEP-0368                              */
	const char *address;
	uint16_t port;
};
struct mk_site {
	const struct mk_domain *domain;
	const char *name;              /* in ASCII                              */
	bool has_dns;                  /* it is neither localhost nor an address */
	bool federates;                /* with servers that find it by DNS      */
	struct mk_site_service *services;
	struct mk_site_port *ports;    /* in the order of the listeners         */
};

const struct mk_site *mk_site_of(struct mk_check *c, const struct mk_domain *domain);
/* "_xmpps-client._tcp.NAME" */
const char *mk_site_srv_name(struct mk_check *c, const char *name, enum mk_role role, bool is_direct);
/* Lines of a zone file. With no addresses, it takes those of the settings, or else of the machine. */
void mk_site_write_zone(struct mk_check *c, const struct mk_site *site, struct mk_conf_list addresses,
	struct mk_buf *out);

#endif
