// SPDX-License-Identifier: MIT
/* Prometheus text format. All samples of a metric family must be adjacent. */
#include <inttypes.h>
#include <string.h>

#include "common/base/gate.h"
#include "common/map/drill.h"
#include "common/map/replicas.h"
#include "gateway/http/routes.h"
#include "gateway/names.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* A metric that is a 64-bit field of a message. */
struct field {
	const char *name, *help;
	size_t offset;
};

struct writer {
	struct gw_request *r;
	FILE *out;
	Pb__Kind kind;
	char name[80];
	bool has_labels;
};

static const char *const scopes[GW_KINDS] = {
	[GW_KIND(NONE)] = "system",   [GW_KIND(POOL)] = "pool",	    [GW_KIND(SDS)] = "sds",
	[GW_KIND(DEVICE)] = "device", [GW_KIND(VOLUME)] = "volume", [GW_KIND(SDC)] = "sdc",
	[GW_KIND(MDM)] = "mdm",
};
static const char *const ops[ASH_IOSTAT_OPS] = {"read", "write", "trim", "device_read",
						"device_write"};

static uint64_t value_of(const void *message, const struct field *f)
{
	return *(const uint64_t *)((const char *)message + f->offset);
}

static void typed_family(struct writer *w, Pb__Kind kind, const char *name, const char *type,
			 const char *help)
{
	w->kind = kind;
	snprintf(w->name, sizeof(w->name), "ashlar_%s_%s", scopes[kind], name);
	fprintf(w->out, "# HELP %s %s\n# TYPE %s %s\n", w->name, help, w->name, type);
}

static void family(struct writer *w, Pb__Kind kind, const char *name, const char *help)
{
	typed_family(w, kind, name, strstr(name, "_total") ? "counter" : "gauge", help);
}

static void label(struct writer *w, const char *key, const char *stored)
{
	struct ash_name value = ash_name_decode(stored);

	fprintf(w->out, "%c%s=\"", w->has_labels ? ',' : '{', key);
	for (const char *c = value.text; *c; c++) {
		if (*c == '"' || *c == '\\')
			fputc_unlocked('\\', w->out);
		fputc_unlocked(*c, w->out);
	}
	fputc_unlocked('"', w->out);
	w->has_labels = true;
}

/* Starts a sample with the labels that identify @o, if any. */
static void begin(struct writer *w, const char *suffix, const struct gw_object *o)
{
	const struct gw_view *view = w->r->view;

	fprintf(w->out, "%s%s", w->name, suffix);
	w->has_labels = false;
	if (!o || w->kind == GW_KIND(NONE))
		return;
	label(w, scopes[w->kind], o->name);
	if (w->kind == GW_KIND(POOL))
		label(w, "domain",
		      gw_view_name(view, GW_KIND(DOMAIN), ((const Pb__Pool *)o->pb)->domain));
	if (w->kind == GW_KIND(DEVICE))
		label(w, "sds", gw_view_name(view, GW_KIND(SDS), ((const Pb__Device *)o->pb)->sds));
}

static void end(struct writer *w, uint64_t value)
{
	fprintf(w->out, "%s %" PRIu64 "\n", w->has_labels ? "}" : "", value);
}

/* @key adds one label; it may be NULL. */
static void sample(struct writer *w, const struct gw_object *o, const char *key, const char *text,
		   uint64_t value)
{
	begin(w, "", o);
	if (key)
		label(w, key, text);
	end(w, value);
}

static void write_health(struct writer *w, const Pb__QueryReply *q)
{
	json_auto_t *counts = json_object();
	const char *code;
	json_t *count;

	family(w, GW_KIND(NONE), "health", "0 ok, 1 degraded, 2 data unavailable.");
	sample(w, NULL, NULL, NULL, q->health);
	family(w, GW_KIND(NONE), "health_reasons", "Active health reasons by code.");
	for (size_t i = 0; i < q->n_reason_details; i++) {
		code = q->reason_details[i]->code;
		gw_set_number(counts, code, json_integer_value(json_object_get(counts, code)) + 1);
	}
	json_object_foreach(counts, code, count)
		sample(w, NULL, "code", code, json_integer_value(count));
	family(w, GW_KIND(MDM), "up", "1 if the leader reaches this MDM.");
	for (size_t i = 0; i < q->n_mdms; i++)
		sample(w, NULL, "mdm", q->mdms[i]->name, q->mdms[i]->reachable);
	family(w, GW_KIND(MDM), "leader", "1 for the leader.");
	for (size_t i = 0; i < q->n_mdms; i++)
		sample(w, NULL, "mdm", q->mdms[i]->name, !strcmp(q->mdms[i]->state, "leader"));
}

static void write_clock(struct writer *w, const Pb__ClockStatus *clock)
{
	if (!clock)
		return;
	family(w, GW_KIND(NONE), "clock_offset_seconds", "MDM leader's clock minus cluster time.");
	fprintf(w->out, "%s %.3f\n", w->name, clock->offset_ms / 1e3);
}

