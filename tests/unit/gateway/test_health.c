// SPDX-License-Identifier: MIT
/* common/health, on replies that are written in JSON. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/health/alerts.h"
#include "common/map/media.h"
#include "common/shared/chunk_pg.h"
#include "gateway/console_api/pb_json.h"

/* Two domains, each with a pool "p". The second has a cache behind its disks d3 and d4. */
#define HARDWARE                                                                                   \
	"'sdss': [{'id': 11, 'name': 'sds1', 'domain': 1}, {'id': 12, 'name': 'b64.UmFjayAy',"     \
	"  'domain': 2, 'up': true, 'caches': [{'id': 40, 'path': '/dev/ssd'}]}],"                 \
	"'devices': [{'id': 21, 'name': 'd1', 'sds': 11, 'state': 'DEVICE_DOWN'},"                 \
	"  {'id': 22, 'name': 'd2', 'sds': 12, 'state': 'DEVICE_FAILED'}," CACHED(                 \
		23, "d3") "," CACHED(24, "d4") "],"
#define CACHED(id, name)                                                                           \
	"{'id': " #id ", 'name': '" name                                                           \
	"', 'sds': 12, 'state': 'DEVICE_FAILED', 'failure': 'gone',"                               \
	" 'cache': {'id': 40, 'state': 'CACHE_FAILED', 'error': 'gone'}}"
#define POOLS                                                                                      \
	"'pools': [{'id': 31, 'name': 'p', 'domain': 1, 'pg_count': 16, 'pg_shift': 4,"            \
	"  'had_volume': true}, {'id': 32, 'name': 'p', 'domain': 2},"                             \
	"  {'id': 33, 'name': 'fast', 'domain': 1},"                                               \
	"  {'id': 34, 'name': 'p/v', 'domain': 2, 'table': {'source': 32}}]"

struct world {
	Pb__QueryReply *status;
	Pb__Map *map;
	struct ash_states *states;
	Pb__Alerts *alerts;
};

static void *parse(const ProtobufCMessageDescriptor *type, const char *text)
{
	ash_auto_free char *copy = ash_xstrdup(text);
	json_auto_t *json = NULL;
	struct ash_error err;
	void *message;

	for (char *c = copy; (c = strchr(c, '\'')); c++)
		*c = '"';
	json = json_loads(copy, 0, NULL);
	message = json ? gw_pb_read(type, json, &err) : NULL;
	if (!message) {
		print_error("%s\n", json ? err.message : copy);
		abort();
	}
	return message;
}

static struct world make(const char *map, const char *status)
{
	return (struct world){.map = parse(&pb__map__descriptor, map),
			      .status = parse(&pb__query_reply__descriptor, status)};
}

/* A pool's reason ends in @text. */
static void add(struct world *w, const char *code, const char *object, Pb__Health severity,
		const char *text)
{
	Pb__ReasonDetail d = PB__REASON_DETAIL__INIT;
	Pb__QueryReply *q = w->status;
	size_t n = q->n_reasons + 1;
	char message[200];

	d.code = (char *)code;
	d.object = (char *)object;
	d.severity = severity;
	snprintf(message, sizeof(message), "\"%s\": %s", object, text);
	q->reasons = ash_xrealloc(q->reasons, n * sizeof(*q->reasons));
	q->reason_details = ash_xrealloc(q->reason_details, n * sizeof(*q->reason_details));
	q->reasons[q->n_reasons++] = ash_xstrdup(message);
	q->reason_details[q->n_reason_details++] = ash_pb_clone(&d);
}

static Pb__Alert **derive(struct world *w, const Pb__Targets *targets, size_t alerts)
{
	size_t reasons = 0;

	w->states = ash_states_new(w->status, w->map, targets);
	w->alerts = ash_alerts_new(w->status, w->map, w->states, true);
	assert_int_equal(w->alerts->n_alerts, alerts);
	for (size_t i = 0; i < w->alerts->n_alerts; i++)
		reasons += w->alerts->alerts[i]->n_reasons;
	assert_int_equal(reasons, w->status->n_reasons);
	return w->alerts->alerts;
}

static void done(struct world *w)
{
	ash_pb_free(w->alerts);
	ash_states_free(w->states);
	ash_pb_free(w->status);
	ash_pb_free(w->map);
}

