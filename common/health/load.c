// SPDX-License-Identifier: MIT
#include "common/health/load.h"

#include <stddef.h>

#include "common/base/pb.h"
#include "common/health/health_int.h"

static Pb__Reply *query_targets(ash_ask_fn *ask, void *arg, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query q = PB__QUERY__INIT;
	Pb__Reply *reply;

	q.what = (char *)"targets";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	reply = ask(arg, &req, ret_err);
	if (!reply || reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "incomplete reply to the query \"targets\"");
	return NULL;
}

static Pb__Reply *query_map(ash_ask_fn *ask, void *arg, bool volumes, bool rows,
			    struct ash_error *ret_err)
{
	Pb__Selection select = PB__SELECTION__INIT;
	Pb__Query q = PB__QUERY__INIT;

	select.no_volumes = !volumes;
	select.rows = rows;
	q.what = (char *)"map";
	q.tables = true;
	q.select = &select;
	return ash_query_pages(ask, arg, &q, ret_err);
}

Pb__Reply *ash_query_full_map(ash_ask_fn *ask, void *arg, struct ash_error *ret_err)
{
	return query_map(ask, arg, true, true, ret_err);
}

Pb__Reply *ash_query_map_for_alerts(ash_ask_fn *ask, void *arg, const Pb__QueryReply *status,
				    struct ash_error *ret_err)
{
	bool outage = ash_states_need_map(status), volumes = outage, rows = outage;

	for (size_t i = 0; i < status->n_reason_details; i++) {
		volumes |= health_name_in(status->reason_details[i]->object, "volume") != NULL;
		rows |= health_is_ailing(status->reason_details[i]);
	}
	return query_map(ask, arg, volumes, rows, ret_err);
}

struct ash_states *ash_states_load(ash_ask_fn *ask, void *arg, const Pb__QueryReply *status,
				   Pb__Reply **ret_targets, struct ash_error *ret_err)
{
	Pb__Reply *targets = NULL, *map = NULL;
	struct ash_states *states;

	if (ret_targets) {
		*ret_targets = targets = query_targets(ask, arg, ret_err);
		/* An MDM that predates targets rejects their query as invalid. */
		if (!targets && ret_err->code != ASH_E_INVALID)
			return NULL;
	}
	if (ash_states_need_map(status)) {
		map = ash_query_full_map(ask, arg, ret_err);
		if (!map)
			return NULL;
	}
	states = ash_states_new(status, map ? map->query->map : NULL,
				targets ? targets->query->targets : NULL);
	ash_pb_free(map);
	return states;
}
