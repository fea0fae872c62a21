/* SPDX-License-Identifier: MIT */
/* The automatic reactor count, from the map that the previous process saved. */
#ifndef ASHLAR_SDS_SHELL_REACTOR_PLAN_H
#define ASHLAR_SDS_SHELL_REACTOR_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/port/net.h"
#include "proto/mgmt/objects.pb-c.h"

struct sds_reactor_plan {
	unsigned reactors;
	const char *limited_by;
	uint64_t legacy_sdc, legacy_volume; /* of a mapping that limits it, or 0 */
	bool ports_proven; /* the last of these ports had an in-sync replica behind it */
};

/* @saved: may be NULL. @uuid, @at: of this SDS. @by_cpus: the most that the CPUs allow. */
struct sds_reactor_plan sds_reactor_plan(const Pb__Map *saved, const uint8_t uuid[16],
					 const struct ash_endpoint *at, unsigned by_cpus);

#endif
