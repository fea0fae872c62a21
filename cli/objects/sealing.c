// SPDX-License-Identifier: MIT
#include "cli/objects/sealing.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/gate.h"
#include "common/base/pb.h"

struct ash_error cli_sealing_require(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "map", &err);
	const Pb__System *system = reply ? reply->query->map->system : NULL;

	if (system && !(system->features & ASH_GATE_SEALING))
		err = ash_error_make(ASH_E_UNSUPPORTED,
				     "the feature \"sealing\" is not enabled; update every MDM and "
				     "SDS, then run `ashlar system upgrade`");
	ash_pb_free(reply);
	return err;
}

struct ash_error cli_cold_pool_read(const struct cli_args *a, const Pb__Map *map,
				    const Pb__Pool *pool, json_t *values)
{
	const char *name = cli_text(a, "cold-pool");
	const Pb__Pool *cold = NULL;
	struct ash_error err;

	if (!cli_given(a, "cold-pool"))
		return ash_error_ok();
	err = cli_find_pool(map, name, cli_domain_name(map, pool->domain), &cold);
	if (ash_failed(&err) && strcmp(name, "none") != 0 && strcmp(name, "off") != 0)
		return err;
	json_object_set_new(values, "cold_pool_id", ash_json_id(ash_failed(&err) ? 0 : cold->id));
	return ash_error_ok();
}

/* ---------------------------------------------------------------- volume seal */

const struct cli_opt cli_volume_seal_opts[] = {
	{CLI_SUBJECT("volume", "volume or snapshot")},
	{CLI_WAIT(CLI_GOAL_SEALED, "wait until it is sealed")},
	{0},
};

int cli_volume_seal(const struct cli_args *a)
{
	Pb__CmdVolumeSet c = PB__CMD_VOLUME_SET__INIT;
	struct ash_error err = cli_sealing_require(a);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.seal_now = true;
	return cli_command(a, PB__COMMAND__C_VOLUME_SET, &c, "sealing of volume \"%s\" requested",
			   cli_text(a, "volume"));
}

struct ash_error cli_seal_progress(uint64_t volume, const Pb__QueryReply *status,
				   const Pb__Map *map, struct cli_progress *p)
{
	const Pb__Volume *vol = cli_find(map->volumes, map->n_volumes, volume);
	const Pb__VolumeUse *use = cli_find(status->volumes, status->n_volumes, volume);
	const Pb__SealStatus *s = use ? use->sealing : NULL;
	char left[36] = "counting its chunks";

	if (!vol)
		return ash_error_make(ASH_E_STATE, "the volume was deleted");
	if (!s || (strcmp(s->state, "on") != 0 && strcmp(s->state, "requested") != 0))
		return ash_error_make(ASH_E_STATE, "sealing was turned off");
	if (s->requested_chunks) /* 0 until the primaries have seen the request */
		snprintf(left, sizeof(left), "%" PRIu64 " chunks left", s->requested_chunks);
	if (!strcmp(s->state, "requested"))
		snprintf(p->pending, sizeof(p->pending), "sealing %s, %s%s%.150s", vol->name, left,
			 *s->waiting ? ": " : "", s->waiting);
	return ash_error_ok();
}
