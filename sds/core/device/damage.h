/* SPDX-License-Identifier: MIT */
/*
 * Blocks of a device that are known not to be good: marked bad, or found so and not written anew
 * since. The MDM hears how many are marked, and which groups have any: the other copy of such a
 * group is not to be given up.
 */
#ifndef ASHLAR_SDS_CORE_DAMAGE_H
#define ASHLAR_SDS_CORE_DAMAGE_H

#include <stdbool.h>
#include <stdint.h>

#define DAMAGED_MAX 64u

struct sds_dev;

/* Groups of its pool that have such blocks on the device. */
struct sds_damaged {
	uint32_t pg[DAMAGED_MAX];
	uint32_t count;
	bool more; /* than there is room for */
};

/* Blocks that are marked bad, when the table was last gone through (damage.c). */
struct sds_damage {
	uint64_t blocks;
	struct sds_damaged marked, next;
	uint64_t cursor, sum, begun_ns, next_ns;
	bool worn; /* some group is, or was */
};

/* Looks at some more of the device's table. */
void damage_tick(struct sds_dev *dev, uint64_t now);
/* Those of now. */
void damage_groups(const struct sds_dev *dev, struct sds_damaged *ret);
/* Groups with blocks there that can neither be read nor written. */
void damage_worn(struct sds_dev *dev, struct sds_damaged *ret);

#endif