static void write_certificate(struct writer *w)
{
	const char *name = "ashlar_gateway_certificate_expiry_timestamp_seconds";

	if (w->r->gw->tls)
		fprintf(w->out,
			"# HELP %s End of the HTTPS certificate chain's validity.\n"
			"# TYPE %s gauge\n%s %" PRId64 "\n",
			name, name, name, w->r->gw->certificate.expires_unix_s);
}

static void write_demotions(struct writer *w, Pb__Kind kind)
{
	const Pb__QueryReply *q = w->r->sample->status;
	json_auto_t *blamed = json_object();
	char object[128];

	for (size_t i = 0; i < q->n_reason_details; i++)
		if (!strcmp(q->reason_details[i]->code, "PATH_DEMOTED"))
			gw_set(blamed, q->reason_details[i]->object, json_true());
	family(w, kind, "paths_demoted", "1 if a slow or lossy link of this host is avoided.");
	GW_EACH(w->r->view, kind, o) {
		snprintf(object, sizeof(object), "%s:%s", scopes[kind], o->name);
		sample(w, o, NULL, NULL, json_object_get(blamed, object) != NULL);
	}
}

static void write_objects(struct writer *w, const struct gw_view *view)
{
	const Pb__CapacityUse *capacity = w->r->sample->status->capacity;

	family(w, GW_KIND(SDS), "up", "1 if the SDS sends heartbeats.");
	GW_EACH(view, w->kind, o)
		sample(w, o, NULL, NULL, ((const Pb__Sds *)o->pb)->up);
	family(w, GW_KIND(SDS), "maintenance", "1 in maintenance mode.");
	GW_EACH(view, w->kind, o) {
		const Pb__Sds *sds = o->pb;

		sample(w, o, NULL, NULL, sds->maintenance && !sds->maintenance_ends);
	}
	family(w, GW_KIND(DEVICE), "up", "1 if the device is in service.");
	GW_EACH(view, w->kind, o)
		sample(w, o, NULL, NULL,
		       ((const Pb__Device *)o->pb)->state == PB__DEVICE_STATE__DEVICE_UP);
	family(w, GW_KIND(DEVICE), "sidelined", "1 while it is sidelined as slow, or on trial.");
	GW_EACH(view, w->kind, o) {
		const Pb__Sideline *s = ((const Pb__Device *)o->pb)->sideline;

		sample(w, o, NULL, NULL, s && s->stage != PB__SIDELINE_STAGE__SIDELINE_PROBATION);
	}
	family(w, GW_KIND(SDC), "connected", "1 if the SDC is connected to the MDM leader.");
	GW_EACH(view, w->kind, o)
		sample(w, o, NULL, NULL, gw_sample_session(w->r->sample, o->id) != NULL);
	family(w, GW_KIND(VOLUME), "size_bytes", "Provisioned size.");
	GW_EACH(view, w->kind, o)
		sample(w, o, NULL, NULL, ((const Pb__Volume *)o->pb)->size);
	if (!capacity || capacity->untold)
		return;
	family(w, GW_KIND(VOLUME), "allocated_bytes", "Allocated space, counting one replica.");
	GW_EACH(view, w->kind, o) {
		const Pb__VolumeUse *use = gw_sample_usage(w->r->sample, o->pb);

		if (use)
			sample(w, o, NULL, NULL, use->allocated);
	}
}

