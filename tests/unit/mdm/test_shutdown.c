// SPDX-License-Identifier: MIT
/* The cluster shutdown, and what status says about SDSs that have stopped. */
#include "desk.h"
#include "mdm/core/control/shutdown.h"

#define PGS 16
#define OP(name) PB__CMD_SHUTDOWN__OP__##name

static int ask(struct desk *d, Pb__CmdShutdown__Op op, uint32_t seconds)
{
	struct desk_client *cli = desk_client(d, "cli", 0, 0);
	int code;

	COMMAND(cmd, c, Shutdown, SHUTDOWN, CMD_SHUTDOWN, shutdown);
	ADMIN(admin, cmd);
	c.op = op;
	c.seconds = seconds;
	code = desk_admin(cli, &admin);
	desk_hang_up(cli);
	return code;
}

static void begin(struct desk *d, uint32_t seconds)
{
	desk_cluster(d, 3);
	desk_volume(d, NULL);
	desk_pass(d, 3000);
	assert_int_equal(ask(d, OP(BEGIN), seconds), 0);
}

static void stop(struct desk *d, unsigned i, bool report_exit)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__SdsExit body = PB__SDS_EXIT__INIT;
	struct desk_server *s = &desk_servers[i];

	body.uuid = mdm_sds(d->c.st, s->id)->uuid;
	body.session = mdm_sds(d->c.st, s->id)->session;
	req.r_case = PB__REQUEST__R_SDS_EXIT;
	req.sds_exit = &body;
	s->alive = false;
	if (report_exit)
		assert_int_equal(desk_ask(s->c, &req), 0);
	desk_hang_up(s->c);
	s->c = NULL;
}

static void change_leader(struct desk *d)
{
	mdm_service_role(d->svc, false, NULL);
	mdm_service_role(d->svc, true, "127.0.0.1:6611");
}

static unsigned events(const struct desk *d, const char *code)
{
	unsigned count = 0;

	for (size_t i = 0; i < d->c.st->events_count; i++)
		count += !strcmp(d->c.st->events[i]->code, code);
	return count;
}

static Pb__Health health(struct desk *d)
{
	struct desk_client *cli = desk_client(d, "cli", 0, 0);
	Pb__Health result;

	desk_ask_status(cli);
	result = cli->reply->query->health;
	desk_hang_up(cli);
	return result;
}

static void assert_all_can_restart(struct desk *d)
{
	assert_false(shutdown_is_pending(d->svc));
	for (uint32_t pg = 0; pg < PGS; pg++)
		assert_int_equal(row(d, pg)->last_count, 2);
}

static void stopped_servers_fail_together_at_the_first_start(void **state)
{
	/* Bit 0: exits are reported. Bit 1: the leader changes. Bit 2: the start follows at once.
	 */
	for (unsigned variant = 0; variant < 8; variant++) {
		struct desk d;

		begin(&d, 600);
		for (unsigned i = 0; i < 3; i++) {
			if (variant & 2)
				change_leader(&d);
			desk_pass(&d, 6000);
			stop(&d, i, variant & 1);
		}
		desk_pass(&d, variant & 4 ? 10 : 20000);
		assert_int_equal(in_state(&d, 2), PGS);
		desk_servers[0].process += 10;
		assert_int_equal(desk_register(&d, &desk_servers[0]), -1);
		desk_pass(&d, 1500);
		assert_int_equal(desk_servers[0].c->reply->r_case, PB__REPLY__R_MAP);
		assert_all_can_restart(&d);
		desk_close(&d);
	}
}

static void an_expired_window_keeps_a_stopped_cluster_whole(void **state)
{
	struct desk d;

	begin(&d, 10);
	stop(&d, 0, true);
	desk_pass(&d, 5000);
	stop(&d, 1, false);
	desk_pass(&d, 4800);
	stop(&d, 2, false);
	desk_pass(&d, 2000);
	assert_all_can_restart(&d);
	desk_close(&d);
}

static bool drop_secondary(struct desk *d, bool of_stopped)
{
	for (uint32_t pg = 0; pg < PGS; pg++) {
		const struct mdm_row *r = row(d, pg);
		struct desk_server *primary =
			&desk_servers[server_of(d, r->replica[r->primary - 1].device)];
		uint64_t other = r->replica[2 - r->primary].device;
		bool applied;

		if (!primary->alive || desk_servers[server_of(d, other)].alive == of_stopped)
			continue;
		assert_int_equal(report(d, primary, PB__PG_ACTION__PG_DROP, pg, other, &applied),
				 0);
		return applied;
	}
	fail();
	return false;
}

static void only_the_replicas_of_stopped_servers_are_kept(void **state)
{
	struct desk d;

	begin(&d, 600);
	stop(&d, 0, false);
	desk_pass(&d, 2000);
	assert_false(drop_secondary(&d, true));
	assert_true(drop_secondary(&d, false));
	desk_close(&d);
}

