// SPDX-License-Identifier: MIT
/* An iSCSI host group, whose LUNs come, go, stall and are suspended while sessions stay. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/base/hash.h"
#include "tests/unit/sdt/iscsi_host.h"

#define RANDOM_ISID (2ull << 46)

/* A status, or the sense key and code of a CHECK CONDITION. */
enum {
	NO_REPLY = -1,
	OFFLINE = 0x020412,
	NO_LUN = 0x052500,
	MEDIUM_CHANGED = 0x062800,
	POWER_ON = 0x062900,
	WAS_RESET = 0x062903,
	PREEMPTED = 0x062a03,
	UNREGISTERED = 0x062a05,
	INQUIRY_CHANGED = 0x063f03,
	LUNS_CHANGED = 0x063f0e,
};

static const uint8_t write_one[16] = {0x2a, [8] = 1}, ready[16], inquiry[16] = {0x12, [4] = 96},
		     report_luns[16] = {0xa0, [8] = 1};
static struct node_rig *rig;
static struct iscsi_host a, b;
static uint8_t sectors[1024];
static uint32_t tag;

static int outcome(struct iscsi_host *h)
{
	const uint8_t *header;

	while ((header = iscsi_host_reap(h)) &&
	       (header[0] == ISCSI_NOP_IN || header[0] == ISCSI_ASYNC_MESSAGE))
		;
	if (!header || header[3] != SCSI_CHECK_CONDITION)
		return header ? header[3] : NO_REPLY;
	return h->data[4] << 16 | (int)be_get(h->data + 14, 2);
}

static int query(struct iscsi_host *h, uint16_t lun, const uint8_t *cdb)
{
	h->lun = lun;
	iscsi_host_command(h, ++tag, cdb, ISCSI_READS, 4096, NULL, 0);
	return outcome(h);
}

static int transfer(struct iscsi_host *h, uint16_t lun, const uint8_t *cdb, uint32_t bytes)
{
	h->lun = lun;
	iscsi_host_command(h, ++tag, cdb, ISCSI_WRITES, bytes, sectors, bytes);
	return outcome(h);
}

static int write_to(struct iscsi_host *h, uint16_t lun, uint8_t value)
{
	memset(sectors, value, sizeof(sectors));
	return transfer(h, lun, write_one, 512);
}

static uint8_t stored(unsigned member)
{
	return rig->members[member].lu->data.mem[0];
}

static void hold(unsigned member, bool held)
{
	rig->members[member].lu->data.hold = held;
	node_rig_run(rig);
}

/* Return: how many unit attentions it had. */
static unsigned clear_attentions(struct iscsi_host *h, uint16_t lun)
{
	unsigned count = 0;

	while (query(h, lun, ready) >> 16 == 6)
		count++;
	return count;
}

static void attach(struct iscsi_host *h, unsigned initiator)
{
	assert_int_equal(iscsi_host_login(rig, h, initiator, false), LOGIN_OK);
	clear_attentions(h, 0);
	clear_attentions(h, 1);
}

static int set_up(void **state)
{
	rig = iscsi_rig_new(1 << 20);
	node_rig_group(rig);
	node_rig_publish(rig, 0, 0, false);
	node_rig_publish(rig, 1, 1, false);
	a.isid = b.isid = 0;
	attach(&a, 0);
	attach(&b, 1);
	return 0;
}

static int tear_down(void **state)
{
	node_rig_hang_up(&a.peer);
	node_rig_hang_up(&b.peer);
	node_rig_free(rig);
	return 0;
}

static void each_lun_reaches_its_own_volume(void **state)
{
	node_rig_publish(rig, 2, 300, false);
	assert_int_equal(query(&a, 7, report_luns), SCSI_GOOD);
	assert_int_equal(be_get32(a.data), 24);
	assert_int_equal(be_get(a.data + 16, 8), 1ull << 48);
	assert_int_equal(be_get(a.data + 24, 8), 0x412cull << 48);
	assert_int_equal(clear_attentions(&a, 0x412c), 1);
	assert_int_equal(write_to(&a, 0, 1) | write_to(&a, 1, 2) | write_to(&a, 0x412c, 3), 0);
	assert_int_equal(stored(0) << 8 | stored(1) << 4 | stored(2), 0x123);
	assert_int_equal(write_to(&a, 300, 4), SCSI_GOOD);
	assert_int_equal(stored(2), 4);
	assert_int_equal(write_to(&a, 2, 5), NO_LUN);
	assert_int_equal(write_to(&a, 1024, 5), NO_LUN);
	assert_int_equal(write_to(&a, 0x8001, 5), NO_LUN);
}