static void write_pools(struct writer *w, const struct gw_view *view)
{
	static const struct field fields[] = {
		{"raw_bytes", "Capacity of all devices.", offsetof(Pb__CapacityUse, raw)},
		{"spare_bytes", "Raw capacity reserved for rebuilds.",
		 offsetof(Pb__CapacityUse, spare)},
		{"spare_spent_bytes", "Raw spare capacity that replaces lost devices.",
		 offsetof(Pb__CapacityUse, spare_spent)},
		{"reserved_thick_bytes", "Space that thick volumes have yet to write.",
		 offsetof(Pb__CapacityUse, reserved_thick)},
		{"reserved_migration_bytes", "Space to complete or cancel migrations.",
		 offsetof(Pb__CapacityUse, reserved_migration)},
		{"usable_bytes", "Capacity after mirroring and spare.",
		 offsetof(Pb__CapacityUse, usable)},
		{"used_bytes", "Allocated space, counting one replica.",
		 offsetof(Pb__CapacityUse, used)},
		{"free_bytes", "Space that thin volumes can still allocate.",
		 offsetof(Pb__CapacityUse, free)},
		{"provisioned_bytes", "Sum of the volume sizes.",
		 offsetof(Pb__CapacityUse, provisioned)},
	};

	for (const struct field *f = fields; f < fields + COUNT(fields); f++) {
		family(w, GW_KIND(POOL), f->name, f->help);
		GW_EACH(view, w->kind, o) {
			const Pb__PoolStatus *s = gw_sample_pool(w->r->sample, o->id);

			if (s && s->capacity && !s->capacity->untold)
				sample(w, o, NULL, NULL, value_of(s->capacity, f));
		}
	}
	family(w, GW_KIND(POOL), "pgs", "Placement groups by state.");
	GW_EACH(view, w->kind, o) {
		const Pb__PoolStatus *s = gw_sample_pool(w->r->sample, o->id);

		if (!s)
			continue;
		sample(w, o, "state", "ok",
		       s->pgs - s->degraded_pgs - s->failed_pgs - s->maintenance_pgs);
		sample(w, o, "state", "degraded", s->degraded_pgs);
		sample(w, o, "state", "maintenance", s->maintenance_pgs);
		sample(w, o, "state", "unavailable", s->failed_pgs);
	}
	family(w, GW_KIND(POOL), "replicas", "Replicas of each block.");
	GW_EACH(view, w->kind, o)
		sample(w, o, NULL, NULL, ash_pool_replicas(o->pb));
	family(w, GW_KIND(POOL), "last_replica_pgs", "Placement groups with one in-sync replica.");
	GW_EACH(view, w->kind, o) {
		const Pb__PoolStatus *s = gw_sample_pool(w->r->sample, o->id);

		if (s)
			sample(w, o, NULL, NULL, s->last_replica_pgs);
	}
	family(w, GW_KIND(POOL), "sidelined_pgs",
	       "Degraded placement groups that lack only a sidelined replica.");
	GW_EACH(view, w->kind, o) {
		const Pb__PoolStatus *s = gw_sample_pool(w->r->sample, o->id);

		if (s)
			sample(w, o, NULL, NULL, s->sidelined_pgs);
	}
	family(w, GW_KIND(POOL), "pending_bytes", "Estimate of the data left to move.");
	GW_EACH(view, w->kind, o) {
		sample(w, o, "kind", "rebuild",
		       gw_sample_work(w->r->sample, o->id, "rebuild")->bytes_left);
		sample(w, o, "kind", "rebalance",
		       gw_sample_work(w->r->sample, o->id, "rebalance")->bytes_left);
	}
}

static const Pb__SealStatus *sealing_of(struct writer *w, const struct gw_object *o)
{
	const Pb__PoolStatus *pool;
	const Pb__VolumeUse *use;

	if (w->kind == GW_KIND(POOL)) {
		pool = gw_sample_pool(w->r->sample, o->id);
		return pool ? pool->sealing : NULL;
	}
	use = gw_sample_volume(w->r->sample, o->id);
	return use ? use->sealing : NULL;
}

static void write_sealed_bytes(struct writer *w, const struct gw_view *view, Pb__Kind kind)
{
	static const struct field fields[] = {
		{"hot_bytes", "Mirrored data, where sealing is in use.",
		 offsetof(Pb__SealStatus, hot_bytes)},
		{"sealed_bytes", "Sealed data, before compression.",
		 offsetof(Pb__SealStatus, sealed_bytes)},
		{"shard_bytes", "Raw size of the sealed data's shards.",
		 offsetof(Pb__SealStatus, shard_bytes)},
	};

	for (const struct field *f = fields; f < fields + COUNT(fields); f++) {
		family(w, kind, f->name, f->help);
		GW_EACH(view, w->kind, o)
			if (sealing_of(w, o))
				sample(w, o, NULL, NULL, value_of(sealing_of(w, o), f));
	}
}

static void write_sealing(struct writer *w, const struct gw_view *view)
{
	static const struct field states[] =
		{
			{"all", NULL, offsetof(Pb__SealStatus, sealed_chunks)},
			{"degraded", NULL, offsetof(Pb__SealStatus, degraded_chunks)},
			{"at_risk", NULL, offsetof(Pb__SealStatus, at_risk_chunks)},
			{"unavailable", NULL, offsetof(Pb__SealStatus, unavailable_chunks)},
			{"lost", NULL, offsetof(Pb__SealStatus, lost_chunks)},
		},
				  work[] = {
					  {"seal", NULL, offsetof(Pb__SealStatus, due_chunks)},
					  {"unseal", NULL, offsetof(Pb__SealStatus, unseal_chunks)},
					  {"repair", NULL, offsetof(Pb__SealStatus, repair_chunks)},
					  {"move", NULL, offsetof(Pb__SealStatus, move_chunks)},
				  };

	if (!w->r->sample->status->sealing)
		return;
	write_sealed_bytes(w, view, GW_KIND(POOL));
	write_sealed_bytes(w, view, GW_KIND(VOLUME));
	family(w, GW_KIND(POOL), "sealed_chunks", "Sealed chunks by state; the states overlap.");
	GW_EACH(view, w->kind, o)
		for (size_t i = 0; i < COUNT(states) && sealing_of(w, o); i++)
			sample(w, o, "state", states[i].name,
			       value_of(sealing_of(w, o), &states[i]));
	family(w, GW_KIND(POOL), "pending_chunks", "Chunks that wait for sealing work.");
	GW_EACH(view, w->kind, o)
		for (size_t i = 0; i < COUNT(work) && sealing_of(w, o); i++)
			sample(w, o, "kind", work[i].name, value_of(sealing_of(w, o), &work[i]));
}

