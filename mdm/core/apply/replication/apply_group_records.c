// SPDX-License-Identifier: MIT
/*
 * Only the MDMs hold the replication groups, but a restore takes the volumes from the SDSs. So each
 * volume of a group carries a record: the group, reduced to the part that concerns that volume.
 */
#include "common/base/clean.h"
#include "mdm/core/apply/replication/group_recovery.h"

/* ---------------------------------------------------------------- writing */

struct writer {
	struct mdm_state *st;
	struct ash_htab written; /* volume ids */
};

static void write_record(struct writer *w, uint64_t volume, const Pb__ReplicationGroup *record)
{
	Pb__Volume *vol = mdm_volume(w->st, volume);
	ProtobufCBinaryData packed = {.len = pb__replication_group__get_packed_size(record)};
	ash_auto_free uint8_t *data = ash_xrealloc(NULL, packed.len);

	if (!vol || ash_htab_get(&w->written, volume))
		return;
	mdm_count(&w->written, volume);
	packed.data = data;
	pb__replication_group__pack(record, data);
	if (mdm_bytes_equal(&vol->replication_record, &packed))
		return;
	mdm_set_bytes(&vol->replication_record, data, packed.len);
	mdm_touch(w->st, PB__KIND__KIND_VOLUME, vol);
}

/* The numbers, flags and strings of @g, borrowed. */
static Pb__ReplicationGroup header_of(const Pb__ReplicationGroup *g)
{
	const ProtobufCMessageDescriptor *type = g->base.descriptor;
	Pb__ReplicationGroup header = *g;

	for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields;
	     f++)
		if (f->label == PROTOBUF_C_LABEL_REPEATED)
			memset((char *)&header + f->quantifier_offset, 0, sizeof(size_t));
		else if (f->type == PROTOBUF_C_TYPE_MESSAGE)
			memset((char *)&header + f->offset, 0, sizeof(void *));
	return header;
}

/* A running pass is recorded without its position, which changes with every slice. */
static void add_passes(Pb__ReplicationGroup *record, const Pb__ReplicationGroup *g,
		       Pb__Verification *running, Pb__Verification *last)
{
	if (g->verification) {
		pb__verification__init(record->verification = running);
		running->number = g->verification->number;
		running->started_unix_ms = g->verification->started_unix_ms;
		running->requested = g->verification->requested;
	}
	if (g->verified) {
		*last = *g->verified;
		last->n_differences = 0;
		record->verified = last;
	}
}

static void write_members(struct writer *w, const Pb__ReplicationGroup *g)
{
	Pb__RecoveryPoint *common = ash_group_point(g, g->common);
	Pb__ReplicationGroup record = header_of(g);
	Pb__ReplicationMember member, *list = &member;
	Pb__Verification running, last;

	add_passes(&record, g, &running, &last);
	record.points = &common;
	record.n_points = common && !common->n_volumes; /* no snapshot records a discarded point */
	record.members = &list;
	record.n_members = 1;
	for (size_t i = 0; i < g->n_members; i++) {
		member = *g->members[i];
		member.n_labels = 0;
		write_record(w, member.volume, &record);
	}
	record.n_members = 0;
	record.n_unprotected = 1;
	for (size_t i = 0; i < g->n_unprotected; i++) {
		record.unprotected = &g->unprotected[i];
		write_record(w, g->unprotected[i], &record);
	}
}

static void write_snapshots(struct writer *w, const Pb__ReplicationGroup *g)
{
	Pb__ReplicationGroup record = PB__REPLICATION_GROUP__INIT;
	Pb__RecoveryPoint point, *list = &point;

	record.uid = g->uid;
	record.points = &list;
	record.n_points = 1;
	for (size_t i = 0; i < g->n_points; i++) {
		point = *g->points[i];
		point.n_volumes = 1;
		for (size_t k = 0; k < g->points[i]->n_volumes; k++) {
			point.volumes = &g->points[i]->volumes[k];
			write_record(w, point.volumes[0]->snapshot, &record);
		}
	}
}