static void a_server_explains_its_disks_and_each_pool_has_its_countdown(void **state)
{
	struct world w = make(
		"{" HARDWARE POOLS "}",
		"{'pools': [{'pool': 32, 'name': 'p'},"
		" {'pool': 31, 'name': 'p', 'degraded_pgs': 3, 'rebuild_in_s': 29, 'warnings': ['late']},"
		" {'pool': 33, 'name': 'fast', 'degraded_pgs': 1, 'building_pgs': 1}]}");
	const Pb__Alert *alert;

	add(&w, "MDM_PATH_DOWN", "mdm:m", PB__HEALTH__HEALTH_OK, "");
	add(&w, "PG_DEGRADED", "pool:p", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "REBUILD_DELAYED", "pool:p", PB__HEALTH__HEALTH_OK, "late");
	add(&w, "PG_DEGRADED", "pool:fast", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "SDS_DOWN", "sds:sds1", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "DEVICE_DOWN", "device:d1", PB__HEALTH__HEALTH_DEGRADED, "");
	alert = derive(&w, NULL, 2)[0];
	assert_string_equal(alert->title, "SDS sds1 is down");
	assert_string_equal(alert->key, "DOMAIN_1");
	assert_string_equal(alert->reasons[0]->role, "cause");
	assert_string_equal(alert->reasons[1]->role, "part");
	assert_int_equal(alert->reasons[2]->object_id, 31);
	assert_non_null(strstr(alert->next_step, "remove it. The rebuild of p starts in 29 s. "
						 "The rebuild of fast is running."));
	assert_string_equal(w.alerts->alerts[1]->title, "MDM path down");
	done(&w);
}

static void a_fault_set_or_a_drill_is_named_as_the_cause(void **state)
{
	static const char *const titles[] = {"Fault set fs1 is down",
					     "Drill 7: fault set fs1 is down",
					     "Fault set fs1 is down; SDS sds3 is down"};

	for (unsigned variant = 0; variant < 3; variant++) {
		struct world w = make(
			"{'fault_sets': [{'id': 4, 'name': 'fs1', 'domain': 2},"
			"  {'id': 5, 'name': 'fs1', 'domain': 1}],"
			"'sdss': [{'id': 11, 'name': 'sds1', 'domain': 1, 'fault_set': 5},"
			"  {'id': 12, 'name': 'sds2', 'domain': 1, 'fault_set': 5},"
			"  {'id': 13, 'name': 'sds3', 'domain': 1},"
			"  {'id': 14, 'name': 'sds4', 'domain': 2, 'fault_set': 4, 'up': true}]}",
			"{}");
		const Pb__Alert *alert;

		add(&w, "FAULT_SET_DOWN", "fault-set:fs1", PB__HEALTH__HEALTH_DEGRADED, "");
		add(&w, "SDS_DOWN", "sds:sds1", PB__HEALTH__HEALTH_DEGRADED, "");
		add(&w, "SDS_DOWN", "sds:sds2", PB__HEALTH__HEALTH_DEGRADED, "");
		for (size_t i = 0; variant && i < 3; i++)
			w.status->reason_details[i]->drill = 7;
		if (variant == 2)
			add(&w, "SDS_DOWN", "sds:sds3", PB__HEALTH__HEALTH_DEGRADED, "");
		alert = derive(&w, NULL, 1)[0];
		assert_string_equal(alert->title, titles[variant]);
		assert_int_equal(alert->drill, variant == 1 ? 7 : 0);
		assert_int_equal(alert->reasons[0]->object_id, 5);
		assert_int_equal(strstr(alert->next_step, "remove it") != NULL, variant == 2);
		done(&w);
	}
}

static void a_lost_cache_is_the_cause_and_its_disks_are_not_to_be_replaced(void **state)
{
	struct world w = make("{" HARDWARE POOLS "}", "{}");
	const Pb__Alert *alert;

	add(&w, "PG_DEGRADED", "pool:p/v", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "DEVICE_FAILED", "device:d2", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "CACHE_FAILED", "device:d3", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "CACHE_FAILED", "device:d4", PB__HEALTH__HEALTH_DEGRADED, "");
	alert = derive(&w, NULL, 1)[0];
	assert_string_equal(alert->title,
			    "Cache SSD /dev/ssd of Rack 2 has failed; device d2 is out of service");
	assert_true(alert->n_failed_devices == 1 && alert->failed_devices[0] == 22);
	assert_true(alert->failed_cache == 40 && alert->n_pools == 1 && alert->pools[0] == 32);
	done(&w);
}