static void write_migrations(struct writer *w, const Pb__QueryReply *q)
{
	family(w, GW_KIND(VOLUME), "migration_pending_bytes",
	       "Estimate of the data left to migrate.");
	for (size_t i = 0; i < q->n_migrations; i++) {
		begin(w, "", NULL);
		label(w, "volume", q->migrations[i]->volume);
		label(w, "state", q->migrations[i]->state);
		end(w, q->migrations[i]->bytes_left);
	}
}

static void write_devices(struct writer *w, const struct gw_view *view)
{
	static const struct field fields[] = {
		{"used_bytes", "Allocated space.", offsetof(Pb__DeviceStats, used)},
		{"free_bytes", "Unallocated space.", offsetof(Pb__DeviceStats, free)},
		{"checksum_errors_total", "Checksum mismatches.",
		 offsetof(Pb__DeviceStats, checksum_errors)},
		{"read_errors_total", "Read errors.", offsetof(Pb__DeviceStats, medium_errors)},
		{"write_errors_total", "Write errors.", offsetof(Pb__DeviceStats, write_errors)},
		{"timeouts_total", "I/O timeouts.", offsetof(Pb__DeviceStats, timeouts)},
		{"repaired_blocks_total", "Blocks repaired from a replica.",
		 offsetof(Pb__DeviceStats, repaired)},
		{"bad_blocks", "Blocks whose contents are lost.",
		 offsetof(Pb__DeviceStats, bad_blocks)},
		{"rebuild_bytes_total", "Data read for rebuilds.",
		 offsetof(Pb__DeviceStats, rebuild_bytes)},
		{"rebalance_bytes_total", "Data read for rebalancing.",
		 offsetof(Pb__DeviceStats, rebalance_bytes)},
		{"copied_rebuild_bytes_total", "Data copied for rebuilds and shard repairs.",
		 offsetof(Pb__DeviceStats, copied_rebuild_bytes)},
		{"copied_rebalance_bytes_total", "Data copied for rebalancing and shard moves.",
		 offsetof(Pb__DeviceStats, copied_rebalance_bytes)},
		{"copied_migration_bytes_total", "Replicas copied for migrations.",
		 offsetof(Pb__DeviceStats, copied_migration_bytes)},
		{"shard_bytes", "The part of the allocated space that shards take.",
		 offsetof(Pb__DeviceStats, shard_bytes)},
		{"sealed_chunks_total", "Chunks sealed as a primary.",
		 offsetof(Pb__DeviceStats, sealed_total)},
		{"unsealed_chunks_total", "Chunks unsealed as a primary.",
		 offsetof(Pb__DeviceStats, unsealed_total)},
		{"repaired_shards_total", "Shards rebuilt as a primary.",
		 offsetof(Pb__DeviceStats, repaired_total)},
	};

	for (const struct field *f = fields; f < fields + COUNT(fields); f++) {
		family(w, GW_KIND(DEVICE), f->name, f->help);
		GW_EACH(view, w->kind, o) {
			const Pb__DeviceStats *s = gw_sample_device(w->r->sample, o->id);

			if (s)
				sample(w, o, NULL, NULL, value_of(s, f));
		}
	}
}

static void write_caches(struct writer *w, const struct gw_view *view)
{
	static const struct field fields[] = {
		{"cache_size_bytes", "Capacity of its share.", offsetof(Pb__CacheStats, bytes)},
		{"cache_used_bytes", "Cached data.", offsetof(Pb__CacheStats, used_bytes)},
		{"cache_dirty_bytes", "Data that is not on the disk yet.",
		 offsetof(Pb__CacheStats, dirty_bytes)},
		{"cache_kept_bytes", "Clean data kept across the last restart.",
		 offsetof(Pb__CacheStats, kept_bytes)},
		{"cache_dropped_bytes", "Clean data of the last clean stop that was not kept.",
		 offsetof(Pb__CacheStats, dropped_bytes)},
		{"cache_drained_bytes_total", "Data written back.",
		 offsetof(Pb__CacheStats, drained_bytes)},
		{"cache_read_hits_total", "Reads served by the cache.",
		 offsetof(Pb__CacheStats, read_hits)},
		{"cache_read_misses_total", "Reads passed on.",
		 offsetof(Pb__CacheStats, read_misses)},
		{"cache_write_hits_total", "Writes absorbed.",
		 offsetof(Pb__CacheStats, write_hits)},
		{"cache_write_misses_total", "Writes passed on.",
		 offsetof(Pb__CacheStats, write_misses)},
		{"cache_bad_blocks_total",
		 "Blocks that the cache could not read or write, or returned damaged.",
		 offsetof(Pb__CacheStats, errors)},
	};

	for (const struct field *f = fields; f < fields + COUNT(fields); f++) {
		family(w, GW_KIND(DEVICE), f->name, f->help);
		GW_EACH(view, w->kind, o) {
			const Pb__DeviceStats *s = gw_sample_device(w->r->sample, o->id);

			if (!s || ((const Pb__Device *)o->pb)->state != PB__DEVICE_STATE__DEVICE_UP)
				continue;
			if (s->ssd_cache)
				sample(w, o, "cache", "ssd", value_of(s->ssd_cache, f));
			if (s->ram_cache)
				sample(w, o, "cache", "ram", value_of(s->ram_cache, f));
		}
	}
}

