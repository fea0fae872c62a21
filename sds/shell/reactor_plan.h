/* SPDX-License-Identifier: MIT */
/* The automatic reactor count, from the map that the previous process saved. */
#ifndef ASHLAR_SDS_SHELL_REACTOR_PLAN_H
#define ASHLAR_SDS_SHELL_REACTOR_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/mgmt/ashlar.pb-c.h"

struct sds_reactor_plan {
	unsigned reactors;
	const char *limited_by;
	bool ports_proven; /* as many reactors have served devices before */
};

/* @saved: may be NULL. @uuid: of this SDS. @by_cpus: the most that the CPUs allow. */
struct sds_reactor_plan sds_reactor_plan(const Pb__Map *saved, const uint8_t uuid[16],
					 unsigned by_cpus);

#endif
