// SPDX-License-Identifier: MIT
/* The operation that follows a request to seal a volume. */
#include <string.h>

#include "common/map/sealing/sealing.h"
#include "gateway/v1/resources/storage.h"

static bool pool_seals(const struct v1_call *c, uint64_t id)
{
	const struct gw_object *pool = gw_view_find(c->r->view, GW_KIND(POOL), id);

	return pool && ash_pool_sealing(pool->pb).data_shards;
}

static bool poll_seal(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const struct gw_object *o = gw_view_find(c->r->view, GW_KIND(VOLUME), id);
	const Pb__VolumeUse *use = gw_sample_volume(c->r->sample, id);
	const Pb__SealStatus *s = use ? use->sealing : NULL;
	const Pb__Volume *volume = o ? o->pb : NULL;

	if (!volume)
		return v1_set_state(p, V1_FAILED, "the volume was deleted");
	if (volume->seal_request) {
		if (s)
			*p = (struct v1_progress){.done = s->sealed_chunks,
						  .total = s->sealed_chunks + s->requested_chunks,
						  .unit = "chunks"};
		return v1_set_state(p, V1_RUNNING, "%s", s && *s->waiting ? s->waiting : "sealing");
	}
	/* A migrating volume follows its target's settings, which only the status shows. */
	if (volume->no_seal ||
	    (!pool_seals(c, volume->pool) && (!s || strcmp(s->state, "on") != 0)))
		return v1_set_state(p, V1_FAILED, "sealing was turned off");
	p->state = V1_SUCCEEDED;
	return true;
}

static bool list_seals(struct v1_call *c)
{
	GW_EACH(c->r->view, GW_KIND(VOLUME), o)
		if (((const Pb__Volume *)o->pb)->seal_request &&
		    !v1_list_operation(c, &v1_seal, o->id, 0))
			return false;
	return true;
}

const struct v1_operation v1_seal = {"seal", "volume", poll_seal, list_seals};

bool v1_name_seal(struct v1_call *c)
{
	return !c->object || v1_started(c, &v1_seal, c->object->id, 0);
}