static void write_latency(struct writer *w, const struct gw_object *o, const Pb__IoCounter *c,
			  unsigned op, bool buckets)
{
	uint64_t cumulative = 0;

	for (unsigned i = 0; buckets && i < ASH_IOSTAT_BUCKETS; i++) {
		char bound[16] = "+Inf";

		if (i + 1 < ASH_IOSTAT_BUCKETS)
			snprintf(bound, sizeof(bound), "%.6f", ash_iostat_bound_us(i) / 1e6);
		cumulative += i < c->n_buckets ? c->buckets[i] : 0;
		begin(w, "_bucket", o);
		label(w, "op", ops[op]);
		label(w, "le", bound);
		end(w, cumulative);
	}
	begin(w, "_sum", o);
	label(w, "op", ops[op]);
	fprintf(w->out, "} %.6f\n", c->latency_us / 1e6);
	begin(w, "_count", o);
	label(w, "op", ops[op]);
	end(w, c->ops);
}

/* There can be thousands of these: they get no buckets, and no series before their first I/O. */
static bool is_numerous(Pb__Kind kind)
{
	return kind == GW_KIND(VOLUME) || kind == GW_KIND(SDC);
}

/* Writes the latency if @f is NULL. */
static void write_io_family(struct writer *w, const struct ash_iostat *totals,
			    const struct field *f)
{
	GW_EACH(w->r->view, w->kind, o) {
		for (unsigned op = 0; op < ASH_IOSTAT_OPS; op++) {
			const Pb__IoCounter *c = ash_iostat_find(totals, w->kind ? o->id : 0, op);

			if (is_numerous(w->kind) && !c->ops && !c->errors)
				continue;
			if (f)
				sample(w, o, "op", ops[op], value_of(c, f));
			else
				write_latency(w, o, c, op, !is_numerous(w->kind));
		}
	}
}

static void write_read_family(struct writer *w, const struct ash_iostat *totals,
			      const struct field *f)
{
	GW_EACH(w->r->view, w->kind, o) {
		const Pb__IoCounter *c =
			ash_iostat_find(totals, w->kind ? o->id : 0, PB__IO_OP__IO_READ);

		if (c->ops || !is_numerous(w->kind))
			sample(w, o, NULL, NULL, value_of(c, f));
	}
}

static void write_io(struct writer *w, const Pb__QueryReply *q)
{
	static const struct field fields[] = {
		{"io_operations_total", "Successful operations.", offsetof(Pb__IoCounter, ops)},
		{"io_bytes_total", "Bytes of successful operations.",
		 offsetof(Pb__IoCounter, bytes)},
		{"io_errors_total", "Failed operations.", offsetof(Pb__IoCounter, errors)},
	};
	static const struct field reads[] = {
		{"host_reads_total", "Reads served on the client's host.",
		 offsetof(Pb__IoCounter, host_ops)},
		{"site_reads_total", "Reads served on the client's host or at its site.",
		 offsetof(Pb__IoCounter, site_ops)},
		{"secondary_reads_total", "Reads served by a secondary.",
		 offsetof(Pb__IoCounter, secondary_ops)},
	};
	struct ash_iostat totals = {0};

	ash_iostat_load(&totals, q->io, q->n_io);
	for (unsigned kind = 0; kind < GW_KINDS; kind++) {
		if (!scopes[kind] || kind == GW_KIND(MDM))
			continue;
		for (const struct field *f = fields; f < fields + COUNT(fields); f++) {
			family(w, kind, f->name, f->help);
			write_io_family(w, &totals, f);
		}
		for (const struct field *f = reads; f < reads + COUNT(reads); f++) {
			family(w, kind, f->name, f->help);
			write_read_family(w, &totals, f);
		}
		typed_family(w, kind, "io_latency_seconds",
			     is_numerous(kind) ? "summary" : "histogram",
			     "Latency measured on the SDS.");
		write_io_family(w, &totals, NULL);
	}
	ash_iostat_done(&totals);
}

