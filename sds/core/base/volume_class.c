// SPDX-License-Identifier: MIT
#include "sds/core/base/volume_class.h"

#include <stdlib.h>

#include "sds/core/base/context.h"

void volume_class_apply(const struct sds *s, struct sds_flow *flow)
{
	const struct ash_map_volume *vol = ash_map_volume(s->map, flow->volume);
	bool honoured = vol && !ash_htab_get(&s->overdrawn, vol->id);

	flow->class_known = true;
	flow->weight = vol ? vol->weight : 1;
	ash_bucket_set(&flow->minimum.used, honoured ? vol->min_iops : 0);
}

void volume_class_heartbeat_reply(struct sds *s, const Pb__HeartbeatReply *reply)
{
	ash_htab_done(&s->overdrawn);
	s->overdrawn = (struct ash_htab){0};
	for (size_t i = 0; i < reply->n_overdrawn_volumes; i++)
		if (ash_htab_put(&s->overdrawn, reply->overdrawn_volumes[i], s))
			abort();
}
