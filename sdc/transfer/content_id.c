// SPDX-License-Identifier: MIT
#include "sdc/transfer/content_id.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "common/base/uuid.h"

#define INCOMPLETE "incomplete/" /* then the digest of the original's id, "/" and the variant */
#define DAMAGED "/damaged-"

struct digest {
	char hex[33];
};

bool ash_is_pristine(const Pb__Volume *v)
{
	return v->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && !v->modified && !v->owner;
}

void ash_content_id(const Pb__Map *map, const Pb__Volume *v, char ret_id[ASH_STREAM_ID_BYTES])
{
	char system[ASH_UUID_TEXT] = "";

	if (map->system && map->system->uuid.len == 16)
		ash_uuid_format(map->system->uuid.data, system);
	if (v->damaged_version) /* its contents may no longer be those of its copies */
		snprintf(ret_id, ASH_STREAM_ID_BYTES, "%s/%" PRIu64 DAMAGED "%" PRIu64, system,
			 v->id, v->damaged_version);
	else if (*v->origin)
		snprintf(ret_id, ASH_STREAM_ID_BYTES, "%s", v->origin);
	else
		snprintf(ret_id, ASH_STREAM_ID_BYTES, "%s/%" PRIu64 "/%" PRIu64, system, v->id,
			 v->created_unix_s);
	if (v->incomplete && !ash_content_is_incomplete(ret_id))
		ash_content_mark_incomplete(ret_id, 0);
}

static bool is_marked(const char *id)
{
	return !strncmp(id, INCOMPLETE, strlen(INCOMPLETE));
}

bool ash_content_is_incomplete(const char *id)
{
	return is_marked(id) || strstr(id, DAMAGED);
}

static struct digest original_of(const char *id)
{
	XXH128_hash_t hash = XXH3_128bits(id, strlen(id));
	struct digest d;

	if (is_marked(id))
		snprintf(d.hex, sizeof(d.hex), "%.32s", id + strlen(INCOMPLETE));
	else
		snprintf(d.hex, sizeof(d.hex), "%016" PRIx64 "%016" PRIx64, hash.high64,
			 hash.low64);
	return d;
}

void ash_content_mark_incomplete(char id[ASH_STREAM_ID_BYTES], uint64_t variant)
{
	struct digest original = original_of(id);

	memset(id, 0, ASH_STREAM_ID_BYTES);
	snprintf(id, ASH_STREAM_ID_BYTES, INCOMPLETE "%s/%016" PRIx64, original.hex, variant);
}

bool ash_content_same_original(const char *a, const char *b)
{
	return !strcmp(original_of(a).hex, original_of(b).hex);
}