static void feature_family(struct writer *w, const char *feature, const char *name,
			   const char *help)
{
	w->kind = GW_KIND(NONE);
	snprintf(w->name, sizeof(w->name), "ashlar_%s_%s", feature, name);
	fprintf(w->out, "# HELP %s %s\n# TYPE %s %s\n", w->name, help, w->name,
		strstr(name, "_total") ? "counter" : "gauge");
}

static void replication_family(struct writer *w, const char *name, const char *help)
{
	feature_family(w, "replication", name, help);
}

static const struct field group_fields[] = {
	{"source", "1 if this cluster is the group's source.", 0},
	{"lag_seconds", "Age of the target's newest recovery point.", 0},
	{"rpo_seconds", "The greatest acceptable lag.", 0},
	{"rpo_violated", "1 if the lag exceeds the RPO.", 0},
	{"stalled", "1 if an error holds the group up.", 0},
	{"conflict", "1 if both clusters are the source.", 0},
	{"cycles_total", "Recovery points sent or received.", 0},
	{"bytes_total", "Bytes on the link for those.", 0},
	{"unprotected_volumes", "Volumes that have left the group without being removed.", 0},
	{"point_damaged", "1 if the newest recovery point may be damaged, or differs.", 0},
	{"verifying", "1 while a verification runs.", 0},
	{"verified_timestamp_seconds", "End of the last complete verification, or 0.", 0},
	{"differing_bytes", "Differences found by the running or the last verification.", 0},
};

static uint64_t differing_bytes(const Pb__GroupStatus *g)
{
	if (g->verification && g->verification->differing_bytes)
		return g->verification->differing_bytes;
	return g->verified ? g->verified->differing_bytes : 0;
}

static uint64_t group_value(const Pb__GroupStatus *g, size_t field)
{
	const uint64_t values[COUNT(group_fields)] = {
		g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE,
		g->lag_ms / 1000,
		g->rpo_s,
		g->rpo_violated != 0,
		*g->error && strcmp(g->state, "paused") != 0,
		!strcmp(g->state, "conflict"),
		g->totals ? g->totals->cycles : 0,
		g->totals ? g->totals->bytes : 0,
		g->n_unprotected,
		*g->damage != '\0',
		g->verification != NULL,
		g->verified ? g->verified->finished_unix_ms / 1000 : 0,
		differing_bytes(g),
	};

	return values[field];
}

static void write_replication(struct writer *w, const Pb__ReplicationStatus *r)
{
	if (!r)
		return;
	replication_family(w, "daemons", "Running replication daemons.");
	sample(w, NULL, NULL, NULL, r->n_daemons);
	replication_family(w, "peer_connected", "1 if the peer cluster answers.");
	for (size_t i = 0; i < r->n_peers; i++)
		sample(w, NULL, "peer", r->peers[i]->name,
		       !strcmp(r->peers[i]->state, "connected"));
	for (size_t f = 0; f < COUNT(group_fields); f++) {
		replication_family(w, group_fields[f].name, group_fields[f].help);
		for (size_t i = 0; i < r->n_groups; i++) {
			begin(w, "", NULL);
			label(w, "group", r->groups[i]->name);
			label(w, "peer", r->groups[i]->peer_name);
			end(w, group_value(r->groups[i], f));
		}
	}
}

#define COUNTER(member) offsetof(Pb__TargetCounters, member)
static const struct field target_fields[] = {
	{"sessions", "Connections that are logged in.", COUNTER(sessions)},
	{"tls_sessions", "Of those, the encrypted ones.", COUNTER(tls_sessions)},
	{"rdma_sessions", "Of the sessions, those over RDMA.", COUNTER(rdma_sessions)},
	{"rdma_pinned_bytes", "Memory pinned for the RDMA queues of hosts.",
	 COUNTER(rdma_pinned_bytes)},
	{"rdma_regions", "Memory regions registered for them.", COUNTER(rdma_regions)},
	{"rdma_rejected_total", "Rejected RDMA connection requests.", COUNTER(rdma_rejected)},
	{"logins_total", "Successful logins.", COUNTER(logins)},
	{"login_failures_total", "Refused logins.", COUNTER(login_failures)},
	{"protocol_errors_total", "Malformed PDUs.", COUNTER(protocol_errors)},
	{"digest_errors_total", "Wrong header or data digests.", COUNTER(digest_errors)},
	{"dropped_total", "Unauthenticated connections closed by a limit.", COUNTER(dropped)},
	{"commands_total", "Commands received.", COUNTER(commands)},
	{"received_bytes_total", "Bytes from initiators.", COUNTER(received_bytes)},
	{"sent_bytes_total", "Bytes to initiators.", COUNTER(sent_bytes)},
	{"copies_total", "Offloaded copies that succeeded.", COUNTER(copies)},
	{"copied_bytes_total", "Bytes that they covered, including holes.", COUNTER(copied_bytes)},
	{"copies_declined_total", "Copies between volumes with different owners.",
	 COUNTER(copies_declined)},
	{"space_warnings_total", "Unit attentions for a thin-provisioning threshold.",
	 COUNTER(space_warnings)},
};
#undef COUNTER