static void blocked_io_is_reported_and_cancelling_ends_it(void **state)
{
	struct desk d;

	begin(&d, 600);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_OK);
	assert_true(desk_status_says(&d, "system shutdown --cancel"));
	stop(&d, 0, false);
	desk_pass(&d, 30000);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_FAILED);
	assert_true(desk_status_says(&d, "\"sds1\" has stopped"));
	assert_int_equal(events(&d, "SHUTDOWN_BLOCKS_IO"), 1);
	for (unsigned again = 0; again < 2; again++)
		assert_int_equal(ask(&d, OP(CANCEL), 0), 0);
	desk_pass(&d, 500);
	assert_false(mdm_sds(d.c.st, d.c.sds[0])->up);
	assert_false(desk_status_says(&d, "shutdown"));
	assert_int_equal(events(&d, "SHUTDOWN_ENDED"), 1);
	desk_close(&d);
}

static uint64_t wall_ms;

static uint64_t wrong_clock(struct mdm_port *port)
{
	return wall_ms;
}

static void the_window_ignores_wall_clocks(void **state)
{
	static const int64_t steps_ms[] = {-86400000, -200000, 200000, 86400000};

	for (unsigned i = 0; i < 4; i++) {
		struct desk d;

		begin(&d, 60);
		stop(&d, 0, true);
		wall_ms = d.port.unix_ms(&d.port) + (uint64_t)steps_ms[i];
		d.port.unix_ms = wrong_clock;
		desk_pass(&d, 59000);
		assert_true(mdm_sds(d.c.st, d.c.sds[0])->up);
		desk_pass(&d, 2000);
		assert_false(mdm_sds(d.c.st, d.c.sds[0])->up);
		desk_close(&d);
	}
}

static void changing_leaders_do_not_renew_the_window(void **state)
{
	struct desk d;

	begin(&d, 20);
	for (unsigned i = 0; i < 21; i++) {
		change_leader(&d);
		desk_pass(&d, 1200);
	}
	assert_false(shutdown_is_pending(d.svc));
	desk_close(&d);
}

static void repeating_the_command_renews_it(void **state)
{
	struct desk d;

	begin(&d, 10);
	desk_pass(&d, 8000);
	assert_int_equal(ask(&d, OP(BEGIN), 10), 0);
	desk_pass(&d, 9000);
	assert_true(shutdown_is_pending(d.svc));
	desk_pass(&d, 1500);
	assert_false(shutdown_is_pending(d.svc));
	desk_close(&d);
}

static void a_clone_does_not_end_it(void **state)
{
	struct desk_server *clone = &desk_servers[3];
	struct desk d;

	begin(&d, 600);
	clone->uuid = desk_servers[0].uuid;
	clone->process = 999;
	assert_int_equal(desk_register(&d, clone), ASH_E_IN_USE);
	assert_true(shutdown_is_pending(d.svc));
	desk_pass(&d, 1000);
	stop(&d, 0, true);
	desk_pass(&d, 400);
	assert_int_equal(desk_register(&d, clone), ASH_E_IN_USE);
	assert_true(shutdown_is_pending(d.svc));
	desk_close(&d);
}

static void an_sds_may_die_while_its_registration_waits(void **state)
{
	struct desk_server *s = &desk_servers[0];
	struct desk d;

	begin(&d, 600);
	stop(&d, 0, false);
	stop(&d, 1, false);
	desk_pass(&d, 500);
	s->process = 999;
	assert_int_equal(desk_register(&d, s), -1); /* no reply yet */
	stop(&d, 0, false);
	desk_pass(&d, 3000);
	assert_false(mdm_sds(d.c.st, s->id)->up);
	desk_close(&d);
}

static void bad_requests_are_refused(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	assert_int_equal(ask(&d, OP(BEGIN), 0), ASH_E_INVALID);
	assert_int_equal(ask(&d, OP(BEGIN), 86401), ASH_E_INVALID);
	assert_int_equal(ask(&d, OP(COUNT_DOWN), 5), ASH_E_INVALID);
	assert_false(shutdown_is_pending(d.svc));
	desk_close(&d);
}

/* Nobody else has their data, so the failure detector waits five times as long. */
static void status_is_not_ok_while_all_servers_are_silent(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	desk_pass(&d, 3000);
	for (unsigned i = 0; i < 3; i++)
		desk_servers[i].alive = false;
	desk_pass(&d, 1200);
	assert_true(mdm_sds(d.c.st, d.c.sds[0])->up);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_DEGRADED);
	for (unsigned i = 0; i < 3; i++)
		desk_servers[i].alive = true;
	desk_pass(&d, 300);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_OK);
	change_leader(&d);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_OK);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stopped_servers_fail_together_at_the_first_start),
		cmocka_unit_test(an_expired_window_keeps_a_stopped_cluster_whole),
		cmocka_unit_test(only_the_replicas_of_stopped_servers_are_kept),
		cmocka_unit_test(blocked_io_is_reported_and_cancelling_ends_it),
		cmocka_unit_test(the_window_ignores_wall_clocks),
		cmocka_unit_test(changing_leaders_do_not_renew_the_window),
		cmocka_unit_test(repeating_the_command_renews_it),
		cmocka_unit_test(a_clone_does_not_end_it),
		cmocka_unit_test(an_sds_may_die_while_its_registration_waits),
		cmocka_unit_test(bad_requests_are_refused),
		cmocka_unit_test(status_is_not_ok_while_all_servers_are_silent),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
