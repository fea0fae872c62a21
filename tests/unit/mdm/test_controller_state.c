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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_leadership_resets_all_but_kept_state),
		cmocka_unit_test(a_reelected_leader_keeps_no_timer),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
