// SPDX-License-Identifier: MIT
/*
 * Which reactor owns a device. All reactors see the same sequence of maps, so each computes the
 * same table. An owner never changes while the process runs.
 */
#include "common/base/clean.h"
#include "common/base/gate.h"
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
	return s->cfg.reactors > 1 && (ash_map_features(s->map) & ASH_GATE_REACTORS);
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

	while (s->cfg.reactors > 1 && (d = ash_map_next_device(s->map, d ? d->id : 0))) {
		unsigned reactor;

		if (d->sds != s->self || find(s, d->id))
			continue;
		reactor = dev_owners_differ(s) ? least_loaded(s, d->pool) : 0;
		s->owner = ash_xrealloc(s->owner, (s->owners + 1) * sizeof(*s->owner));
		s->owner[s->owners++] = (struct sds_owner){d->id, reactor};
		if (reactor == s->cfg.reactor)
			sds_trace(
				s, ASH_LOG_NOTICE, "event=device_assigned device=%llu reactor=%u%s",
				(unsigned long long)d->id, reactor,
				dev_owners_differ(s)
					? ""
					: " note=\"to use all reactors, run `ashlar system upgrade` and restart this SDS\"");
	}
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
