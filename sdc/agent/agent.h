/* SPDX-License-Identifier: MIT */
/*
 * Keeps the kernel client up to date: every volume that is mapped to this SDC becomes a device, and
 * the module is told who serves what. One thread, the reactor's.
 */
#ifndef ASHLAR_SDC_AGENT_AGENT_H
#define ASHLAR_SDC_AGENT_AGENT_H

#include "common/base/err.h"
#include "sdc/agent/tls.h"
#include "sdc/core/sdc.h"

struct agent;

/*
 * @ctl: descriptor of /dev/ashlar-ctl, the caller's. @marking: that of @sdc's network, read after
 * each map. Aborts without memory.
 */
struct agent *agent_new(int ctl, struct sdc *sdc, uint32_t io_timeout_ms,
			enum ash_transport_mode transport, enum tls_support tls,
			const struct ash_marking *marking);
/* The devices stay, and go on with the map that they have. */
void agent_free(struct agent *a);
/* Once per turn of the reactor. */
void agent_turn(struct agent *a);
/* Now and then, and when the module has events: looks after what could not be done at once. */
void agent_tick(struct agent *a);
/* Something to read on the descriptor. */
void agent_events(struct agent *a);

#endif