static void a_new_lun_is_announced_once_per_session(void **state)
{
	node_rig_publish(rig, 2, 2, false);
	node_rig_advance(rig, SDT_TICK_MS);
	assert_int_equal(iscsi_host_reap(&a)[0], ISCSI_ASYNC_MESSAGE);
	assert_int_equal(be_get(a.data + 14, 2), 0x3f0e);
	assert_int_equal(query(&a, 1, ready), LUNS_CHANGED);
	assert_int_equal(query(&a, 0, ready), SCSI_GOOD);
	assert_int_equal(query(&b, 0, ready), LUNS_CHANGED);
}

static void a_group_without_volumes_admits_its_hosts(void **state)
{
	node_rig_unpublish(rig, 0);
	node_rig_unpublish(rig, 1);
	attach(&a, 0);
	assert_int_equal(query(&a, 0, inquiry), SCSI_GOOD);
	assert_int_equal(a.data[0], 0x7f);
	assert_int_equal(query(&b, 0, report_luns), SCSI_GOOD);
	assert_int_equal(be_get32(b.data), 0);
}

static void commands_for_a_removed_volume_never_reach_its_successor(void **state)
{
	hold(1, true);
	assert_int_equal(write_to(&b, 1, 1), NO_REPLY);
	a.lun = 1;
	iscsi_host_command(&a, ++tag, write_one, ISCSI_WRITES, 512, NULL, 0);
	assert_int_equal(iscsi_host_reap(&a)[0], ISCSI_R2T);
	node_rig_unpublish(rig, 1);
	node_rig_publish(rig, 2, 1, false); /* a restored MDM does not know of the reuse */
	hold(1, false);
	iscsi_host_data(&a, 0, sectors, 512);
	assert_int_equal(outcome(&a), NO_LUN);
	node_rig_advance(rig, SDT_TICK_MS);
	assert_int_equal(outcome(&b), NO_LUN);

	assert_int_equal(write_to(&a, 1, 2), POWER_ON);
	assert_int_equal(write_to(&a, 1, 2), INQUIRY_CHANGED);
	assert_int_equal(write_to(&a, 1, 2), LUNS_CHANGED);
	assert_int_equal(write_to(&a, 1, 2), NO_LUN);
	assert_int_equal(stored(2), 0);
	assert_int_equal(query(&a, 1, inquiry), SCSI_GOOD);
	assert_int_equal(write_to(&a, 1, 3), SCSI_GOOD);
	assert_int_equal(stored(2), 3);
}

static void a_reused_lun_remembers_who_has_identified_it(void **state)
{
	node_rig_unpublish(rig, 1);
	node_rig_publish(rig, 2, 1, true);
	assert_int_equal(query(&a, 1, inquiry), SCSI_GOOD);
	node_rig_serve_member(rig, 2, true); /* as on the next owner */
	attach(&a, 0);
	attach(&b, 1);
	assert_int_equal(write_to(&a, 1, 1), SCSI_GOOD);
	assert_int_equal(write_to(&b, 1, 2), NO_LUN);
	assert_int_equal(stored(2), 1);
}

/* As a user of the first host, and of LUN 1 only. */
static void log_in(struct iscsi_host *h, uint64_t isid)
{
	h->isid = isid;
	assert_int_equal(iscsi_host_login(rig, h, 0, false), LOGIN_OK);
}

static int write_after_login(struct iscsi_host *h, uint64_t isid, uint8_t value)
{
	log_in(h, isid);
	clear_attentions(h, 1);
	return write_to(h, 1, value);
}

/* @a has the former volume open, and @b opens the new one. */
static void reuse_under_one_name(uint64_t isid)
{
	assert_int_equal(write_after_login(&a, isid + 1, 1), SCSI_GOOD);
	node_rig_unpublish(rig, 1);
	node_rig_publish(rig, 2, 1, true);
	log_in(&b, isid + 2);
	assert_int_equal(query(&b, 1, inquiry), SCSI_GOOD);
	clear_attentions(&b, 1);
	assert_int_equal(write_to(&b, 1, 2), SCSI_GOOD);
}

