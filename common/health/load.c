// SPDX-License-Identifier: MIT
#include "common/health/load.h"

#include <stddef.h>

#include "common/base/pb.h"

static Pb__Reply *query(ash_ask_fn *ask, void *arg, const char *what, bool full_map,
			struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query q = PB__QUERY__INIT;
	Pb__Reply *reply;

	q.what = (char *)what;
	q.tables = full_map;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	reply = ask(arg, &req, ret_err);
	if (!reply || (reply->r_case == PB__REPLY__R_QUERY && (!full_map || reply->query->map)))
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "incomplete reply to the query \"%s\"", what);
	return NULL;
}

Pb__Reply *ash_query_full_map(ash_ask_fn *ask, void *arg, struct ash_error *ret_err)
{
	return query(ask, arg, "map", true, ret_err);
}

struct ash_states *ash_states_load(ash_ask_fn *ask, void *arg, const Pb__QueryReply *status,
				   Pb__Reply **ret_targets, struct ash_error *ret_err)
{
	Pb__Reply *targets = NULL, *map = NULL;
	struct ash_states *states;

	if (ret_targets) {
		*ret_targets = targets = query(ask, arg, "targets", false, ret_err);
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
