// SPDX-License-Identifier: MIT
/* The cache of one restore or verification, without which each file would load the whole index. */
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "sdc/backup/backup_int.h"

#define OPTION "--cache-dir="
#define OPEN_DIRECTORIES 8

uint64_t ash_repository_key(const struct ash_repository *r)
{
	return ash_hash64(r->location, strlen(r->location));
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *place)
{
	remove(path);
	return 0;
}

/* The daemon's restic runs in the work directory. */
static void remove_cache(const struct ash_repository *r, const char *name)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s%s%s", r->work_dir ?: "", r->work_dir ? "/" : "", name);
	nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

const char *ash_repository_fresh_cache(struct ash_repository *r)
{
	char option[PATH_MAX], *name = option + strlen(OPTION);

	if (r->fresh_cache)
		return r->fresh_cache;
	if (r->work_dir) {
		snprintf(option, sizeof(option), OPTION "fresh-%016" PRIx64, ash_repository_key(r));
		remove_cache(r, name); /* of a daemon that was killed */
	} else {
		snprintf(option, sizeof(option), OPTION "%s/ashlar-restic-XXXXXX",
			 getenv("TMPDIR") ?: "/tmp");
		if (!mkdtemp(name))
			snprintf(option, sizeof(option), "--no-cache");
	}
	r->fresh_cache = ash_xstrdup(option);
	return r->fresh_cache;
}

void ash_repository_drop_cache(struct ash_repository *r)
{
	if (r->fresh_cache && !strncmp(r->fresh_cache, OPTION, strlen(OPTION)))
		remove_cache(r, r->fresh_cache + strlen(OPTION));
	free(r->fresh_cache);
	r->fresh_cache = NULL;
}