static void stay_connected(unsigned seconds)
{
	static const uint8_t ping[ISCSI_HEADER_BYTES] = {ISCSI_NOP_OUT | ISCSI_IMMEDIATE,
							 ISCSI_FINAL};
	struct iscsi_host *hosts[] = {&a, &b};
	uint8_t header[ISCSI_HEADER_BYTES];

	while (seconds--) {
		for (unsigned i = 0; i < 2; i++) {
			if (!hosts[i]->peer.conn)
				continue;
			memcpy(header, ping, sizeof(header));
			be_put(header + AT_TASK_TAG, 4, ++tag);
			iscsi_host_send(hosts[i], header, NULL, 0);
			assert_int_equal(outcome(hosts[i]), NO_REPLY);
		}
		node_rig_advance(rig, 1000);
	}
}

static void a_stale_port_stays_refused_when_another_of_its_host_has_identified(void **state)
{
	reuse_under_one_name(0);
	node_rig_serve_member(rig, 2, true);
	assert_int_equal(write_after_login(&a, 1, 3), NO_LUN);
	assert_int_equal(stored(2), 2);
	assert_int_equal(write_after_login(&b, 2, 4), SCSI_GOOD);
}

static void a_stale_user_with_changing_isids_stays_refused(void **state)
{
	reuse_under_one_name(RANDOM_ISID);
	stay_connected(70);
	log_in(&a, RANDOM_ISID + 3); /* and idles */
	stay_connected(70);
	node_rig_hang_up(&a.peer);
	stay_connected(35);
	node_rig_serve_member(rig, 2, true);
	assert_int_equal(write_after_login(&a, RANDOM_ISID + 4, 3), NO_LUN);
	assert_int_equal(stored(2), 2);
}

static void a_user_with_changing_isids_continues_once_the_stale_one_has_gone(void **state)
{
	reuse_under_one_name(RANDOM_ISID);
	node_rig_hang_up(&a.peer);
	stay_connected(61);
	node_rig_serve_member(rig, 2, true);
	assert_int_equal(write_after_login(&b, RANDOM_ISID + 3, 3), SCSI_GOOD);
	assert_int_equal(write_after_login(&a, 1, 4), NO_LUN);
	assert_int_equal(stored(2), 3);
}

static void many_short_sessions_do_not_displace_a_lasting_port(void **state)
{
	reuse_under_one_name(0);
	for (unsigned i = 0; i < SDT_HOSTS_MAX + 10; i++) {
		log_in(&a, RANDOM_ISID + i);
		assert_int_equal(query(&a, 1, inquiry), SCSI_GOOD);
		node_rig_advance(rig, i % 8 ? 0 : SDT_TICK_MS);
	}
	node_rig_serve_member(rig, 2, true);
	assert_int_equal(write_after_login(&b, 2, 3), SCSI_GOOD);
	assert_int_equal(write_after_login(&a, 1, 4), NO_LUN);
}

static void the_record_of_hosts_is_compatible_with_0_4_0(void **state)
{
	ash_le64 *record;

	reuse_under_one_name(0);
	record = (ash_le64 *)(rig->members[2].lu->companion.mem + SDT_STORE_SLOT_BYTES / 2);
	assert_int_equal(ash_get64(record[0]),
			 ash_hash64(iscsi_host_names[0], strlen(iscsi_host_names[0])) | 1);
	memset(record + 1, 0, (SDT_HOSTS_MAX - 1) * sizeof(*record));
	node_rig_serve_member(rig, 2, false);
	node_rig_serve_member(rig, 2, true);
	assert_int_equal(write_after_login(&b, 2, 3), SCSI_GOOD);
}

static void a_suspended_lun_is_offline_until_it_is_resumed(void **state)
{
	a.lun = 1;
	iscsi_host_command(&a, ++tag, write_one, ISCSI_WRITES, 512, NULL, 0);
	assert_int_equal(iscsi_host_reap(&a)[0], ISCSI_R2T);
	rig->members[1].pub.suspended = true;
	node_rig_update(rig);
	node_rig_serve_member(rig, 1, false);
	assert_int_equal(write_to(&b, 1, 1), OFFLINE);
	assert_int_equal(query(&b, 1, inquiry) | write_to(&b, 0, 1), SCSI_GOOD);

	rig->members[1].pub.suspended = false;
	node_rig_update(rig);
	node_rig_serve_member(rig, 1, true);
	iscsi_host_data(&a, 0, sectors, 512);
	assert_int_equal(outcome(&a), SCSI_BUSY);
	assert_int_equal(stored(1), 0);
	assert_int_equal(write_to(&a, 1, 2), POWER_ON);
	assert_int_equal(write_to(&a, 1, 2), MEDIUM_CHANGED);
	assert_int_equal(write_to(&a, 1, 2), SCSI_GOOD);
}

