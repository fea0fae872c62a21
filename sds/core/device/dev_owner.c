// SPDX-License-Identifier: MIT
/*
 * Which reactor owns a device. All reactors see the same sequence of maps, so each computes the
 * same table. An owner never changes while the process runs.
 */
#include "common/base/clean.h"
#include "sds/core/device/device.h"

struct sds_owner {
	uint64_t device;
	unsigned reactor;
};

static const struct sds_owner *find(const struct sds *s, uint64_t device)
{
	for (size_t i = 0; i < s->owners; i++)
		if (s->owner[i].device == device)
			return &s->owner[i];
	return NULL;
}

unsigned dev_owner(const struct sds *s, uint64_t device)
{
	const struct sds_owner *owner = find(s, device);

	return owner ? owner->reactor : 0;
}

bool dev_owners_differ(const struct sds *s)
{
	return s->cfg.reactors > 1 && s->spread != SDS_SPREAD_NONE;
}

bool dev_owners_pending(const struct sds *s)
{
	return s->cfg.reactors > 1 && s->spread == SDS_SPREAD_PENDING;
}

/* Spreads each pool first, so that one reactor does not get all the fast devices. */
static unsigned least_loaded(const struct sds *s, uint64_t pool)
{
	uint64_t load[SDS_REACTORS_MAX] = {0};
	unsigned best = 0;

	for (size_t i = 0; i < s->owners; i++) {
		const struct ash_map_device *d = ash_map_device(s->map, s->owner[i].device);

		if (d && d->sds == s->self)
			load[s->owner[i].reactor] += d->pool == pool ? s->owners + 1 : 1;
	}
	for (unsigned i = 1; i < s->cfg.reactors; i++)
		if (load[i] < load[best])
			best = i;
	return best;
}

void dev_assign_owners(struct sds *s)
{
	const struct ash_map_device *d = NULL;

	while (s->spread != SDS_SPREAD_PENDING &&
	       (d = ash_map_next_device(s->map, d ? d->id : 0))) {
		unsigned reactor;

		if (d->sds != s->self || find(s, d->id))
			continue;
		reactor = dev_owners_differ(s) ? least_loaded(s, d->pool) : 0;
		s->owner = ash_xrealloc(s->owner, (s->owners + 1) * sizeof(*s->owner));
		s->owner[s->owners++] = (struct sds_owner){d->id, reactor};
		if (reactor == s->cfg.reactor)
			sds_trace(s, ASH_LOG_NOTICE, "event=device_assigned device=%llu reactor=%u",
				  (unsigned long long)d->id, reactor);
	}
}

/* By capacity. A reactor without devices may get some later; then the shares are equal. */
static uint64_t cache_share(const struct sds *s)
{
	double capacity[SDS_REACTORS_MAX] = {0}, total = 0;

	for (size_t i = 0; i < s->owners; i++)
		capacity[s->owner[i].reactor] +=
			(double)ash_map_device(s->map, s->owner[i].device)->capacity;
	for (unsigned i = 0; i < s->cfg.reactors; i++) {
		if (capacity[i] < 1)
			return s->cfg.cache_bytes / s->cfg.reactors;
		total += capacity[i];
	}
	return (uint64_t)((double)s->cfg.cache_bytes * capacity[s->cfg.reactor] / total);
}

void dev_set_spread(struct sds *s, enum sds_spread spread)
{
	s->spread = spread;
	s->devs_due = true;
	dev_assign_owners(s);
	if (spread == SDS_SPREAD_ALL)
		s->cache_bytes = cache_share(s);
}

static void released(void *arg)
{
	struct sds_dev *dev = arg;
	struct sds *s = dev->s;

	s->shell.pass_disk(s->shell.shell, dev_owner(s, dev->label.device), dev->path);
	dev_forget(dev);
}

void dev_pass_to_owner(struct sds_dev *dev)
{
	dev->id = 0;
	dev->state = DEV_CLOSING;
	dev->disk->ops->close(dev->disk, released, dev);
}
