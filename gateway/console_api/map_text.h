/* SPDX-License-Identifier: MIT */
/*
 * One version of the map in JSON, encoded when a console first asks for it. Each field is a section
 * with a hash, so that a console receives only the sections that changed. Any thread.
 */
#ifndef ASHLAR_GATEWAY_CONSOLE_API_MAP_TEXT_H
#define ASHLAR_GATEWAY_CONSOLE_API_MAP_TEXT_H

#include <jansson.h>
#include <stdio.h>

#include "proto/mgmt/ashlar.pb-c.h"

struct gw_map_text;

/* Takes over @reply, which has a map. The text omits the PG rows and migration tables. */
struct gw_map_text *gw_map_text_new(Pb__Reply *reply);
/* Both accept NULL. */
struct gw_map_text *gw_map_text_ref(struct gw_map_text *text);
void gw_map_text_unref(struct gw_map_text *text);
uint64_t gw_map_text_version(const struct gw_map_text *text);
const Pb__Map *gw_map_text_map(const struct gw_map_text *text);
/* Writes the members "hashes" and "map". @have is an earlier "hashes", or NULL. */
void gw_map_text_write(struct gw_map_text *text, const json_t *have, FILE *out);

#endif