static void a_lun_that_is_not_served_holds_up_no_other(void **state)
{
	unsigned busy = 0;

	node_rig_advance(rig, 10000);
	node_rig_serve_member(rig, 1, false);
	for (unsigned i = 0; i < 100; i++)
		busy += write_to(&a, 1, 1) == SCSI_BUSY;
	assert_in_range(busy, 50, 99);
	assert_int_equal(write_to(&a, 0, 1), SCSI_GOOD);
	node_rig_advance(rig, 2000);
	while (outcome(&a) == SCSI_BUSY)
		busy++;
	assert_int_equal(busy, 100);
}

static void a_session_with_one_lun_waits_for_it(void **state)
{
	node_rig_serve_member(rig, 1, false);
	assert_int_equal(iscsi_host_login(rig, &a, 0, false), LOGIN_OK);
	assert_int_equal(write_to(&a, 1, 1), NO_REPLY);
	assert_int_equal(write_to(&a, 1, 2), NO_REPLY);
	node_rig_advance(rig, 60000);
	assert_int_equal(outcome(&a), NO_REPLY);
	node_rig_serve_member(rig, 1, true);
	assert_int_equal(outcome(&a), POWER_ON);
	assert_int_equal(outcome(&a), SCSI_GOOD);
	assert_int_equal(stored(1), 2);
}

static void commands_of_a_stalled_lun_are_returned_and_not_overtaken(void **state)
{
	static const uint8_t compare_and_write[16] = {0x89, [9] = 8, [13] = 1};
	struct lu_rig *lu = rig->members[1].lu;

	hold(1, true);
	assert_int_equal(write_to(&a, 1, 1), NO_REPLY);
	assert_int_equal(transfer(&a, 1, compare_and_write, 1024), NO_REPLY);
	sdt_unit_stall(node_rig_member_unit(rig, 1), true);
	node_rig_advance(rig, SDT_TICK_MS);
	assert_int_equal(outcome(&a), SCSI_BUSY);
	assert_int_equal(outcome(&a), SCSI_TASK_ABORTED);
	assert_int_equal(iscsi_of(a.peer.conn)->buffer_bytes, 0);
	assert_int_equal(write_to(&a, 0, 1), SCSI_GOOD);

	sdt_unit_stall(node_rig_member_unit(rig, 1), false);
	assert_int_equal(write_to(&a, 1, 2), NO_REPLY);
	assert_int_equal(lu->pending_count, 2);
	hold(1, false);
	assert_int_equal(outcome(&a), SCSI_GOOD);
	assert_int_equal(outcome(&a), NO_REPLY);
	assert_int_equal(stored(1), 2);
}

static void a_copy_from_a_stalled_lun_is_returned(void **state)
{
	static const uint8_t copy[16] = {0x83, [13] = 76},
			     identification[16] = {0x12, 1, 0x83, 0, 255};
	static const uint8_t list[76] = {[3] = 32,  [11] = 28,	 [16] = 0xe4, [46] = 2, [48] = 2,
					 [51] = 24, [54] = 0xff, 0xff,	      [59] = 1};
	enum { NOT_REACHABLE = 0x0a0d02 };

	assert_int_equal(write_to(&a, 1, 1), SCSI_GOOD);
	assert_int_equal(query(&a, 1, identification), SCSI_GOOD);
	memcpy(sectors, list, sizeof(list));
	memcpy(sectors + 20, a.data + 4, 20);
	hold(1, true);
	assert_int_equal(transfer(&a, 0, copy, sizeof(list)), NO_REPLY);
	sdt_unit_stall(node_rig_member_unit(rig, 1), true);
	node_rig_advance(rig, SDT_TICK_MS);
	assert_int_equal(outcome(&a), SCSI_TASK_ABORTED);
	assert_int_equal(transfer(&a, 0, copy, sizeof(list)), NOT_REACHABLE);
	assert_int_equal(write_to(&a, 0, 2), SCSI_GOOD);
	hold(1, false);
	node_rig_run(rig);
	assert_int_equal(stored(0), 2);
}

