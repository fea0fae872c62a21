/* SPDX-License-Identifier: MIT */
/* A desk whose devices report their load and latency. */
#ifndef ASHLAR_TESTS_UNIT_MDM_SIDELINE_DESK_H
#define ASHLAR_TESTS_UNIT_MDM_SIDELINE_DESK_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/sideline.h"
#include "mdm/core/state/sites.h"
#include "moves.h"

#define STEP_MS 200
#define SLOW 0 /* the server whose disk is slow in most tests */
#define FOUND_S 14
#define MODE(name) PB__SIDELINE_MODE__SIDELINE_##name

#define TEST(fn) cmocka_unit_test_teardown(fn, close_pool)

/* What a device does while it has a replica. */
struct device_load {
	uint64_t per_s, latency_us;
	uint32_t lag_ms; /* that its server adds to every round trip */
};

extern struct desk d;
extern bool copying; /* primaries complete resyncs; they always complete handovers */
extern struct device_load does[8];

Pb__Device *device(unsigned i);
unsigned replicas_on(unsigned i, int state);
unsigned primaries_on(unsigned i);
void step(void);
void pass(unsigned seconds);
/* Return: the seconds that it took. */
unsigned pass_until(unsigned server, Pb__SidelineStage stage, unsigned limit_s);
void set_pool(Pb__CmdPoolSet body);
void set_mode(Pb__SidelineMode mode);
void start_load(unsigned server);
void use_layout(Pb__PoolLayout layout);
void open_pool(unsigned servers, unsigned replicas);
int close_pool(void **state);
void make_slow(unsigned server);
void sideline(unsigned server);
unsigned events(const char *code);
int readmit(unsigned server);
void restart(unsigned server);
void maintain(unsigned server, Pb__Maintenance mode);
/* Fails if a PG ever has fewer in-sync replicas. */
void pass_with_at_least(unsigned replicas, unsigned seconds);

#endif
