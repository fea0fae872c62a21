/* SPDX-License-Identifier: MIT */
/* Filters and pages of the queries "map" and "status": pb.Selection. */
#ifndef ASHLAR_MDM_CORE_REQUEST_QUERY_SELECT_H
#define ASHLAR_MDM_CORE_REQUEST_QUERY_SELECT_H

#include "mdm/core/request/request.h"
#include "mdm/core/state/index.h"

/* Volumes, deleted volumes and mappings in one page. A volume with all its labels takes 7 KiB. */
#define QUERY_PAGE_OBJECTS_MAX 8192U

/* The vtrees that a query is about. */
struct query_vtrees {
	bool all;
	struct ash_htab ids;
};

/* @select may be NULL, for all. Free the result's @ids. */
struct query_vtrees query_find_vtrees(const struct mdm_state *st, const Pb__Selection *select);

/* The same among those of @tenant, unless that is 0. */
struct query_vtrees query_tenant_vtrees(const struct mdm_state *st, uint64_t tenant,
					const Pb__Selection *select);

/* Their volumes, deleted volumes or mappings, by id. Free the result's @obj. */
struct mdm_objects query_objects(const struct mdm_state *st, const struct query_vtrees *vtrees,
				 int kind);

/* Answers the query "map" of a sender that has set query->select. */
void query_reply_page(struct mdm_session *s, uint64_t id, const Pb__Query *query);

#endif
