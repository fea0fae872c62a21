/* SPDX-License-Identifier: MIT */
/* An MDM with SDSs and a client that follow the protocol of built-in drills. */
#ifndef ASHLAR_TESTS_UNIT_MDM_DRILL_DESK_H
#define ASHLAR_TESTS_UNIT_MDM_DRILL_DESK_H

#include "common/map/map.h"
#include "mdm/core/apply/drills/drills.h"
#include "mdm/core/control/drills/drills.h"
#include "mdm/core/request/drills/svc_drill.h"
#include "mdm/core/state/drills/drills.h"
#include "moves.h"

#define STATE MDM_DRILL_STATE
#define PHASE MDM_DRILL_PHASE
#define OP MDM_DRILL_OP
#define SERVERS 6
#define STEP_MS 200

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

struct world {
	struct desk d;
	uint64_t set[3];
	uint64_t token[SERVERS], done[SERVERS]; /* the fault in force, and the last one */
	bool dead[SERVERS];
	bool copying, old_client, kernel_client;
	uint32_t left_ms; /* of the last order */
	struct desk_client *cli, *sdc;
	uint32_t ops, longest_ms; /* that the client reports in each step */
	uint64_t wall_base_ms;
};

extern struct world w;

void end_fault(unsigned i);
const Pb__FaultOrder *poll_as(unsigned i, uint64_t process);
void pass(uint64_t ms);
const Pb__Drill *newest(void);
void pass_until(Pb__DrillState state, unsigned limit_s);
int ask_for(Pb__Command cmd);
int ask(Pb__CmdDrill *c);
Pb__DrillSpec fault_set_spec(void);
int start(Pb__DrillSpec spec);
int tell(Pb__DrillOp op);
void begin_outage(Pb__DrillSpec spec);
const Pb__Event *event(const char *code);
void assert_says(const char *text, const char *part);
void kill_server(unsigned i);
void restart_server(unsigned i);
void change_leader(void);
bool drill_is_near(void);
bool is_lent(void);
/* The drill ends with all replicas on the other devices, and none has moved back yet. */
void abort_after_the_rebuild(void);
int add_thick_volume(const char *name, uint64_t mib);
int setup(void **state);
int teardown(void **state);

#endif