static void the_next_step_agrees_with_the_reason(void **state)
{
	static const struct {
		const char *code, *object, *text, *step;
		bool damaged, accepted, needed;
	} cases[] = {
		{"DEVICE_ROLLED_BACK", "device:d2",
		 "start the original server or disk, or see `ashlar device accept-rollback --help`",
		 "Put the original disk back, or see `ashlar device accept-rollback --help`.",
		 .damaged = false},
		{"DEVICE_ROLLED_BACK", "device:d2",
		 "start the original server or disk, or remove the device",
		 "Put the original disk back, or remove the device and add its disk again.",
		 .damaged = false},
		{"DEVICE_ROLLED_BACK", "device:d2", "see `ashlar device accept-rollback --help`",
		 "See `ashlar device accept-rollback --help`.", .damaged = false},
		{"SDS_DOWN", "sds:sds1", "if its server was reinstalled",
		 "Readmit the reinstalled server with the command in its SDS's reason.",
		 .damaged = false},
		{"DEVICE_FAILED", "device:d2", "", "Replace the failed device.", .damaged = false},
		{"DEVICE_FAILED", "device:d2", "verify the path and run `wipefs",
		 "Check which disk is at the device's path, and follow its reason.",
		 .damaged = false},
		{"DEVICE_FAILED", "device:d2", "device's disk exists, attach it",
		 "Check which disk is at the device's path, and follow its reason.",
		 .damaged = false},
		{"DEVICE_FAILED", "device:d2", "",
		 "Replace the damaged device, or remove it and add its disk again.",
		 .damaged = true},
		{"DEVICE_FAILED", "device:d2", "", "Wait for the salvage.", .damaged = true,
		 .accepted = true},
		{"DEVICE_FAILED", "device:d2", "",
		 "Only damaged devices have the current replicas: d2. Keep their disks. Activate "
		 "the stale replicas if there are any and no write since they left matters. Each "
		 "device's reason has the commands that apply.",
		 .damaged = true, .needed = true},
		{"DEVICE_FAILED", "device:d2", "",
		 "Wait for the salvage of d2. Blocked I/O resumes by itself.", .damaged = true,
		 .accepted = true, .needed = true},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct world w =
			make(cases[i].needed ? "{" HARDWARE POOLS ", 'rows': [{'pool': 32, "
					       "'replicas': [{}], 'last_in_sync': [22]}]}"
					     : "{" HARDWARE POOLS "}",
			     "{}");

		w.map->pools[1]->had_volume = true;
		w.map->pools[1]->pg_count = 16;
		if (cases[i].damaged)
			w.map->devices[1]->failure = ash_xstrdup(ASH_METADATA_DAMAGED);
		w.map->devices[1]->rollback_accepted = cases[i].accepted;
		add(&w, cases[i].code, cases[i].object, PB__HEALTH__HEALTH_DEGRADED, cases[i].text);
		if (cases[i].needed)
			add(&w, "PG_UNAVAILABLE", "pool:p/v", PB__HEALTH__HEALTH_FAILED, "");
		assert_string_equal(derive(&w, NULL, 1)[0]->next_step, cases[i].step);
		done(&w);
	}
}

