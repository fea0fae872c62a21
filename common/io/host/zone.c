// SPDX-License-Identifier: MIT
#include "common/io/host/zone.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* A zone file ends with a line that has the rule for the present and future (RFC 8536). */
bool ash_zone_rule_read(const char *zone, char ret_rule[ASH_ZONE_RULE_BYTES])
{
	char path[256], tail[ASH_ZONE_RULE_BYTES];
	const char *start;
	size_t bytes;
	FILE *file;

	if (!strcasecmp(zone, "UTC")) {
		snprintf(ret_rule, ASH_ZONE_RULE_BYTES, "UTC0");
		return true;
	}
	snprintf(path, sizeof(path), ASH_ZONE_DIRECTORY "/%s", zone);
	file = strstr(zone, "..") ? NULL : fopen(path, "re");
	if (!file)
		return false;
	if (fseek(file, -(long)sizeof(tail), SEEK_END))
		fseek(file, 0, SEEK_SET);
	bytes = fread(tail, 1, sizeof(tail), file);
	fclose(file);
	start = bytes && tail[bytes - 1] == '\n' ? memrchr(tail, '\n', bytes - 1) : NULL;
	if (start)
		snprintf(ret_rule, ASH_ZONE_RULE_BYTES, "%.*s", (int)(tail + bytes - start - 2),
			 start + 1);
	return start;
}
