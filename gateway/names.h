/* SPDX-License-Identifier: MIT */
/* API names may contain characters that Ashlar names cannot: Cinder uses base64. Those are stored
 * as "b64." followed by their base64url form. */
#ifndef ASHLAR_GATEWAY_NAMES_H
#define ASHLAR_GATEWAY_NAMES_H

#include <jansson.h>

#include "common/base/name.h"

#define GW_NAME_MAX 31

struct gw_name {
	char text[ASH_NAME_MAX + 1];
};

/* 1 to GW_NAME_MAX bytes of UTF-8 without ASCII control characters. */
bool gw_name_is_valid(const char *name);
/* For new names: valid, and free of the Unicode controls that reorder text or act on a terminal. */
bool gw_name_is_printable(const char *name);
/* @name must be valid. */
struct gw_name gw_name_to_cluster(const char *name);
struct gw_name gw_name_from_cluster(const char *stored);
json_t *gw_json_name(const char *stored);

#endif
