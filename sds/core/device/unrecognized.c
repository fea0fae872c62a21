// SPDX-License-Identifier: MIT
#include "sds/core/device/unrecognized.h"

#include <stdio.h>
#include <string.h>

#include "common/base/gate.h"
#include "common/map/media.h"
#include "sds/core/device/device.h"

bool dev_is_closed(const struct ash_map_device *d)
{
	return d->incarnation && (d->state == PB__DEVICE_STATE__DEVICE_DOWN ||
				  d->state == PB__DEVICE_STATE__DEVICE_FAILED);
}

static bool is_missing(const struct sds *s, const struct ash_map_device *d)
{
	return d->sds == s->self && dev_is_closed(d) && !d->out &&
	       (!d->damaged || d->rollback_accepted);
}

bool dev_misses_disk(const struct sds *s)
{
	const struct ash_map_device *d = NULL;

	while (s->self && (d = ash_map_next_device(s->map, d ? d->id : 0)))
		if (is_missing(s, d))
			return true;
	return false;
}

static bool shows_last_open(const struct sds_owners *owners, const struct ash_map_device *d)
{
	const struct sds_disk_owner *owner = sds_owners_find(owners, d->uuid);

	return owner && owner->incarnation >= d->incarnation;
}

static bool has_journal_in_cache(const struct ash_map_device *d, const struct sds_traces *traces)
{
	return d->cache.order && sds_owners_find(&traces->owners, d->uuid);
}

/* Nothing can tell such a disk from the device's own, so the path has to decide. */
static bool is_anonymous_at_home(const struct ash_map_device *d, const char *path,
				 const struct sds_traces *traces)
{
	return !strcmp(d->path, path) && sds_owners_find(&traces->anonymous, d->uuid);
}

/*
 * An SSD whose label was wiped keeps copies of the device's journal and table, also under another
 * name and after its cache was removed. Only by chance is a table block at the recorded offset.
 */
static bool may_be_cache_of(const struct ash_map_device *d, const char *path,
			    const struct sds_traces *traces)
{
	if (traces->fills_disk)
		return false;
	if (!strcmp(d->path, path))
		return d->cache.order && (!strcmp(d->cache.path, path) ||
					  sds_owners_find(&traces->journal_only, d->uuid));
	return d->cache.order || !sds_owners_find(&traces->tables, d->uuid);
}

/*
 * The device's own disk may be elsewhere, and slow to appear. So unless the hardware is the same,
 * an image from before its last open does not count, nor does a larger disk with a signature, which
 * may hold the array, partition or volume that the device is on. Both count at the device's path,
 * the former only if a cache may hold the newest journal blocks.
 * Return: NULL, or why the disk does not count.
 */
static const char *why_not_disk_of(const struct ash_map_device *d, const char *path,
				   const struct sds_traces *traces)
{
	bool at_home = !strcmp(d->path, path);

	if (shows_last_open(&traces->media, d) || is_anonymous_at_home(d, path, traces))
		return NULL;
	if ((traces->first_label_valid || traces->signature[0]) && !at_home && !traces->fills_disk)
		return "disk_may_hold_device";
	if (may_be_cache_of(d, path, traces))
		return "disk_may_be_cache";
	if (shows_last_open(&traces->owners, d) || shows_last_open(&traces->tables, d) ||
	    (at_home && has_journal_in_cache(d, traces)))
		return NULL;
	return "disk_of_older_open";
}

/* A salvage of anything less would overwrite the stale replicas with nothing. */
static bool has_data_of(const struct ash_map_device *d, const struct sds_traces *traces)
{
	return shows_last_open(&traces->owners, d) || sds_owners_find(&traces->tables, d->uuid) ||
	       has_journal_in_cache(d, traces);
}

/*
 * A disk that was formatted again keeps traces of its former devices, which have lower IDs. The
 * hardware counts last, and only if it is unique: some enclosures give all disks one serial number.
 */
static const struct ash_map_device *last_owner(const struct sds *s, const struct sds_traces *traces)
{
	const struct ash_map_device *d = NULL, *last = NULL, *by_medium = NULL;
	unsigned media = 0;

	while ((d = ash_map_next_device(s->map, d ? d->id : 0))) {
		if (sds_owners_find(&traces->owners, d->uuid) ||
		    sds_owners_find(&traces->tables, d->uuid))
			last = d;
		if (shows_last_open(&traces->media, d)) {
			by_medium = d;
			media++;
		}
	}
	return last || media != 1 ? last : by_medium;
}

static const struct ash_map_device *owner_by_path(const struct sds *s, const char *path,
						  const struct sds_traces *traces)
{
	const struct ash_map_device *d = NULL;

	while ((d = ash_map_next_device(s->map, d ? d->id : 0)))
		if (is_missing(s, d) && is_anonymous_at_home(d, path, traces))
			break;
	return d;
}