static void write_test_clones(struct writer *w, const Pb__ReplicationGroup *g)
{
	Pb__ReplicationGroup record = PB__REPLICATION_GROUP__INIT;

	record.uid = g->uid;
	record.n_test_volumes = 1;
	for (size_t i = 0; i < g->n_test_volumes; i++) {
		record.test_volumes = &g->test_volumes[i];
		write_record(w, g->test_volumes[i], &record);
	}
}

void mdm_group_records_write(struct mdm_state *st)
{
	const Pb__Replication *r = mdm_replication(st);
	struct writer w = {.st = st};

	for (size_t i = 0; i < r->n_groups; i++) {
		write_members(&w, r->groups[i]);
		write_snapshots(&w, r->groups[i]);
	}
	/* Last, because a test clone may be a member of another group. */
	for (size_t i = 0; i < r->n_groups; i++)
		write_test_clones(&w, r->groups[i]);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (!vol->replication_record.len || ash_htab_get(&w.written, vol->id))
			continue;
		mdm_set_bytes(&vol->replication_record, NULL, 0);
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	}
	ash_htab_done(&w.written);
}

/* ---------------------------------------------------------------- reading */

static Pb__ReplicationGroup *record_of(const Pb__Volume *vol)
{
	const ProtobufCBinaryData *packed = &vol->replication_record;

	return packed->len ? mdm_pb_unpack(&pb__replication_group__descriptor, packed->data,
					   packed->len)
			   : NULL;
}

/* The maps of protection domains may differ in age, so the newest header counts. */
static void read_headers(const struct mdm_state *st, Pb__Replication *r)
{
	struct ash_htab newest = {0}; /* uid: the volume that its header is from */

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		Pb__ReplicationGroup *record = record_of(vol), header;
		const Pb__Volume *other = record ? ash_htab_get(&newest, record->uid) : NULL;

		if (record && record->id && (!other || other->version < vol->version)) {
			if (other)
				MDM_LIST_DROP(r, groups, ASH_PB_FIND(r, groups, uid, record->uid));
			header = header_of(record);
			header.verification = record->verification;
			header.verified = record->verified;
			MDM_LIST_ADD(r, groups, &header);
			if (ash_htab_put(&newest, record->uid, vol))
				abort();
		}
		if (record)
			ash_pb_free(record);
	}
	ash_htab_done(&newest);
}

static void add_part(Pb__ReplicationGroup *g, const Pb__ReplicationGroup *record, uint64_t volume)
{
	Pb__RecoveryPoint *part = ash_group_newest(record);
	Pb__RecoveryPoint *point = part ? ash_group_point(g, part->id) : NULL;

	if (record->n_members)
		MDM_LIST_ADD(g, members, record->members[0]);
	if (record->n_unprotected)
		mdm_ids_append(&g->unprotected, &g->n_unprotected, volume);
	if (record->n_test_volumes)
		mdm_ids_append(&g->test_volumes, &g->n_test_volumes, volume);
	if (part && !point)
		MDM_LIST_ADD(g, points, part);
	else if (part && part->n_volumes)
		MDM_LIST_ADD(point, volumes, part->volumes[0]);
}

Pb__Replication *mdm_group_records_read(const struct mdm_state *st)
{
	Pb__Replication *r = ash_pb_clone(&(Pb__Replication)PB__REPLICATION__INIT);

	read_headers(st, r);
	/* Volumes are in the order of their creation, so the points come out oldest first. */
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		Pb__ReplicationGroup *record = record_of(vol);
		Pb__ReplicationGroup *g = record ? ASH_PB_FIND(r, groups, uid, record->uid) : NULL;

		if (g)
			add_part(g, record, vol->id);
		if (record)
			ash_pb_free(record);
	}
	return r;
}
