// SPDX-License-Identifier: MIT
/* Causes decide, whatever the text says; only the texts of older releases are read. */
#include "desk.h"

#include "common/map/media.h"
#include "common/map/older_messages.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/state/gate.h"
#include "proto/mgmt/ashlar.pb-c.h"

static Pb__Device *first_device(struct desk *d)
{
	return mdm_device(d->c.st, d->c.dev[0]);
}

static const Pb__Event *event_with(const struct desk *d, const char *code)
{
	for (size_t i = d->c.st->events_count; i-- > 0;)
		if (!strcmp(d->c.st->events[i]->code, code))
			return d->c.st->events[i];
	fail_msg("no event %s", code);
	abort();
}

static int report_failure(struct desk *d, enum ash_cause cause, const char *reason)
{
	Pb__DeviceFailed failed = PB__DEVICE_FAILED__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	failed.device = first_device(d)->id;
	failed.incarnation = first_device(d)->incarnation;
	failed.reason = (char *)reason;
	failed.cause = cause;
	req.r_case = PB__REQUEST__R_DEVICE_FAILED;
	req.device_failed = &failed;
	return desk_ask(desk_servers[server_of(d, failed.device)].c, &req);
}

static void a_stated_cause_overrides_the_text(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	report_failure(&d, ASH_CAUSE_OTHER, "disk /dev/" ASH_METADATA_DAMAGED " is gone");
	assert_false(ash_device_is_damaged(first_device(&d)));
	report_failure(&d, ASH_CAUSE_METADATA_DAMAGED, "reworded");
	assert_true(ash_device_is_damaged(first_device(&d)));
	assert_int_equal(event_with(&d, "DEVICE_FAILED")->cause, ASH_CAUSE_METADATA_DAMAGED);
	desk_close(&d);
}

static void an_older_sds_is_translated_on_arrival(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	report_failure(&d, ASH_CAUSE_UNSTATED,
		       "opening failed: its metadata is damaged or unreadable");
	assert_int_equal(first_device(&d)->cause, ASH_CAUSE_METADATA_DAMAGED);
	desk_close(&d);
}

/* An older MDM would exit on the field. */
static void no_cause_is_logged_or_stored_before_the_feature(void **state)
{
	struct desk d;
	Pb__Command *cmd;

	desk_cluster(&d, 3);
	d.c.st->system->level = ash_gate_level_of(ASH_GATE_CAUSES) - 1;
	d.hold = true;
	report_failure(&d, ASH_CAUSE_METADATA_DAMAGED, ASH_METADATA_DAMAGED);
	cmd = pb__command__unpack(NULL, d.log[d.entries - 1].bytes, d.log[d.entries - 1].data);
	assert_int_equal(cmd->c_case, PB__COMMAND__C_DEVICE_FAILED);
	assert_int_equal(cmd->device_failed->cause, 0);
	ash_pb_free(cmd);
	d.hold = false;
	desk_run(&d);
	assert_true(ash_device_is_damaged(first_device(&d)));
	assert_int_equal(first_device(&d)->cause, 0);
	assert_int_equal(event_with(&d, "DEVICE_FAILED")->cause, 0);
	desk_close(&d);
}

static void no_cause_of_a_cache_is_logged_before_the_feature(void **state)
{
	Pb__MediaReport media = PB__MEDIA_REPORT__INIT;
	unsigned reports = 0;
	struct desk d;

	desk_cluster(&d, 3);
	d.c.st->system->level = ash_gate_level_of(ASH_GATE_CAUSES) - 1;
	media.detected = PB__MEDIA__MEDIA_HDD;
	media.cause = ASH_CAUSE_CACHE_DAMAGED;
	pb__device_stats__init(&desk_servers[0].stats);
	desk_servers[0].stats.device = d.c.dev[0];
	desk_servers[0].stats.incarnation = first_device(&d)->incarnation;
	desk_servers[0].stats.media = &media;
	d.hold = true;
	desk_pass(&d, 250);
	for (size_t i = 0; i < d.entries; i++) {
		Pb__Command *cmd = pb__command__unpack(NULL, d.log[i].bytes, d.log[i].data);

		if (cmd->c_case == PB__COMMAND__C_MEDIA_REPORT) {
			assert_int_equal(cmd->media_report->cause, 0);
			reports++;
		}
		ash_pb_free(cmd);
	}
	assert_int_not_equal(reports, 0);
	desk_servers[0].stats = (Pb__DeviceStats){0};
	desk_close(&d);
}