static void write_target_counter(struct writer *w, const Pb__TargetNode *node,
				 const struct field *f)
{
	for (size_t i = 0; i < node->n_counters; i++) {
		bool iscsi = node->counters[i]->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI;

		begin(w, "", NULL);
		label(w, "node", node->name);
		label(w, "protocol", iscsi ? "iscsi" : "nvme-tcp");
		end(w, value_of(node->counters[i], f));
	}
}

static void write_host_groups(struct writer *w, const Pb__Targets *t)
{
	if (!t->n_groups)
		return;
	feature_family(w, "target", "host_group_sessions", "Sessions on the host group's owner.");
	for (size_t i = 0; i < t->n_groups; i++)
		sample(w, NULL, "host_group", t->groups[i]->name, t->groups[i]->target->sessions);
	feature_family(w, "target", "host_group_volumes", "Volumes published to the host group.");
	for (size_t i = 0; i < t->n_groups; i++) {
		uint64_t count = 0;

		for (size_t n = 0; n < t->n_publications; n++)
			count += t->publications[n]->host_group == t->groups[i]->id;
		sample(w, NULL, "host_group", t->groups[i]->name, count);
	}
}

static void write_targets(struct writer *w, const Pb__Targets *t)
{
	if (!t || !t->n_nodes)
		return;
	feature_family(w, "target", "node_up", "1 if the target node sends heartbeats.");
	for (size_t i = 0; i < t->n_nodes; i++)
		sample(w, NULL, "node", t->nodes[i]->name, t->nodes[i]->up);
	feature_family(w, "target", "volume_served", "1 if a node serves the published volume.");
	for (size_t i = 0; i < t->n_publications; i++)
		sample(w, NULL, "volume", t->publications[i]->volume_name,
		       t->publications[i]->served);
	feature_family(w, "target", "volume_suspended", "1 if the publication is suspended.");
	for (size_t i = 0; i < t->n_publications; i++)
		sample(w, NULL, "volume", t->publications[i]->volume_name,
		       t->publications[i]->suspended);
	write_host_groups(w, t);
	feature_family(w, "target", "floating_portal_up", "1 if a node holds the floating portal.");
	for (size_t i = 0; i < t->n_floating; i++)
		sample(w, NULL, "address", t->floating[i]->address, t->floating[i]->held);
	feature_family(w, "target", "stranded_hosts",
		       "Pairs of a host and a target whose owner it does not reach.");
	sample(w, NULL, NULL, NULL, t->n_stranded);
	for (size_t f = 0; f < COUNT(target_fields); f++) {
		feature_family(w, "target", target_fields[f].name, target_fields[f].help);
		for (size_t i = 0; i < t->n_nodes; i++)
			write_target_counter(w, t->nodes[i], &target_fields[f]);
	}
}

static void write_last_drills(struct writer *w, const struct gw_view *view)
{
	feature_family(w, "fault_set", "last_drill_timestamp_seconds",
		       "End of the last drill of the fault set, with its verdict.");
	GW_EACH(view, GW_KIND(FAULT_SET), o) {
		const Pb__FaultSet *set = o->pb;

		if (!set->last_drill)
			continue;
		begin(w, "", NULL);
		label(w, "fault_set", set->name);
		label(w, "domain", gw_view_name(view, GW_KIND(DOMAIN), set->domain));
		label(w, "verdict", set->last_drill_verdict);
		end(w, set->last_drill_unix_s);
	}
}

static void write_drills(struct writer *w, const Pb__Drills *all)
{
	const Pb__Drill *d = ash_drill_running(all);

	if (!all)
		return;
	feature_family(w, "drill", "running", "1 while a drill runs.");
	sample(w, NULL, NULL, NULL, d != NULL);
	feature_family(w, "drill", "info", "The number of the running drill.");
	if (d) {
		begin(w, "", NULL);
		label(w, "kind", ash_drill_kind_name(d->spec->kind));
		label(w, "target", d->spec->name);
		label(w, "state", ash_drill_state_name(d->state));
		label(w, "started_by", d->started_by);
		end(w, d->id);
	}
	feature_family(w, "drill", "verdicts_total", "Drills that have ended, or were skipped.");
	sample(w, NULL, "verdict", "passed", all->passed);
	sample(w, NULL, "verdict", "failed", all->failed);
	sample(w, NULL, "verdict", "aborted", all->aborted);
	sample(w, NULL, "verdict", "skipped", all->skipped);
	write_last_drills(w, w->r->view);
}

