// SPDX-License-Identifier: MIT
#include "mdm/core/control/holder_space.h"

#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/state/sealing.h"

#define INTERVAL_NS 2000000000ull

static bool domain_seals(const struct mdm_service *svc, uint64_t domain)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->domain == domain && pool->sealing && pool->sealing->n_holders)
			return true;
	return false;
}

/* A little before the device refuses shards itself, so that primaries need not try. */
static bool is_closed(const Pb__Device *device, const struct svc_dev *d)
{
	return d->ledger.shard_limit_bytes &&
	       d->stats.shard_bytes + device->capacity / 100 >= d->ledger.shard_limit_bytes;
}

static bool is_closed_in(void *svc, const Pb__Device *device)
{
	return is_closed(device, svc_dev(svc, device->id));
}

const Pb__Device *holder_space_limiting(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct mdm_seal_change open = {
		.up_only = true, .is_excluded = is_closed_in, .arg = svc};
	char missing[MDM_SEAL_TEXT_BYTES];

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, device)
		if (device->pool == ash_pool_sealing(pool).shard_pool && is_closed_in(svc, device))
			return mdm_seal_shortfall(svc->st, pool, &open, missing) ? device : NULL;
	return NULL;
}

void holder_space_tell(struct mdm_service *svc, const Pb__Sds *sds, Pb__HeartbeatReply *reply)
{
	struct svc_sds *known = svc_sds(svc, sds->id);
	size_t room = svc->st->table[PB__KIND__KIND_DEVICE].count + 1, count = 0;

	if (known->heard_ns < known->holders_due_ns)
		return;
	known->holders_due_ns = known->heard_ns + INTERVAL_NS;
	if (!domain_seals(svc, sds->domain))
		return;
	reply->holder_numbers = ash_xcalloc(room, sizeof(*reply->holder_numbers));
	reply->holder_free_bytes = ash_xcalloc(room, sizeof(*reply->holder_free_bytes));
	reply->closed_holders = ash_xcalloc(room, sizeof(*reply->closed_holders));
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, device) {
		const struct svc_dev *d = ash_htab_get(&svc->devs, device->id);
		const Pb__Sds *host = mdm_sds(svc->st, device->sds);

		if (!device->number || !d || !d->reported || !host || host->domain != sds->domain)
			continue;
		if (is_closed(device, d))
			reply->closed_holders[reply->n_closed_holders++] = device->number;
		reply->holder_numbers[count] = device->number;
		reply->holder_free_bytes[count++] =
			d->stats.free - MIN(d->stats.free, d->stats.kept);
	}
	reply->n_holder_numbers = reply->n_holder_free_bytes = count;
}
