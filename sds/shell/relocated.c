// SPDX-License-Identifier: MIT
#include "sds/shell/relocated.h"

#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/host/state_file.h"
#include "common/io/reactor/aside.h"
#include "sds/shell/identity.h"
#include "sds/shell/scan.h"

struct note {
	struct ash_aside aside;
	char state_dir[ASH_STATE_PATH_BYTES], path[256];
	int result;
};

static void remember(struct ash_aside *aside)
{
	struct note *note = ash_container_of(aside, struct note, aside);
	char *link;

	note->result = sds_paths_add(note->state_dir, note->path);
	/* This fails if the disk is not attached yet. */
	sds_paths_add_link(note->state_dir, note->path, "/dev/disk/by-id", &link);
	free(link);
}

static void finish(struct ash_aside *aside)
{
	struct note *note = ash_container_of(aside, struct note, aside);

	if (note->result)
		ash_log(ASH_LOG_WARN,
			"event=path_not_remembered path=%s why=\"%s\" note=\"add it to --devices\"",
			note->path, strerror(-note->result));
	free(note);
}

static bool is_closed(const Pb__Device *dev)
{
	return dev->incarnation && (dev->state == PB__DEVICE_STATE__DEVICE_DOWN ||
				    dev->state == PB__DEVICE_STATE__DEVICE_FAILED);
}

void sds_find_relocated(const struct sds_opener *opener, const Pb__Map *map, uint64_t self)
{
	for (size_t i = 0; i < map->n_devices; i++) {
		const Pb__Device *dev = map->devices[i];
		struct note *note;
		int err;

		if (dev->sds != self)
			continue;
		/* A new order for its cache may tell a failed device where the SSD is. */
		if (dev->cache && dev->cache->order == dev->version)
			sds_scan_reset_backoff(opener->scan);
		if (!dev->relocated && !is_closed(dev))
			continue;
		sds_scan_retry_unrecognized(opener->scan);
		/* The file of remembered paths may be damaged. */
		if (!sds_scan_add(opener->scan, dev->path) && !dev->relocated)
			continue;
		sds_scan_reset_backoff(opener->scan);
		note = ash_xcalloc(1, sizeof(*note));
		note->aside = (struct ash_aside){.work = remember, .done = finish, .drop = finish};
		snprintf(note->state_dir, sizeof(note->state_dir), "%s", opener->state_dir);
		snprintf(note->path, sizeof(note->path), "%s", dev->path);
		err = ash_aside_start(opener->r, &note->aside);
		if (err) {
			note->result = err;
			finish(&note->aside);
		}
	}
}
