// SPDX-License-Identifier: MIT
#include "common/base/iso_time.h"

#include <time.h>

bool ash_iso_time(uint64_t unix_s, char ret_text[ASH_ISO_TIME_TEXT])
{
	time_t seconds = (time_t)unix_s;
	struct tm tm;

	return gmtime_r(&seconds, &tm) && strftime(ret_text, ASH_ISO_TIME_TEXT, "%FT%TZ", &tm);
}
