/* SPDX-License-Identifier: MIT */
/* Names in the ScaleIO API. They may contain characters that Ashlar names cannot: Cinder uses
 * base64. See common/base/real_name.h for how those are stored. */
#ifndef ASHLAR_GATEWAY_NAMES_H
#define ASHLAR_GATEWAY_NAMES_H

#include <jansson.h>

#include "common/base/real_name.h"

#define GW_NAME_MAX 31

/* 1 to GW_NAME_MAX bytes of UTF-8 without ASCII control characters. */
bool gw_name_is_valid(const char *name);
/* For new names: valid, and free of the Unicode controls that reorder text or act on a terminal. */
bool gw_name_is_printable(const char *name);
json_t *gw_json_name(const char *stored);

#endif