/* Copies a sector within LUN 0, and then one from @lba of LUN 1. */
static int copy_two_segments(uint32_t lba)
{
	static const uint8_t copy[16] = {0x83, [13] = 104},
			     identification[16] = {0x12, 1, 0x83, 0, 255};
	static const uint8_t head[48] = {[3] = 32, [11] = 56, [16] = 0xe4, [46] = 2};
	static const uint8_t segment[28] = {2,	  0,	0,    24,	0xff,
					    0xff, 0xff, 0xff, [11] = 1, [27] = 1};

	assert_int_equal(query(&a, 1, identification), SCSI_GOOD);
	memcpy(sectors, head, sizeof(head));
	memcpy(sectors + 20, a.data + 4, 20);
	memcpy(sectors + 48, segment, sizeof(segment));
	memcpy(sectors + 76, segment, sizeof(segment));
	be_put(sectors + 76 + 4, 2, 0);
	be_put(sectors + 76 + 12, 8, lba);
	a.lun = 0;
	iscsi_host_command(&a, ++tag, copy, ISCSI_WRITES, 104, sectors, 104);
	node_rig_advance(rig, 1000);
	return outcome(&a);
}

static void a_failed_copy_names_its_segment(void **state)
{
	enum { COPY_ABORTED = 0x0a0000, DEVICE_FAILURE = 0x0a0d01, SENSE = 2 };

	assert_int_equal(write_to(&a, 0, 1) | write_to(&a, 1, 2), SCSI_GOOD);
	assert_int_equal(copy_two_segments(1 << 20), COPY_ABORTED);
	assert_int_equal(be_get(a.data + SENSE + 10, 2), 0);
	assert_int_equal(be_get(a.data + SENSE + 15, 3), 0x800000 + 76);
	assert_int_equal(rig->members[0].lu->data.mem[512], 0);

	rig->members[1].lu->data.fail_with = -EIO;
	assert_int_equal(copy_two_segments(0), DEVICE_FAILURE);
	assert_int_equal(a.data[SENSE], 0x70); /* no residual: none of it was written */
	assert_int_equal(be_get(a.data + SENSE + 10, 2), 1);
	assert_int_equal(be_get(a.data + SENSE + 15, 3), 0x800000 + 76);
	assert_int_equal(rig->members[0].lu->data.mem[512], 1);
}

static void a_slow_lun_leaves_room_in_the_window(void **state)
{
	unsigned full = 0;

	hold(1, true);
	for (unsigned i = 0; i < 2 * ISCSI_WINDOW; i++)
		full += write_to(&a, 1, 1) == SCSI_TASK_SET_FULL;
	assert_in_range(full, 1, ISCSI_WINDOW);
	assert_int_equal(write_to(&a, 0, 1), SCSI_GOOD);
}

static void a_fenced_lun_gets_no_status_if_the_group_has_moved(void **state)
{
	hold(1, true);
	assert_int_equal(write_to(&a, 1, 1), NO_REPLY);
	node_rig_serve_member(rig, 1, false);
	hold(1, false);
	node_rig_advance(rig, SDT_TICK_MS);
	assert_int_equal(write_to(&a, 0, 1), SCSI_GOOD);
	rig->pub.owner = rig->nodes[1].sdc;
	node_rig_update(rig);
	assert_int_equal(outcome(&a), NO_REPLY);
	assert_null(a.peer.conn);
}

static int manage(struct iscsi_host *h, uint8_t function, uint16_t lun)
{
	uint8_t header[ISCSI_HEADER_BYTES] = {ISCSI_MANAGEMENT | ISCSI_IMMEDIATE, 0x80 | function};
	const uint8_t *reply;

	be_put(header + AT_LUN, 2, lun);
	iscsi_host_send(h, header, NULL, 0);
	reply = iscsi_host_reap(h);
	return reply ? reply[2] : NO_REPLY;
}

static void a_reset_affects_one_lun_or_all(void **state)
{
	hold(1, true);
	assert_int_equal(write_to(&a, 1, 1), NO_REPLY);
	assert_int_equal(manage(&b, 5, 2), 2);
	assert_int_equal(manage(&b, 5, 0), 0);
	hold(1, false);
	assert_int_equal(outcome(&a), SCSI_GOOD);
	assert_int_equal(query(&a, 1, ready), SCSI_GOOD);
	assert_int_equal(query(&a, 0, ready), WAS_RESET);

	hold(1, true);
	assert_int_equal(write_to(&a, 1, 1), NO_REPLY);
	assert_int_equal(manage(&b, 6, 0), NO_REPLY);
	hold(1, false);
	assert_int_equal(iscsi_host_reap(&b)[0], ISCSI_MANAGEMENT_RESPONSE);
	assert_int_equal(outcome(&a), SCSI_TASK_ABORTED);
	assert_int_equal(query(&a, 0, ready), WAS_RESET);
	assert_int_equal(query(&a, 1, ready), WAS_RESET);
}