static void a_tenant_sees_no_capacity_whatever_the_wording(void **state)
{
	const struct ash_error space = ash_error_make(ASH_E_CAPACITY, "only 7 GiB are left");
	const struct ash_error layers = ash_error_because(
		ASH_CAUSE_SNAPSHOT_LIMIT, ash_error_make(ASH_E_CAPACITY, "spool has 256 layers"));
	struct svc_call call = {.principal.tenant = 99};
	struct desk d;

	desk_cluster(&d, 3);
	call.svc = d.svc;
	assert_null(strstr(svc_tenant_error(&call, &space).message, "7 GiB"));
	assert_string_equal(svc_tenant_error(&call, &layers).message, layers.message);
	desk_close(&d);
}

static void a_reason_names_its_pool(void **state)
{
	Pb__PoolStatus pools[2] = {PB__POOL_STATUS__INIT, PB__POOL_STATUS__INIT};
	Pb__ReasonDetail detail = PB__REASON_DETAIL__INIT, *details = &detail;
	char *warning = (char *)"2 of 8 PGs are not placed yet";
	char *reason = (char *)"storage pool \"p\": 2 of 8 PGs are not placed yet";
	Pb__QueryReply status = PB__QUERY_REPLY__INIT;

	pools[0].pool = 1;
	pools[1].pool = 2;
	pools[1].warnings = &warning;
	pools[1].n_warnings = 1;
	status.reasons = &reason;
	status.reason_details = &details;
	status.n_reasons = status.n_reason_details = 1;
	detail.code = (char *)"PG_UNPLACED";
	for (int stated = 0; stated < 2; stated++) {
		assert_false(ash_reason_is_about(&status, 0, &pools[0]));
		assert_true(ash_reason_is_about(&status, 0, &pools[1]));
		assert_null(ash_unplaced_warning(&status, &pools[0]));
		assert_ptr_equal(ash_unplaced_warning(&status, &pools[1]), warning);
		warning = reason = (char *)"reworded";
		detail.cause = ASH_CAUSE_OTHER;
		detail.pool = 2;
	}
}

/* As 0.6.0 words them. */
static void released_texts_have_their_causes(void **state)
{
	static const struct {
		enum ash_message_kind kind;
		enum ash_cause cause;
		const char *text;
	} cases[] = {
		{ASH_MESSAGE_FAILURE, ASH_CAUSE_CACHE_DAMAGED,
		 "its write-back cache is unusable: its table or the metadata in it is damaged"},
		{ASH_MESSAGE_FAILURE, ASH_CAUSE_CACHE_LOST,
		 "its write-back cache failed: I/O error"},
		{ASH_MESSAGE_FAILURE, ASH_CAUSE_OTHER, "disk error 5 (Input/output error)"},
		{ASH_MESSAGE_ERROR, ASH_CAUSE_REVOKED,
		 "the credentials of sds \"s\" are revoked; enrol again with a token"},
		{ASH_MESSAGE_ERROR, ASH_CAUSE_OTHER,
		 "the credentials of sds \"revoked\" are unknown; enrol again with a token"},
		{ASH_MESSAGE_ERROR, ASH_CAUSE_FORBIDDEN,
		 "permission denied: this is for the operator"},
		{ASH_MESSAGE_ERROR, ASH_CAUSE_VOLUME_MAPPED, "volume \"v\" is mapped to SDC \"h\""},
		{ASH_MESSAGE_ERROR, ASH_CAUSE_SNAPSHOT_LIMIT,
		 "volume \"v\" has reached the snapshot limit of 256 layers"},
		{ASH_MESSAGE_ERROR, ASH_CAUSE_TARGET_FULL,
		 "the peer reports: the target's storage pool is full, or over 95 %"},
		{ASH_MESSAGE_NOTE, ASH_CAUSE_SDS_NOT_UP,
		 "SDS \"s\" is not up; the device is formatted"},
		{ASH_MESSAGE_EVENT, ASH_CAUSE_SDS_STARTED,
		 "the shutdown ended with the start of SDS"},
		{ASH_MESSAGE_ABORT, ASH_CAUSE_REAL_FAILURE, "real failure: SDS \"s\" is down"},
		{ASH_MESSAGE_ABORT, ASH_CAUSE_OTHER, "feared a real failure: none came"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
		assert_int_equal(ash_cause_of(cases[i].kind, 0, cases[i].text), cases[i].cause);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_stated_cause_overrides_the_text),
		cmocka_unit_test(an_older_sds_is_translated_on_arrival),
		cmocka_unit_test(no_cause_is_logged_or_stored_before_the_feature),
		cmocka_unit_test(no_cause_of_a_cache_is_logged_before_the_feature),
		cmocka_unit_test(a_tenant_sees_no_capacity_whatever_the_wording),
		cmocka_unit_test(a_reason_names_its_pool),
		cmocka_unit_test(released_texts_have_their_causes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
