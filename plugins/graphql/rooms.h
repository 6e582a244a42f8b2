/*
 * graphql/rooms.h - rooms as the schema has them: functions for operations.graphql
 */
#ifndef GRAPHQL_ROOMS_H
#define GRAPHQL_ROOMS_H

#include "functions.h"

/* ---- muc ---- */

/* [rows {field, value}, password or null] as MUCRoomConfig. */
function_fn room_config;
/* [MUCRoomConfigInput, rows {field, value} as they are now]: the fields to submit, as an object. Null if the
 * room has no field for a setting that would change. */
function_fn room_fields;
/* Such an object as a submitted form. */
function_fn room_form;
/* [rows of `muc list`, rows {room}]: the public rooms, and those of the second list. */
function_fn room_visible;
/* [a page of rooms, rows of `muc headcount`, the number of all rooms, index] as MUCRoomsPayload. */
function_fn room_list;
/* [user or null, occupants]: the address of a client of the user, or of anybody, that is a moderator. */
function_fn room_moderator;

/* ---- muc-light ---- */

/* [name, subject, options] as one object. */
function_fn light_fields;
/* Such an object as elements; null if a key is no name of an element. */
function_fn light_xml;
/* Rows {field, value} as such an object. */
function_fn light_config;
/* Such an object as [{key, value}], sorted. */
function_fn light_pairs;
/* [rows of `muc-light list`, after, limit] as {rooms, count, more}. */
function_fn light_page;
/* [rows of `muc-light list`, rows of `muc-light info`, $_mongooseim] as [MUCLightRoomDesc]. */
function_fn light_list;
/* [rows {jid, affiliation} before a change, and after it]: the former members as they are now, if that
 * differs. Both lists are sorted. */
function_fn light_changes;
/* [BlockingInput] as elements. */
function_fn light_blocks;

#endif
