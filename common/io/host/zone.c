// SPDX-License-Identifier: MIT
/* Zone files are described in RFC 8536. */
#include "common/io/host/zone.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define FILE_MAX_BYTES 16384
#define HEADER_BYTES 44
#define TYPE_BYTES 6
#define RULE_MAX_BYTES 127
#define CHANGE_MAX_BYTES 32

/* A header and the data that follows it. */
struct block {
	uint64_t changes, types;
	const uint8_t *times, *type_of_change, *type, *end;
};

static uint64_t read_be(const uint8_t *at, unsigned bytes)
{
	uint64_t value = 0;

	while (bytes--)
		value = value << 8 | *at++;
	return value;
}

static bool read_block(const uint8_t *at, const uint8_t *end, unsigned time_bytes, struct block *b)
{
	uint64_t bytes;

	if (end - at < HEADER_BYTES || memcmp(at, "TZif", 4) != 0)
		return false;
	b->changes = read_be(at + 32, 4);
	b->types = read_be(at + 36, 4);
	bytes = HEADER_BYTES + b->changes * (time_bytes + 1) + b->types * TYPE_BYTES +
		read_be(at + 40, 4) + read_be(at + 28, 4) * (time_bytes + 4) + read_be(at + 24, 4) +
		read_be(at + 20, 4);
	if (bytes > (uint64_t)(end - at))
		return false;
	b->times = at + HEADER_BYTES;
	b->type_of_change = b->times + b->changes * time_bytes;
	b->type = b->type_of_change + b->changes;
	b->end = at + bytes;
	return true;
}

/* From the one that is in force, as many as fit. */
static bool append_changes(const struct block *b, char *rule)
{
	size_t used = strlen(rule);
	int64_t now = time(NULL);

	for (uint64_t i = 0; i < b->changes && used + CHANGE_MAX_BYTES < ASH_ZONE_RULE_BYTES; i++) {
		size_t type = b->type_of_change[i];

		if (type >= b->types)
			return false;
		if (i + 1 < b->changes && (int64_t)read_be(b->times + 8 * (i + 1), 8) <= now)
			continue;
		used += (size_t)snprintf(rule + used, ASH_ZONE_RULE_BYTES - used,
					 ";%" PRId64 "=%" PRId32,
					 (int64_t)read_be(b->times + 8 * i, 8),
					 (int32_t)read_be(b->type + type * TYPE_BYTES, 4));
	}
	return true;
}

/* A file has a block with 32-bit times, one with 64-bit times, and a line with the rule. */
bool ash_zone_rule_read(const char *zone, char ret_rule[ASH_ZONE_RULE_BYTES])
{
	uint8_t data[FILE_MAX_BYTES];
	const uint8_t *end;
	struct block b;
	char path[256];
	FILE *file;

	if (!strcasecmp(zone, "UTC")) {
		snprintf(ret_rule, ASH_ZONE_RULE_BYTES, "UTC0");
		return true;
	}
	snprintf(path, sizeof(path), ASH_ZONE_DIRECTORY "/%s", zone);
	file = strstr(zone, "..") ? NULL : fopen(path, "re");
	if (!file)
		return false;
	end = data + fread(data, 1, sizeof(data), file);
	fclose(file);
	if (!read_block(data, end, 4, &b) || !read_block(b.end, end, 8, &b) || end - b.end < 2 ||
	    end - b.end > RULE_MAX_BYTES || *b.end != '\n' || end[-1] != '\n')
		return false;
	snprintf(ret_rule, ASH_ZONE_RULE_BYTES, "%.*s", (int)(end - b.end - 2), b.end + 1);
	return append_changes(&b, ret_rule);
}
