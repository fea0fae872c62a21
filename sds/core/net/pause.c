// SPDX-License-Identifier: MIT
/*
 * After a pause of this process or its VM, every request in flight looks late and every peer
 * silent. The replies may be waiting to be read, or the peers were paused too, so timeouts are held
 * off. A pause that begins during a hold-off starts no other, and a silence is restarted only
 * once, so repeated pauses hide no fault.
 */
#include "sds/core/net/net.h"

static uint64_t holdoff_ns(const struct sds *s)
{
	return dev_deadline_ns(s) / 2;
}

void pause_check(struct sds *s, uint64_t last_turn_ns, uint64_t now)
{
	struct sds_network *net = s->network;

	if (now < last_turn_ns + holdoff_ns(s) || pause_excuses_peers(s, last_turn_ns))
		return;
	for (struct sds_peer *p = s->peers; p; p = p->next)
		if (p->heard_ns > net->resumed_ns && !peer_silent(p, last_turn_ns))
			p->heard_ns = now;
	net->resumed_ns = now;
}

bool pause_excuses_peers(const struct sds *s, uint64_t now)
{
	return s->network->resumed_ns && now < s->network->resumed_ns + holdoff_ns(s);
}
