// SPDX-License-Identifier: MIT
/* Waits for a cache to be attached, switched or removed, and shows how much is left to drain. */
#include <string.h>

#include "cli/core/progress.h"
#include "cli/objects/cache.h"
#include "common/map/caches.h"

#define QUERY_MS 5000
#define NO_LEADER_MS 60000

struct wait {
	uint64_t id;
	struct cli_cache_outcome outcome;
	struct cli_progress progress;
};

static struct ash_error check(struct wait *w, const Pb__Map *map, const Pb__QueryReply *status)
{
	struct ash_error err = ash_error_ok();
	struct ash_cache_wait shares = {0};

	for (size_t i = 0; i < map->n_devices && !ash_failed(&err); i++) {
		const Pb__Device *dev = map->devices[i];

		if (ash_device_uses_cache(dev, w->id))
			err = ash_cache_wait_add(
				&shares, dev,
				cli_find(status->devices, status->n_devices, dev->id));
	}
	w->outcome.unused = shares.unused;
	snprintf(w->progress.pending, sizeof(w->progress.pending), "%s", shares.pending);
	return err;
}

/* An SDS that was down finds out only now whether its disks have changed names. */
static void follow_path(const struct cli_args *a, struct wait *w, const Pb__Map *map)
{
	const char *given = cli_text(a, "path");
	struct cli_cache_outcome *o = &w->outcome;

	o->path_reused = false;
	for (size_t i = 0; i < map->n_sdss; i++) {
		const Pb__Sds *sds = map->sdss[i];

		if (strcmp(sds->name, cli_text(a, "sds")) != 0)
			continue;
		for (size_t k = 0; k < sds->n_caches; k++) {
			if (sds->caches[k]->id == w->id)
				snprintf(o->path, sizeof(o->path), "%s", sds->caches[k]->path);
			else
				o->path_reused |= !strcmp(sds->caches[k]->path, given);
		}
		for (size_t k = 0; k < map->n_devices; k++)
			o->path_reused |= map->devices[k]->sds == sds->id &&
					  map->devices[k]->state == PB__DEVICE_STATE__DEVICE_UP &&
					  !strcmp(map->devices[k]->path, given);
	}
}

static struct ash_error poll_once(const struct cli_args *a, struct wait *w)
{
	struct cli_args step = cli_within(a, QUERY_MS);
	struct ash_error err;
	Pb__Reply *map = cli_query_layout(&step, "map", &err);
	Pb__Reply *status = map ? cli_query_layout(&step, "status", &err) : NULL;

	if (status) {
		follow_path(a, w, map->query->map);
		err = check(w, map->query->map, status->query);
	}
	pb__reply__free_unpacked(map, NULL);
	pb__reply__free_unpacked(status, NULL);
	return err;
}

/* With --wait and no --timeout, only a missing MDM leader ends it. */
struct ash_error cli_cache_wait(const struct cli_args *a, uint64_t id,
				struct cli_cache_outcome *ret_outcome)
{
	bool endless = cli_has(a, "wait") && !a->timeout_given;
	uint64_t next_line_ms = cli_now_ms() + 1000;
	struct cli_args args = *a;
	struct wait w = {.id = id};
	struct ash_error err;
	bool waits;

	do {
		err = poll_once(&args, &w);
		if (endless && !ash_failed(&err))
			args.deadline_ms = cli_now_ms() + NO_LEADER_MS;
		if (err.code == ASH_E_UNREACHABLE && !*w.progress.pending)
			snprintf(w.progress.pending, sizeof(w.progress.pending), "%s", err.message);
		waits = ash_failed(&err) ? err.code == ASH_E_UNREACHABLE : *w.progress.pending != 0;
		if (waits && !a->json)
			cli_progress_show(&w.progress, &next_line_ms);
	} while (waits && cli_pause(&args));
	cli_progress_clear();
	*ret_outcome = w.outcome;
	if (waits)
		return ash_error_make(ASH_E_UNREACHABLE,
				      "the change was accepted, but has not completed: %.300s; see "
				      "`ashlar cache list`",
				      w.progress.pending);
	return err;
}
