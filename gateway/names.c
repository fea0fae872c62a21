// SPDX-License-Identifier: MIT
#include "gateway/names.h"

#include <string.h>

#include "gateway/request.h"

bool gw_name_is_valid(const char *name)
{
	return ash_real_name_is_valid(name) && strlen(name) <= GW_NAME_MAX;
}

bool gw_name_is_printable(const char *name)
{
	return gw_name_is_valid(name) && ash_text_is_printable(name);
}

json_t *gw_json_name(const char *stored)
{
	return gw_json_text(ash_name_decode(stored).text);
}
