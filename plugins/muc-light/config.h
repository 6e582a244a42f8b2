/*
 * muc-light/config.h - the configuration of a room: fields that the operator has chosen
 *
 * A room stores, as one element, the fields that somebody has set. The others have their defaults.
 * Unless the operator has a field `data`, there is one for a JSON object, shown only while it is set.
 */
#ifndef LIGHT_CONFIG_H
#define LIGHT_CONFIG_H

#include <meerkat/conf.h>
#include <meerkat/xml.h>

#define NS_CONFIG "urn:xmpp:muclight:0#configuration"

#define FIELD_BYTES 4096               /* of a value                            */

enum field_type { FIELD_TEXT, FIELD_INTEGER, FIELD_NUMBER, FIELD_BOOLEAN, FIELD_OBJECT };
#define FIELD_TYPES "text|integer|number|boolean"      /* those that operators can choose */
/* The service setting that a field overrides for its room. */
enum field_means { MEANS_NOTHING, MEANS_ALL_CAN_INVITE, MEANS_ALL_CAN_CONFIGURE };
#define FIELD_MEANS "nothing|all_can_invite|all_can_configure"
struct field { int type, means; const char *dflt; struct mk_conf_list values; };
extern const struct mk_conf_schema field_schema;

/* Returns the configured fields, or roomname and subject if there are none. */
const struct mk_conf_map *config_fields(const struct mk_conf_map *set);
/* For check(): whether a field may have this name; its default has the right form. */
bool field_name_ok(const char *name);
bool field_value_ok(const struct field *f, struct mk_str value);

/* Returns a field's value; p is NULL if no field has that name. stored may be NULL. */
struct mk_str config_value(const struct mk_conf_map *fields, const struct mk_elem *stored,
	const char *name);
/* All fields with their values, as children of to. */
void config_write(const struct mk_conf_map *fields, const struct mk_elem *stored, struct mk_elem *to);
/* Returns the value of the field with this meaning, or dflt if there is no such field. */
bool config_allows(const struct mk_conf_map *fields, const struct mk_elem *stored,
	enum field_means means, bool dflt);
/* NULL if all children of wish can be set; else "FIELD:REASON", in a. */
const char *config_check(const struct mk_conf_map *fields, struct mk_arena *a,
	const struct mk_elem *wish);
/* Returns stored, updated with the fields in wish, allocated in a. Both may be NULL. */
struct mk_elem *config_merge(struct mk_arena *a, const struct mk_elem *stored,
	const struct mk_elem *wish);

#endif