static void pools_of_one_name_are_told_apart_or_not_linked(void **state)
{
	struct world w = make("{" POOLS ", 'volumes': [{'id': 5, 'pool': 31, 'thin': true},"
			      " {'id': 6, 'pool': 32, 'thin': true}, {'id': 7, 'pool': 32}]}",
			      "{'pools': [{'pool': 31, 'name': 'p', 'warnings': ['low']},"
			      " {'pool': 32, 'name': 'p', 'warnings': ['low', 'full']}]}");
	Pb__Alert **alerts;

	add(&w, "POOL_SPARE_LOW", "pool:p", PB__HEALTH__HEALTH_OK, "low");
	add(&w, "POOL_SPARE_LOW", "pool:p", PB__HEALTH__HEALTH_OK, "low");
	add(&w, "POOL_FULL", "pool:p", PB__HEALTH__HEALTH_DEGRADED, "full");
	add(&w, "SITE_QUORUM_AT_RISK", "pool:p", PB__HEALTH__HEALTH_OK, "");
	w.status->reason_details[0]->acknowledged_by = ash_xstrdup("ann");
	w.status->reason_details[2]->acknowledged_by = ash_xstrdup("ann");
	alerts = derive(&w, NULL, 3);
	assert_string_equal(alerts[0]->severity, "critical");
	assert_true(alerts[0]->n_reasons == 2 && alerts[0]->reasons[1]->object_id == 32);
	assert_string_equal(alerts[0]->acknowledged_by, "");
	assert_int_equal(alerts[1]->reasons[0]->object_id, 31);
	assert_string_equal(alerts[1]->acknowledged_by, "ann");
	assert_int_equal(alerts[2]->reasons[0]->object_id, 0);
	assert_string_equal(ash_volume_state(w.states, w.map->volumes[0]), "available");
	assert_string_equal(ash_volume_state(w.states, w.map->volumes[1]), "pool-full");
	assert_string_equal(ash_volume_state(w.states, w.map->volumes[2]), "available");
	done(&w);
}

static void a_blocked_volume_blocks_its_target_and_its_group(void **state)
{
	struct world w = make(
		"{" HARDWARE POOLS
		", 'rows': [{'pool': 31, 'replicas': [{}], 'last_in_sync': [21, 22]}],"
		" 'volumes': [{'id': 5, 'pool': 31, 'size': 1073741824, 'source_policy': 9},"
		" {'id': 6, 'name': 'torn', 'pool': 32}]}",
		"{'pools': [{'pool': 31, 'name': 'p', 'failed_pgs': 1}],"
		" 'replication': {'groups': [{'state': 'replicating', 'role': 'REPLICATION_TARGET',"
		" 'members': [{'volume': 5}]}]}}");
	Pb__Targets *targets = parse(
		&pb__targets__descriptor,
		"{'nodes': [{'sdc': 3, 'up': true}], 'publications': [{'volume': 5, 'owner': 3,"
		" 'served': true, 'protocol': 'TARGET_ISCSI'}, {'volume': 6, 'owner': 3, 'served': true}]}");
	struct ash_relations r;
	const Pb__Alert *alert;

	add(&w, "PG_UNAVAILABLE", "pool:p", PB__HEALTH__HEALTH_FAILED, "");
	add(&w, "SDS_DOWN", "sds:sds1", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "DEVICE_FAILED", "device:d2", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "BLOCKS_LOST", "volume:torn", PB__HEALTH__HEALTH_DEGRADED, "");
	alert = derive(&w, targets, 3)[0];
	assert_non_null(strstr(alert->next_step, "Bring back sds1: "));
	assert_int_equal(w.alerts->alerts[1]->n_failed_devices, 0);
	r = ash_volume_relations(w.states, w.map->volumes[0]);
	assert_string_equal(r.protocol, "iscsi");
	assert_string_equal(r.publication_state, "blocked");
	assert_string_equal(r.role, "target");
	assert_string_equal(ash_group_state(w.states, r.group), "blocked");
	assert_int_equal(r.snapshot_policy, 9);
	r = ash_volume_relations(w.states, w.map->volumes[1]);
	assert_string_equal(r.publication_state, "served");
	assert_null(r.group);
	assert_string_equal(ash_volume_state(w.states, w.map->volumes[1]), "damaged");
	done(&w);
	ash_pb_free(targets);
}

static void exactly_the_volumes_with_a_chunk_in_an_unavailable_pg_are_blocked(void **state)
{
	struct world w =
		make("{" POOLS ", 'rows': [{'pool': 31, 'replicas': [{}]},"
		     " {'pool': 31, 'replicas': [{}]}], 'volumes': [{'id': 5, 'pool': 31}]}",
		     "{}");
	Pb__Volume *v = w.map->volumes[0];

	for (unsigned run = 0; run < 600; run++) {
		uint32_t shift = w.map->pools[0]->pg_shift = run % 5, chunks = 1 + run / 5 % 24;
		struct ash_states *s;
		bool blocked = false;

		w.map->rows[0]->pg = run % 7;
		w.map->rows[1]->pg = 7 + run % 9;
		v->first_pg = run % 13;
		v->size = (uint64_t)chunks << 20;
		for (uint32_t chunk = 0; chunk < chunks; chunk++) {
			uint32_t pg = ash_chunk_pg(v->first_pg, chunk, shift, 16);

			blocked |= pg == w.map->rows[0]->pg || pg == w.map->rows[1]->pg;
		}
		s = ash_states_new(w.status, w.map, NULL);
		assert_string_equal(ash_volume_state(s, v), blocked ? "blocked" : "available");
		ash_states_free(s);
	}
	done(&w);
}

