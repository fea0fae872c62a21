// SPDX-License-Identifier: MIT
/* The requests that are answered while no MDM leads, from the state that the gateway last saw. */
#include <string.h>

#include "common/base/clean.h"
#include "gateway/shared/watch.h"
#include "gateway/v1/serve.h"

bool v1_works_without_leader(const struct gw_request *r)
{
	const char *path = r->path + strlen(V1_PREFIX);

	if (!strcmp(path, "system/inventory") || !strcmp(path, "system/history"))
		return true;
	/* Only for browsers: other clients rely on a login or logout that all gateways honour. */
	return r->csrf_header &&
	       (!strcmp(path, "session/actions/login") || !strcmp(path, "session/actions/logout"));
}

/* The remembered map lists the tables of migrations among its pools. */
static struct gw_view *view_of(const Pb__Map *map)
{
	ash_auto_free Pb__Pool **pools = (Pb__Pool **)ash_xcalloc(map->n_pools + 1, sizeof(*pools));
	Pb__Map shown = *map;

	shown.pools = pools;
	shown.n_pools = 0;
	for (size_t i = 0; i < map->n_pools; i++)
		if (!map->pools[i]->table)
			pools[shown.n_pools++] = map->pools[i];
	return gw_view_new(NULL, &shown);
}

bool v1_load_last_state(struct gw_request *r)
{
	struct gw_last_state last;

	if (!r->leaderless || !gw_watch_last_state(r->gw->watch, &last))
		return false;
	r->view = view_of(gw_map_text_map(last.map));
	r->sample = gw_sample_of(last.status, gw_map_text_map(last.map));
	gw_map_text_unref(last.map);
	json_decref(last.outage);
	return true;
}
