// SPDX-License-Identifier: MIT
#include "cli/core/states.h"

#include <string.h>

#include "common/base/clean.h"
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

Pb__Reply *cli_query_tables(const struct cli_args *a, bool any, struct ash_error *ret_err)
{
	return ash_query_full_map(any ? ask_any : ask_leader, (void *)a, ret_err);
}

struct ash_error cli_states_load(const struct cli_args *a, const Pb__QueryReply *status,
				 bool with_targets, struct cli_states *ret)
{
	struct ash_error err = ash_error_ok();

	*ret = (struct cli_states){.status = status ? NULL : cli_query(a, "status", &err)};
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

void cli_set_group_states(const struct ash_states *states, Pb__ReplicationStatus *replication)
{
	for (size_t i = 0; replication && i < replication->n_groups; i++) {
		Pb__GroupStatus *g = replication->groups[i];
		const char *state = ash_group_state(states, g);

		if (!strcmp(state, g->state))
			continue;
		free(g->state);
		g->state = ash_xstrdup(state);
	}
}

void cli_add_volume_state(json_t *row, const struct ash_states *states, const Pb__Volume *v)
{
	struct ash_relations r = ash_volume_relations(states, v);
	json_t *publication = json_null(), *replication = json_null();

	if (r.publication)
		publication = json_pack("{s:s, s:o, s:s}", "protocol", r.protocol, "target",
					cli_json_text(r.publication->target_name), "state",
					r.publication_state);
	if (r.group)
		replication = json_pack("{s:o, s:o, s:s, s:o, s:o}", "group",
					cli_json_text(r.group->name), "group_id",
					cli_json_number(r.group->id), "role", r.role, "peer",
					cli_json_text(r.group->peer_name), "state",
					cli_json_text(ash_group_state(states, r.group)));
	json_object_set_new(row, "state", json_string(ash_volume_state(states, v)));
	json_object_set_new(row, "publication", publication);
	json_object_set_new(row, "replication", replication);
}
