// SPDX-License-Identifier: MIT
#include "common/map/pages.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/htab.h"
#include "common/base/pb.h"
#include "common/map/map_file.h"

#define ATTEMPTS 3 /* then the map is asked for in one piece */

/* A repeated field of volumes or mappings. */
struct list {
	void ***items;
	size_t *count;
};

#define LIST(map, field) ((struct list){(void ***)&(map)->field, &(map)->n_##field})

static void move_all(struct list to, struct list from)
{
	if (!*from.count)
		return;
	*to.items = (void **)ash_xrealloc((void *)*to.items,
					  (*to.count + *from.count) * sizeof(void *));
	memcpy((void *)(*to.items + *to.count), (void *)*from.items, *from.count * sizeof(void *));
	*to.count += *from.count;
	*from.count = 0;
}

static void add_page(Pb__Map *to, Pb__Map *page)
{
	move_all(LIST(to, volumes), LIST(page, volumes));
	move_all(LIST(to, deleted_volumes), LIST(page, deleted_volumes));
	move_all(LIST(to, mappings), LIST(page, mappings));
}

static void note(struct ash_htab *ids, uint64_t id)
{
	if (ash_htab_put(ids, id, ids))
		abort();
}

/* Moves those objects of @earlier to @list of @last that the last page has not replaced or removed.
 */
static void join(const Pb__Map *last, Pb__Kind kind, struct list list, struct list earlier)
{
	struct ash_htab outdated = {0};
	size_t kept = 0;

	for (size_t i = 0; i < last->n_removed; i++)
		if (last->removed[i]->kind == kind)
			note(&outdated, last->removed[i]->id);
	for (size_t i = 0; i < *list.count; i++)
		note(&outdated, ash_map_pb_id((*list.items)[i]));
	for (size_t i = 0; i < *earlier.count; i++) {
		void *object = (*earlier.items)[i];

		if (ash_htab_get(&outdated, ash_map_pb_id(object)))
			ash_pb_free(object);
		else
			(*earlier.items)[kept++] = object;
	}
	ash_htab_done(&outdated);
	*earlier.count = kept;
	move_all(list, earlier);
	if (*list.count)
		qsort((void *)*list.items, *list.count, sizeof(void *), ash_map_pb_compare);
}

static void finish(Pb__Map *last, Pb__Map *earlier)
{
	join(last, PB__KIND__KIND_VOLUME, LIST(last, volumes), LIST(earlier, volumes));
	join(last, PB__KIND__KIND_DELETED_VOLUME, LIST(last, deleted_volumes),
	     LIST(earlier, deleted_volumes));
	join(last, PB__KIND__KIND_MAPPING, LIST(last, mappings), LIST(earlier, mappings));
	while (last->n_removed)
		ash_pb_free(last->removed[--last->n_removed]);
	last->base_version = 0;
}

static Pb__Reply *ask_page(ash_ask_fn *ask, void *arg, Pb__Query *query, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_QUERY;
	req.query = query;
	reply = ask(arg, &req, ret_err);
	if (!reply || (reply->r_case == PB__REPLY__R_QUERY && reply->query->map))
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL,
				  "incomplete reply to the query \"map\"; check that the MDM and "
				  "CLI versions match");
	return NULL;
}

/* Fails with ASH_E_STALE if the pages do not fit together, as those of two MDMs may not. */
static Pb__Reply *read_pages(ash_ask_fn *ask, void *arg, Pb__Query query, struct ash_error *ret_err)
{
	Pb__Selection select = *query.select;
	Pb__Reply *first, *page;
	uint64_t version;

	query.select = &select;
	first = ask_page(ask, arg, &query, ret_err);
	if (!first || !first->query->next)
		return first;
	select.since = version = first->query->map->version;
	select.after = first->query->next;
	while ((page = ask_page(ask, arg, &query, ret_err))) {
		Pb__Map *map = page->query->map;
		uint64_t next = page->query->next;

		if (!next && !map->base_version) /* an older MDM has taken over, and sent it all */
			break;
		if (map->version < version || (next && next <= select.after)) {
			*ret_err = ash_error_make(ASH_E_STALE, "the pages of the map do not match");
			ash_pb_free(page);
			page = NULL;
			break;
		}
		if (!next) {
			finish(map, first->query->map);
			break;
		}
		version = map->version;
		select.after = next;
		add_page(first->query->map, map);
		ash_pb_free(page);
	}
	ash_pb_free(first);
	return page;
}

Pb__Reply *ash_query_pages(ash_ask_fn *ask, void *arg, const Pb__Query *query,
			   struct ash_error *ret_err)
{
	Pb__Query whole = *query;

	for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
		Pb__Reply *reply;

		*ret_err = ash_error_ok();
		reply = read_pages(ask, arg, *query, ret_err);
		if (reply || ret_err->code != ASH_E_STALE)
			return reply;
	}
	*ret_err = ash_error_ok();
	whole.select = NULL;
	return ask_page(ask, arg, &whole, ret_err);
}
