// SPDX-License-Identifier: MIT
/*
 * A write only sets a bit in the store. Each pass turns the bits into times, so an age is too low
 * by at most one pass. Secondaries keep ages too, and a failover therefore loses none. They are not
 * stored: after a restart, every extent counts as just written.
 */
#include "common/base/clean.h"
#include "sds/core/seal/seal_int.h"

#define UNIT_NS (SEC / 8)
#define TIME_BITS 30 /* four years; the verdict has the rest */
#define TIME_MASK ((1U << TIME_BITS) - 1)

struct seal_age seal_age_of(struct sds_dev *dev, uint32_t entry, uint64_t now)
{
	struct seal_device *sd = dev->seal;
	uint64_t units = (now - sd->epoch_ns) / UNIT_NS;
	struct seal_age age;
	uint32_t elapsed;

	if (!sd->written)
		sd->written = ash_xcalloc(dev->label.extents, sizeof(*sd->written));
	if (sds_store_take_touched(dev->store, entry))
		sd->written[entry] = (uint32_t)units & TIME_MASK;
	elapsed = ((uint32_t)units - sd->written[entry]) & TIME_MASK;
	age.written_ns = sd->epoch_ns + (units - elapsed) * UNIT_NS;
	age.verdict = sd->written[entry] >> TIME_BITS;
	age.rank = (age.verdict == SEAL_FAILED ? 2 * TIME_MASK : TIME_MASK) - elapsed;
	return age;
}

void seal_age_judge(struct sds_dev *dev, uint32_t entry, enum seal_verdict verdict)
{
	uint32_t *written = dev->seal->written;

	if (entry != SEAL_NO_ENTRY)
		written[entry] = (written[entry] & TIME_MASK) | (uint32_t)verdict << TIME_BITS;
}

void seal_ages_forget_verdicts(struct sds_dev *dev)
{
	for (uint32_t i = 0; dev->seal->written && i < dev->label.extents; i++)
		seal_age_judge(dev, i, SEAL_UNTRIED);
}