static void write_connections(struct writer *w, const Pb__EncryptionStatus *s)
{
	static const struct field fields[] = {
		{"plaintext_refused_total", "Connections refused because encryption is required.",
		 offsetof(Pb__EncryptionCounters, refused_total)},
		{"tls_handshake_failures_total", "Failed TLS handshakes of data connections.",
		 offsetof(Pb__EncryptionCounters, handshake_failures_total)},
		{"tls_damaged_records_total", "Damaged TLS records; each causes a reconnect.",
		 offsetof(Pb__EncryptionCounters, damaged_records_total)},
	};

	family(w, GW_KIND(SDS), "connections", "Incoming data connections by encryption.");
	for (size_t i = 0; i < s->n_sdss; i++) {
		const struct gw_object *o = gw_view_find(w->r->view, w->kind, s->sdss[i]->id);
		const Pb__EncryptionCounters *c = s->sdss[i]->counters;

		if (!o || !c)
			continue;
		sample(w, o, "encryption", "tls", c->encrypted_connections);
		sample(w, o, "encryption", "none", c->plaintext_connections);
		sample(w, o, "encryption", "trusted_rdma", c->trusted_connections);
	}
	for (const struct field *f = fields; f < fields + COUNT(fields); f++) {
		family(w, GW_KIND(SDS), f->name, f->help);
		for (size_t i = 0; i < s->n_sdss; i++)
			if (s->sdss[i]->counters)
				sample(w, NULL, "sds", s->sdss[i]->name,
				       value_of(s->sdss[i]->counters, f));
	}
}

static void write_sender(struct writer *w, const Pb__EncryptionSender *sender, const char *state,
			 bool applies)
{
	if (!applies)
		return;
	begin(w, "", NULL);
	label(w, sender->is_sds ? "sds" : "sdc", sender->name);
	label(w, "state", state);
	end(w, 1);
}

static void write_encryption(struct writer *w, const Pb__System *system)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Ping empty = PB__PING__INIT;
	const Pb__EncryptionStatus *s;
	struct ash_error err;
	Pb__Reply *reply;

	feature_family(w, "encryption", "policy", "In transit: 0 off, 1 preferred, 2 required.");
	sample(w, NULL, NULL, NULL, system->encryption);
	feature_family(w, "encryption", "trust_rdma", "1 if the policy does not apply to RDMA.");
	sample(w, NULL, NULL, NULL, system->trust_rdma);
	if (!(system->features & ASH_GATE_ENCRYPTION))
		return;
	req.r_case = PB__REQUEST__R_SECURITY_STATUS;
	req.security_status = &empty;
	reply = gw_link_call(w->r->gw->cache.link, &req, &err);
	s = reply && reply->r_case == PB__REPLY__R_SECURITY ? reply->security->encryption : NULL;
	if (s) {
		write_connections(w, s);
		feature_family(w, "encryption", "sender_state",
			       "1 for each state of a sender that may not be encrypting.");
		for (size_t i = 0; i < s->n_senders; i++) {
			write_sender(w, s->senders[i], "unable", s->senders[i]->obstacle);
			write_sender(w, s->senders[i], "excepted", s->senders[i]->excepted);
			write_sender(w, s->senders[i], "plaintext", s->senders[i]->plaintext);
			write_sender(w, s->senders[i], "refused", s->senders[i]->refused);
		}
	}
	ash_pb_free(reply);
}

bool gw_serve_metrics(struct gw_request *r)
{
	struct writer w = {.r = r, .out = r->out};
	struct ash_error err;
	Pb__Reply *totals, *targets;

	if (!gw_load_cluster(r))
		return false;
	totals = gw_link_query(r->gw->cache.link, "io-totals", 0, &err);
	if (!totals && err.code != ASH_E_INVALID)
		return gw_fail_mdm(r, &err);
	r->content_type = "text/plain; version=0.0.4; charset=utf-8";
	write_health(&w, r->sample->status);
	write_clock(&w, r->sample->status->clock);
	write_certificate(&w);
	write_objects(&w, r->view);
	write_demotions(&w, GW_KIND(SDS));
	write_demotions(&w, GW_KIND(SDC));
	write_pools(&w, r->view);
	write_sealing(&w, r->view);
	write_migrations(&w, r->sample->status);
	write_devices(&w, r->view);
	write_replication(&w, r->sample->status->replication);
	write_caches(&w, r->view);
	write_drills(&w, r->sample->status->drills);
	write_encryption(&w, gw_view_system(r->view)->pb);
	if (totals)
		write_io(&w, totals->query);
	ash_pb_free(totals);
	targets = gw_link_query(r->gw->cache.link, "targets", 0, &err);
	if (targets) /* an MDM before 0.3.0 refuses the query */
		write_targets(&w, targets->query->targets);
	ash_pb_free(targets);
	return true;
}
