// SPDX-License-Identifier: MIT
/* The life cycle of the controllers' state, and the order of their ticks and reports. */
#include <string.h>

#include "desk.h"
#include "mdm/core/controllers.h"
#include "mdm/core/leader/leader.h"

struct counts {
	unsigned starts, ticks;
};

CONTROLLER_STATE(plain, counts)
CONTROLLER_STATE(lasting, counts)

static char calls[32];

static void note(char call)
{
	calls[strlen(calls)] = call;
}

static void plain_start(struct mdm_service *svc)
{
	plain_of(svc)->starts++;
}

static void plain_release(struct mdm_service *svc)
{
	note((char)('0' + plain_of(svc)->ticks));
}

static void plain_tick(struct mdm_service *svc, uint64_t now)
{
	plain_of(svc)->ticks++;
	note('p');
}

static void plain_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	note('r');
}

static void lasting_tick(struct mdm_service *svc, uint64_t now)
{
	lasting_of(svc)->ticks++;
	note('l');
}

const struct controller plain_controller = {.state_bytes = sizeof(struct counts),
					    .start = plain_start,
					    .release = plain_release,
					    .tick = plain_tick,
					    .report = plain_report,
					    .part = REPORT_LAST};
const struct controller lasting_controller = {.state_bytes = sizeof(struct counts),
					      .keeps_state = true,
					      .tick = lasting_tick,
					      .before_calls = true};

static void a_new_leadership_resets_all_but_kept_state(void **state)
{
	static const struct controller *const list[] = {&plain_controller, &lasting_controller,
							NULL};
	struct mdm_service svc = {0};

	controllers_init(&svc, list);
	controllers_tick(&svc, true, 0);
	controllers_tick(&svc, false, 0);
	controllers_report(&svc, REPORT_SERVICES, NULL);
	controllers_reset(&svc);
	assert_int_equal(plain_of(&svc)->starts, 1);
	assert_int_equal(plain_of(&svc)->ticks, 0);
	assert_int_equal(lasting_of(&svc)->ticks, 1);
	controllers_report(&svc, REPORT_LAST, NULL);
	controllers_done(&svc);
	assert_string_equal(calls, "lp1r0");
}

/* Poisons what needs no release, so that a stale timer or version cannot go unnoticed. */
static void a_reelected_leader_keeps_no_timer(void **state)
{
	unsigned poisoned = 0;
	struct desk d;

	desk_open(&d);
	mdm_service_role(d.svc, false, NULL);
	for (const struct controller *const *c = mdm_controllers; *c; c++)
		if ((*c)->state_bytes && !(*c)->release && !(*c)->keeps_state)
			memset(controller_state(d.svc, *c), 0xa5, (*c)->state_bytes);
	mdm_service_role(d.svc, true, NULL);
	for (const struct controller *const *c = mdm_controllers; *c; c++) {
		if (!(*c)->state_bytes || (*c)->release || (*c)->keeps_state)
			continue;
		assert_null(memchr(controller_state(d.svc, *c), 0xa5, (*c)->state_bytes));
		poisoned++;
	}
	assert_true(poisoned > 10);
	desk_close(&d);
}

static struct {
	unsigned started;
	mdm_port_done done;
	void *arg;
} step;

static size_t only_the_leader(struct mdm_port *port, struct mdm_peer *ret_peers, size_t max)
{
	ret_peers[0] = (struct mdm_peer){
		.id = 1, .part = MDM_PART_VOTES, .recent = true, .address = "10.0.0.1:9011"};
	return 1;
}

static void start_step(struct mdm_port *port, const struct mdm_step *s, mdm_port_done done,
		       void *arg)
{
	step.started++;
	step.done = done;
	step.arg = arg;
}

/* The shell takes one step at a time, and completes it after a change of leader. */
static void a_membership_step_stays_in_flight_across_an_election(void **state)
{
	Pb__MdmMember m[3], *list[3] = {&m[0], &m[1], &m[2]};
	char name[3][2] = {"a", "b", "c"};
	char address[3][16] = {"10.0.0.1:9011", "10.0.0.2:9011", "10.0.0.3:9011"};
	struct desk d;
	COMMAND(cmd, c, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);

	desk_open(&d);
	for (size_t i = 0; i < 3; i++) {
		pb__mdm_member__init(&m[i]);
		m[i].id = i + 1;
		m[i].name = name[i];
		m[i].raft_address = address[i];
	}
	c.members = list;
	c.n_members = 3;
	assert_int_equal(run(&d.c, &cmd), 0);
	d.port.peers = only_the_leader;
	d.port.member_step = start_step;
	desk_pass(&d, 1000);
	assert_int_equal(step.started, 1);

	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, NULL);
	desk_pass(&d, 1000);
	assert_int_equal(step.started, 1);
	step.done(step.arg, &(struct ash_error){0});
	desk_pass(&d, 1000);
	assert_int_equal(step.started, 2);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_leadership_resets_all_but_kept_state),
		cmocka_unit_test(a_membership_step_stays_in_flight_across_an_election),
		cmocka_unit_test(a_reelected_leader_keeps_no_timer),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