static void ignore(struct sdt_nexus *nexus)
{
}

static void ignore_notice(struct sdt_nexus *nexus, enum sdt_pr_notice notice, bool aborted)
{
}

static void on_evicted(struct sdt_cmd *cmd, int status)
{
	assert_int_equal(status, 0);
}

static void evict(unsigned member, const char *initiator)
{
	static const struct sdt_nexus_ops ops = {ignore, ignore, ignore_notice};
	struct sdt_cmd cmd = {.op = SDT_PR_OUT,
			      .pr = {.action = SDT_PR_EVICT, .evicted = initiator},
			      .done = on_evicted};
	struct sdt_nexus nexus = {0};

	sdt_nexus_begin(&nexus, &rig->members[member].lu->lu, "", &ops);
	sdt_cmd_submit(&nexus, &cmd);
	node_rig_run(rig);
	assert_int_equal(nexus.in_flight, 0);
	sdt_nexus_end(&nexus);
}

static void an_operator_evicts_reservations_of_one_lun(void **state)
{
	static const uint8_t reserve[16] = {0x16}, enrol[16] = {0x5f, 6, [8] = 24};
	struct sdt_lu *lu = &rig->members[1].lu->lu;

	memset(sectors, 0, sizeof(sectors));
	sectors[15] = 1;
	assert_int_equal(transfer(&a, 1, enrol, 24) | transfer(&b, 1, enrol, 24), SCSI_GOOD);
	assert_int_equal(query(&a, 0, reserve), SCSI_GOOD);
	evict(1, "iqn.");
	assert_int_equal(lu->pr.count, 2);
	evict(1, "IQN.B");
	assert_int_equal(query(&b, 1, ready), UNREGISTERED);
	assert_int_equal(query(&a, 1, ready), SCSI_GOOD);
	node_rig_serve_member(rig, 1, true);
	assert_int_equal(lu->pr.count, 1);

	evict(0, "iqn.b");
	assert_int_equal(write_to(&b, 0, 1), SCSI_RESERVATION_CONFLICT);
	evict(0, "");
	assert_int_equal(write_to(&b, 0, 1), SCSI_GOOD);
	assert_int_equal(query(&a, 0, ready), PREEMPTED);
}

static void logins_are_sent_to_the_chosen_portals(void **state)
{
	Pb__Portal second = rig->portals[0];

	second.host = "198.51.100.1";
	rig->nodes[0].portals = (Pb__Portal *[]){&rig->portals[0], &second};
	rig->nodes[0].n_portals = 2;
	rig->group.networks = (char *[]){"198.51.100.0/24"};
	rig->group.n_networks = 1;
	node_rig_update(rig);
	assert_int_equal(iscsi_host_login(rig, &a, 0, false), LOGIN_MOVED_TEMPORARILY);
	assert_non_null(strstr((const char *)a.data, "=198.51.100.1:"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_lun_reaches_its_own_volume),
		TEST(a_new_lun_is_announced_once_per_session),
		TEST(a_group_without_volumes_admits_its_hosts),
		TEST(commands_for_a_removed_volume_never_reach_its_successor),
		TEST(a_reused_lun_remembers_who_has_identified_it),
		TEST(a_stale_port_stays_refused_when_another_of_its_host_has_identified),
		TEST(a_stale_user_with_changing_isids_stays_refused),
		TEST(a_user_with_changing_isids_continues_once_the_stale_one_has_gone),
		TEST(many_short_sessions_do_not_displace_a_lasting_port),
		TEST(the_record_of_hosts_is_compatible_with_0_4_0),
		TEST(a_suspended_lun_is_offline_until_it_is_resumed),
		TEST(a_lun_that_is_not_served_holds_up_no_other),
		TEST(a_session_with_one_lun_waits_for_it),
		TEST(commands_of_a_stalled_lun_are_returned_and_not_overtaken),
		TEST(a_copy_from_a_stalled_lun_is_returned),
		TEST(a_failed_copy_names_its_segment),
		TEST(a_slow_lun_leaves_room_in_the_window),
		TEST(a_fenced_lun_gets_no_status_if_the_group_has_moved),
		TEST(a_reset_affects_one_lun_or_all),
		TEST(an_operator_evicts_reservations_of_one_lun),
		TEST(logins_are_sent_to_the_chosen_portals),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
