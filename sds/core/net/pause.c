// SPDX-License-Identifier: MIT
/*
 * After a pause of this process or its VM, every request in flight looks late and every peer
 * silent. The replies may be waiting to be read, or the peers were paused too, so timeouts are held
 * off. A pause that begins during a hold-off starts no other, so repeated pauses hide no fault.
 */
#include "sds/core/net/net.h"

void pause_check(struct sds *s, uint64_t last_turn_ns, uint64_t now)
{
	uint64_t holdoff_ns;

	if (now < last_turn_ns + SILENT_MS * MS || pause_excuses_peers(s, last_turn_ns))
		return;
	holdoff_ns = dev_deadline_ns(s) / 2;
	if (now < last_turn_ns + holdoff_ns)
		return;
	s->network->holdoff_end_ns = now + holdoff_ns;
	for (struct sds_peer *p = s->peers; p; p = p->next)
		if (!peer_silent(p, last_turn_ns))
			p->heard_ns = now;
}

bool pause_excuses_peers(const struct sds *s, uint64_t now)
{
	return now < s->network->holdoff_end_ns;
}
