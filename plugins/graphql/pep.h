/*
 * graphql/pep.h - personal nodes as the schema has them: functions for operations.graphql
 */
#ifndef GRAPHQL_PEP_H
#define GRAPHQL_PEP_H

#include "functions.h"

/* [the end of a FORM_TYPE, PepNodeConfigInput or null] as a submitted form. */
function_fn pep_form;
/* Ids as <item/> elements. */
function_fn pep_ids;
/* [rows {id, xml}, a number or null]: so many of the last ones, or all, as [PepItem]. */
function_fn pep_items;

#endif
