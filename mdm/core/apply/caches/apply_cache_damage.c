// SPDX-License-Identifier: MIT
/* A write-back cache whose damage keeps a device closed, and the operator's consent to salvage it.
 */
#include "common/base/plural.h"
#include "common/map/media.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/state/gate.h"

void mdm_cache_note_damage(struct mdm_state *st, Pb__Device *dev, const Pb__CmdDeviceFailed *c)
{
	if (!c->cache_lost || !dev->cache ||
	    (mdm_failure_cause(c) == ASH_CAUSE_CACHE_DAMAGED) == ash_cache_is_damaged(dev->cache) ||
	    !mdm_gate_enabled(st, ASH_GATE_CACHE_RECOVERY))
		return;
	mdm_set_string(&dev->failure, c->reason);
	dev->cause = mdm_stored_cause(st, mdm_failure_cause(c));
	mdm_cache_failed(st, dev, mdm_failure_cause(c), c->reason);
}

void mdm_cache_forget_damage(struct mdm_state *st, Pb__Device *dev)
{
	if (!dev->cache || !ash_cache_is_damaged(dev->cache) ||
	    !mdm_gate_enabled(st, ASH_GATE_CACHE_VERSIONS))
		return;
	dev->cache->state = PB__CACHE_STATE__CACHE_PENDING;
	mdm_set_string(&dev->cache->error, "");
	dev->cache->cause = ASH_CAUSE_UNSTATED;
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

static struct ash_error check_device(const struct mdm_state *st, const Pb__Cache *cache,
				     const Pb__Device *dev, bool accept_loss)
{
	uint32_t needs = mdm_device_needed(st, dev);

	if (!mdm_cache_serves(cache, dev))
		return ash_error_invalid("device_ids", "device \"%s\" does not use cache %s",
					 dev->name, cache->path);
	if (!ash_device_lacks_cache(dev) || !ash_cache_is_damaged(dev->cache))
		return ash_error_make(ASH_E_STATE,
				      "device \"%s\" has not failed for damage in cache %s, so "
				      "there is nothing to abandon; see `ashlar status`",
				      dev->name, cache->path);
	if (needs && !accept_loss)
		return ash_error_make(
			ASH_E_IN_USE,
			"%u PG%s of device \"%s\" cannot be resynchronized from another replica; "
			"start any SDS that is down, or pass --accept-data-loss to let some "
			"blocks fail or revert to older data",
			ASH_PLURAL(needs), dev->name);
	return needs ? mdm_check_unmapped(st, dev->pool) : ash_error_ok();
}

struct ash_error mdm_cache_check_abandon(const struct mdm_state *st, const Pb__Cache *cache,
					 const Pb__CmdCacheSet *c)
{
	struct ash_error err = ash_error_ok();

	if (c->n_abandon)
		err = mdm_gate_require(st, ASH_GATE_CACHE_RECOVERY, "abandoning a damaged cache");
	for (size_t i = 0; i < c->n_abandon && !ash_failed(&err); i++) {
		const Pb__Device *dev = mdm_device(st, c->abandon[i]);

		err = dev ? check_device(st, cache, dev, c->accept_loss)
			  : mdm_no_such(PB__KIND__KIND_DEVICE, c->abandon[i]);
	}
	return err;
}

void mdm_cache_apply_abandon(struct mdm_state *st, const Pb__CmdCacheSet *c)
{
	for (size_t i = 0; i < c->n_abandon; i++) {
		Pb__Device *dev = mdm_device(st, c->abandon[i]);
		uint32_t needs = mdm_device_needed(st, dev);

		if (dev->cache->abandon == dev->incarnation)
			continue;
		dev->cache->abandon = dev->incarnation;
		if (mdm_gate_enabled(st, ASH_GATE_CACHE_VERSIONS))
			mdm_device_distrust(st, dev);
		mdm_device_recheck(st, dev);
		mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "CACHE_ABANDONED", PB__KIND__KIND_DEVICE,
			  dev->name,
			  "the damaged part of cache %s was abandoned; device \"%s\" is salvaged "
			  "and resynchronized",
			  dev->cache->path, dev->name);
		if (!needs)
			continue;
		mdm_note_loss(st, dev->pool);
		mdm_event(st, PB__SEVERITY__SEV_CRITICAL, "DATA_GIVEN_UP", PB__KIND__KIND_DEVICE,
			  dev->name,
			  "device \"%s\" is salvaged without its damaged cache: in %u PG%s, blocks "
			  "may fail or revert to older data",
			  dev->name, ASH_PLURAL(needs));
	}
}
