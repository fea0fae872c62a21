/* SPDX-License-Identifier: MIT */
/*
 * Reads the query "map" page by page, so that no reply keeps the MDM from its other work for long.
 *
 * Volumes, deleted volumes and mappings are paged together, in the order of their ids. The last
 * page also has all other objects, and what has changed in the earlier pages since the first, so
 * the result is the map of one version.
 */
#ifndef ASHLAR_COMMON_MAP_PAGES_H
#define ASHLAR_COMMON_MAP_PAGES_H

#include "common/base/err.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* Returns the MDM's reply, or NULL and *ret_err. */
typedef Pb__Reply *ash_ask_fn(void *arg, Pb__Request *req, struct ash_error *ret_err);

/**
 * ash_query_pages() - ask for all pages of @query, and join them.
 * @query: for "map", with a selection. An older MDM sends more than is selected.
 * Return: a reply that has query->map, with its lists sorted by id; or NULL and *ret_err.
 */
Pb__Reply *ash_query_pages(ash_ask_fn *ask, void *arg, const Pb__Query *query,
			   struct ash_error *ret_err);

#endif