const struct ash_map_device *dev_missing_owner(const struct sds *s, const struct sds_traces *traces)
{
	const struct ash_map_device *d = s->self ? last_owner(s, traces) : NULL;

	return d && dev_is_closed(d) && has_data_of(d, traces) ? d : NULL;
}

/* A disk that is being probed may turn out to be the device's. */
static bool may_be_here(const struct sds *s, uint64_t device)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->id == device || (dev->state == DEV_PROBING && !dev->adding))
			return true;
	}
	return false;
}

static void report(struct sds *s, const struct ash_map_device *d, const char *path,
		   const struct sds_traces *traces)
{
	struct sds_dev *dev = dev_new(s, path);

	dev->id = d->id;
	dev->label.incarnation = d->incarnation;
	dev->state = DEV_FAILED;
	dev->error = traces->signature[0] ? -EEXIST : -ENODATA;
	if (!has_data_of(d, traces) && !shows_last_open(&traces->media, d) &&
	    is_anonymous_at_home(d, path, traces))
		dev_explain(
			dev, ASH_CAUSE_DISK_IN_DOUBT,
			"the disk at %.150s has no label and no data of this device%s%.40s. It has "
			"no serial number, so it may have been erased or be another disk. If the device's disk exists, attach it"
			"; otherwise remove the device",
			path, traces->signature[0] ? ", and holds " : "", traces->signature);
	else if (!has_data_of(d, traces))
		dev_explain(
			dev, ASH_CAUSE_OTHER,
			"its disk %.200s was erased%s%.40s: its labels, journal and extent table are "
			"lost, so it cannot be salvaged; remove the device",
			path, traces->signature[0] ? " and holds " : "", traces->signature);
	else if (traces->signature[0])
		dev_explain(
			dev, ASH_CAUSE_DISK_IN_DOUBT,
			"its disk holds %.40s. If it was reused, remove the device. If not, verify the path and run `wipefs"
			" %.3s %.255s`",
			traces->signature, traces->nested_table ? "-af" : "-a", path);
	else
		dev_explain(
			dev, ASH_CAUSE_METADATA_DAMAGED,
			ASH_METADATA_DAMAGED
			": both labels of %.200s are lost; remove the device and add it again. If "
			"it has the last current replica of any data, `ashlar status` tells how to "
			"recover it",
			path);
	if (!dev_failure_recorded(dev))
		dev_say(dev, ASH_LOG_ERROR, "device_refused");
}

/* The label is that of the last open that the MDM knows, with every feature that it may have had.
 */
static void order_relabel(const struct sds *s, const struct ash_map_device *d,
			  const struct sds_traces *traces, struct sds_relabel *ret_order)
{
	bool seals = ash_map_features(s->map) & ASH_GATE_SEALING;
	const struct sds_disk_owner *journal = sds_owners_find(&traces->owners, d->uuid);
	struct sds_label *label = &ret_order->label;

	*label = (struct sds_label){.device = d->id,
				    .pool = d->pool,
				    .incarnation = d->incarnation,
				    .dr_epoch = ash_map_dr_epoch(s->map),
				    .map_version = ash_map_version(s->map),
				    .map_mark = ash_map_mark(s->map),
				    .longest_lease_ms = ash_map_lease_ms(s->map),
				    .incompat = SDS_INCOMPAT_SALVAGE | SDS_INCOMPAT_LAYERS |
						SDS_INCOMPAT_MARKS | dev_gated_incompat(s) |
						(seals ? SDS_INCOMPAT_SEALED : 0),
				    .extents = d->capacity / ASH_CHUNK_BYTES};
	memcpy(label->system, ash_map_system_uuid(s->map), 16);
	memcpy(label->device_uuid, d->uuid, 16);
	memcpy(label->nonce, d->nonce, 16);
	ret_order->journal_seq = journal ? journal->seq : 0;
	ret_order->cache = d->cache;
}

bool dev_disk_unrecognized(struct sds *s, const char *path, const struct sds_traces *traces,
			   struct sds_relabel *ret_order)
{
	const struct ash_map_device *d;
	const char *verdict;

	if (!s->self || s->stopping || dev_owners_pending(s))
		return false;
	d = last_owner(s, traces);
	if (!d)
		d = owner_by_path(s, path, traces);
	if (!d || !is_missing(s, d))
		return false;
	verdict = why_not_disk_of(d, path, traces);
	if (verdict) {
		sds_trace(s, ASH_LOG_NOTICE, "event=%s path=%s device=%llu", verdict, path,
			  (unsigned long long)d->id);
		return false;
	}
	if (dev_owner(s, d->id) != s->cfg.reactor) {
		s->shell.pass_disk(s->shell.shell, dev_owner(s, d->id), path);
		return false;
	}
	if (may_be_here(s, d->id))
		return false;
	if (d->rollback_accepted && !traces->signature[0] && has_data_of(d, traces)) {
		order_relabel(s, d, traces, ret_order);
		return true;
	}
	report(s, d, path, traces);
	return false;
}