static void reasons_survive_without_codes_and_without_a_map(void **state)
{
	struct world w = make("{}", "{'health': 'HEALTH_DEGRADED', 'reasons': ['a', 'b']}");

	assert_string_equal(derive(&w, NULL, 1)[0]->severity, "degraded");
	done(&w);
	w = (struct world){.status = parse(&pb__query_reply__descriptor, "{}")};
	add(&w, "SDS_DOWN", "sds:sds1", PB__HEALTH__HEALTH_DEGRADED, "");
	add(&w, "SDS_DOWN", "sds:sds2", PB__HEALTH__HEALTH_DEGRADED, "");
	assert_string_equal(derive(&w, NULL, 1)[0]->title, "SDS down (2 alerts)");
	done(&w);
}

#define REPLICA(device, state) "{'device': " #device ", 'state': 'REPLICA_" #state "'}"
#define ROW(pool, replicas)                                                                        \
	"{" HARDWARE POOLS ", 'rows': [{'pool': " #pool ", 'primary': 1, 'replicas': [" replicas   \
	"]}]}"

static void an_ailing_disk_with_last_replicas_is_the_greatest_risk(void **state)
{
	static const char alone[] = ROW(31, REPLICA(22, IN_SYNC) "," REPLICA(21, BUILDING));
	static const char both[] = ROW(31, REPLICA(22, IN_SYNC) "," REPLICA(23, IN_SYNC));
	static const struct {
		const char *code, *map, *risk;
	} cases[] = {
		{"DISK_FAILING", alone, "last-replica"},
		{"DISK_BAD_SECTORS", alone, "last-replica"},
		{"DEVICE_ERRORS", alone, "last-replica"},
		{"DISK_WORN", alone, "latent"},
		{"DEVICE_SLOW", alone, "none"},
		{"DISK_FAILING", both, "last-replica"},
		{"DISK_BAD_SECTORS", both, "latent"},
		{"DISK_FAILING", ROW(31, REPLICA(22, IN_SYNC) "," REPLICA(24, IN_SYNC)), "latent"},
		{"DISK_FAILING", ROW(31, REPLICA(22, BUILDING) "," REPLICA(24, IN_SYNC)), "latent"},
		{"DISK_FAILING", ROW(33, REPLICA(22, IN_SYNC)), "latent"}, /* never had a volume */
		{"COPIES_DIFFER", alone, "damage"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct world w = make(cases[i].map, "{}");
		bool last = !strcmp(cases[i].risk, "last-replica");
		Pb__Alert **alerts;

		add(&w, cases[i].code, "disk:host2/A", PB__HEALTH__HEALTH_OK, "");
		add(&w, cases[i].code, "device:d3", PB__HEALTH__HEALTH_OK, "");
		add(&w, "PG_DEGRADED", "pool:p/v", PB__HEALTH__HEALTH_DEGRADED, "");
		add(&w, "POOL_FULL", "pool:fast", PB__HEALTH__HEALTH_DEGRADED, "");
		w.status->reason_details[0]->device = 22;
		alerts = derive(&w, NULL, 3);
		assert_string_equal(alerts[0]->risk, "outage");
		assert_string_equal(alerts[1]->risk, "redundancy");
		assert_string_equal(alerts[2]->risk, cases[i].risk);
		assert_string_equal(alerts[2]->severity, "warning");
		assert_int_equal(!!strstr(alerts[2]->title, "1 PG has no other current"), last);
		assert_int_equal(!!strstr(alerts[2]->next_step, "Do not pull"), last);
		done(&w);
	}
}

/* Pool 31 seals with 2+2 into the cold pool 32. d1 and d2 are on one server. */
#define HOLDER(n, sds, pool, state)                                                                \
	"{'id': 2" #n ", 'name': 'd" #n "', 'sds': " #sds ", 'pool': " #pool                       \
	", 'state': 'DEVICE_" #state "'}"

static void an_ailing_disk_with_needed_shards_ranks_like_one_with_last_replicas(void **state)
{
	/* clang-format off */
	static const char map[] =
		"{'sdss': [{'id': 11, 'name': 'a'}, {'id': 12, 'name': 'b'}, {'id': 13, 'name': 'c'}],"
		" 'devices': [" HOLDER(1, 11, 32, UP) "," HOLDER(2, 11, 32, UP) "," HOLDER(3, 12, 32, UP) ","
		HOLDER(4, 13, 32, UP) "," HOLDER(5, 13, 32, UP) "," HOLDER(6, 13, 33, UP) ","
		HOLDER(7, 13, 32, DOWN) "],"
		" 'pools': [{'id': 31, 'name': 'hot', 'sealing': {'erasure_code': '2+2', 'cold_pool': 32,"
		"  'holders': [32]}}, {'id': 32, 'name': 'cold'}, {'id': 33, 'name': 'other'}]}";
	/* clang-format on */
	static const struct {
		const char *code, *devices;
		unsigned degraded, at_risk;
		const char *at_stake;
	} cases[] = {
		{"DISK_FAILING", "1", 7, 3, "up to 3 sealed chunks"},
		{"DISK_BAD_SECTORS", "1", 7, 1, "up to 1 sealed chunk cannot"},
		{"DISK_WORN", "1", 7, 3, NULL},
		{"DISK_FAILING", "1", 7, 0, NULL},
		{"DISK_FAILING", "5", 7, 3, NULL}, /* holds no shard */
		{"DISK_FAILING", "6", 7, 3, NULL}, /* holds those of another pool */
		{"DISK_FAILING", "7", 7, 3, NULL}, /* its shards are missing already */
		{"DISK_FAILING", "12", 7, 0, NULL},
		{"DISK_FAILING", "13", 7, 0, "up to 7 sealed chunks"},
		{"DISK_BAD_SECTORS", "13", 7, 0, NULL},
		{"DISK_FAILING", "13", 0, 0, NULL},
		{"DISK_FAILING", "134", 0, 0, "up to 50 sealed chunks"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *at_stake = cases[i].at_stake;
		const Pb__Alert *alert;
		char status[600];
		struct world w;

		snprintf(
			status, sizeof(status),
			"{'pools': [{'pool': 31, 'name': 'hot', 'sealing': {'sealed_chunks': 50,"
			"  'degraded_chunks': %u, 'at_risk_chunks': %u}}],"
			" 'devices': [{'device': 21, 'shards': 9}, {'device': 22, 'shards': 9},"
			"  {'device': 23, 'shards': 9}, {'device': 24, 'shards': 9}, {'device': 25},"
			"  {'device': 26, 'shards': 9}, {'device': 27, 'shards': 9}]}",
			cases[i].degraded, cases[i].at_risk);
		w = make(map, status);
		for (size_t k = 0; cases[i].devices[k]; k++) {
			add(&w, cases[i].code, "disk:host/A", PB__HEALTH__HEALTH_OK, "");
			w.status->reason_details[k]->device =
				20 + (unsigned)(cases[i].devices[k] - '0');
		}
		alert = derive(&w, NULL, 1)[0];
		assert_string_equal(alert->risk, at_stake ? "last-replica" : "latent");
		assert_int_equal(!!strstr(alert->title, at_stake ?: "sealed"), !!at_stake);
		assert_int_equal(!!strstr(alert->next_step, "Do not pull"), !!at_stake);
		done(&w);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_server_explains_its_disks_and_each_pool_has_its_countdown),
		cmocka_unit_test(a_fault_set_or_a_drill_is_named_as_the_cause),
		cmocka_unit_test(a_lost_cache_is_the_cause_and_its_disks_are_not_to_be_replaced),
		cmocka_unit_test(the_next_step_agrees_with_the_reason),
		cmocka_unit_test(an_ailing_disk_with_last_replicas_is_the_greatest_risk),
		cmocka_unit_test(
			an_ailing_disk_with_needed_shards_ranks_like_one_with_last_replicas),
		cmocka_unit_test(pools_of_one_name_are_told_apart_or_not_linked),
		cmocka_unit_test(a_blocked_volume_blocks_its_target_and_its_group),
		cmocka_unit_test(exactly_the_volumes_with_a_chunk_in_an_unavailable_pg_are_blocked),
		cmocka_unit_test(reasons_survive_without_codes_and_without_a_map),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
