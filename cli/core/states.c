// SPDX-License-Identifier: MIT
#include "cli/core/states.h"

#include "common/base/pb.h"
#include "common/health/load.h"

static Pb__Reply *ask_leader(void *args, Pb__Request *req, struct ash_error *ret_err)
{
	return cli_ask(args, NULL, req, false, ret_err);
}

static Pb__Reply *ask_any(void *args, Pb__Request *req, struct ash_error *ret_err)
{
	return cli_ask(args, NULL, req, true, ret_err);
}

Pb__Reply *cli_query_tables(const struct cli_args *a, struct ash_error *ret_err)
{
	return ash_query_full_map(ask_leader, (void *)a, ret_err);
}

Pb__Reply *cli_query_for_alerts(const struct cli_args *a, const Pb__QueryReply *status, bool any,
				struct ash_error *ret_err)
{
	return ash_query_map_for_alerts(any ? ask_any : ask_leader, (void *)a, status, ret_err);
}

struct ash_error cli_states_load(const struct cli_args *a, const Pb__QueryReply *status,
				 bool with_targets, struct cli_states *ret)
{
	struct ash_error err = ash_error_ok();

	*ret = (struct cli_states){.status = status ? NULL : cli_query_layout(a, "status", &err)};
	if (!status && !ret->status)
		return err;
	ret->index = ash_states_load(ask_leader, (void *)a, status ? status : ret->status->query,
				     with_targets ? &ret->targets : NULL, &err);
	return ret->index ? ash_error_ok() : err;
}

void cli_states_done(struct cli_states *s)
{
	ash_states_free(s->index);
	ash_pb_free(s->status);
	ash_pb_free(s->targets);
}
