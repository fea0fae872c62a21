// SPDX-License-Identifier: MIT
#include "mdm/core/control/caches/media_health.h"

#include <stdio.h>
#include <string.h>

#include "common/map/media.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/reasons.h"

#define NAMES_SHOWN 4
#define TEXT_BYTES 900

/* The devices of one cache that are in the same condition. */
struct affected {
	const Pb__Device *first;
	unsigned count;
	char names[NAMES_SHOWN * 68 + 16];
};

static void add_affected(struct affected *a, const Pb__Device *dev)
{
	size_t used = strlen(a->names);

	if (!a->count)
		a->first = dev;
	if (a->count < NAMES_SHOWN)
		snprintf(a->names + used, sizeof(a->names) - used, "%s\"%s\"", used ? ", " : "",
			 dev->name);
	else if (a->count == NAMES_SHOWN)
		snprintf(a->names + used, sizeof(a->names) - used, " and others");
	a->count++;
}

/* NULL unless the device is open and has reported. */
static const Pb__DeviceStats *stats_of(const struct mdm_service *svc, const Pb__Device *dev)
{
	const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);

	if (!d || !d->reported || dev->state != PB__DEVICE_STATE__DEVICE_UP ||
	    d->stats.incarnation != dev->incarnation)
		return NULL;
	return &d->stats;
}

/* ---------------------------------------------------------------- warnings */

static void describe_deleted_disk(const struct mdm_state *st, const Pb__Device *dev,
				  char text[TEXT_BYTES])
{
	snprintf(text, TEXT_BYTES,
		 "the file %s of device \"%s\" was deleted, and its data is lost when SDS \"%s\" "
		 "stops; before that, run `ashlar device remove %s`",
		 dev->path, dev->name, mdm_name(st, PB__KIND__KIND_SDS, dev->sds), dev->name);
}

static void describe_deleted_ssd(const Pb__Sds *sds, const Pb__Cache *cache, char text[TEXT_BYTES])
{
	snprintf(text, TEXT_BYTES,
		 "the file of cache %s was deleted, and the cache is lost when SDS \"%s\" stops; "
		 "before that, run `ashlar cache remove --sds %s --id %llu --wait`",
		 cache->path, sds->name, sds->name, (unsigned long long)cache->id);
}

static void describe_errors(const Pb__Sds *sds, const Pb__Cache *cache, uint64_t errors,
			    char text[TEXT_BYTES])
{
	snprintf(text, TEXT_BYTES,
		 "the SSD of cache %s of SDS \"%s\" has %llu bad block%s; to replace it, first run "
		 "`ashlar cache remove --sds %s --id %llu --wait`",
		 cache->path, sds->name, (unsigned long long)errors, errors == 1 ? "" : "s",
		 sds->name, (unsigned long long)cache->id);
}

static void raise_warning(struct mdm_service *svc, const Pb__Device *dev, const char *code,
			  char *message)
{
	char object[80];

	snprintf(object, sizeof(object), "device:%s", dev->name);
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, code, object, message);
}

static bool deletion_is_told(struct mdm_service *svc, const Pb__Cache *cache)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_cache_serves(cache, dev) && svc_dev(svc, dev->id)->ssd_deleted)
			return true;
	return false;
}

void media_health_announce(struct mdm_service *svc, const Pb__Device *dev)
{
	const Pb__Cache *cache = mdm_cache_of(svc->st, dev);
	struct svc_dev *d = svc_dev(svc, dev->id);
	bool ssd_deleted = cache && d->stats.ssd_cache && d->stats.ssd_cache->deleted;
	uint64_t errors = cache && d->stats.ssd_cache ? d->stats.ssd_cache->errors : 0;
	char text[TEXT_BYTES];

	if (d->stats.deleted && !d->disk_deleted) {
		describe_deleted_disk(svc->st, dev, text);
		raise_warning(svc, dev, "DEVICE_FILE_DELETED", text);
	}
	if (ssd_deleted && !d->ssd_deleted && !deletion_is_told(svc, cache)) {
		describe_deleted_ssd(mdm_sds(svc->st, dev->sds), cache, text);
		raise_warning(svc, dev, "CACHE_FILE_DELETED", text);
	}
	if (errors && !d->ssd_errors) {
		describe_errors(mdm_sds(svc->st, dev->sds), cache, errors, text);
		raise_warning(svc, dev, "CACHE_ERRORS", text);
	}
	d->ssd_errors = errors;
	d->disk_deleted = d->stats.deleted;
	d->ssd_deleted = ssd_deleted;
}

/* ---------------------------------------------------------------- caches */

/* The SDS's text, without the parts that the reason has already. */
static const char *cause_of(const Pb__DeviceCache *share)
{
	static const char device_prefix[] = "its write-back cache";
	const char *text = share->error, *colon = strstr(text, ": ");
	size_t length = strlen(share->path);

	if (colon && !strncmp(text, device_prefix, sizeof(device_prefix) - 1))
		text = colon + 2;
	if (!strncmp(text, share->path, length) && !strncmp(text + length, ": ", 2))
		text += length + 2;
	return text;
}

static void report_lost(const struct mdm_state *st, const Pb__Sds *sds, const Pb__Cache *cache,
			const struct affected *lost, Pb__QueryReply *q)
{
	unsigned long long id = cache->id;
	char if_lost[200];
	bool needed = false;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		needed |= mdm_cache_serves(cache, dev) && ash_device_lacks_cache(dev) &&
			  mdm_device_needed(st, dev);
	if (needed)
		snprintf(if_lost, sizeof(if_lost),
			 "keep it, because some PGs have no other current replica");
	else
		snprintf(if_lost, sizeof(if_lost),
			 "if it is lost, run `ashlar cache remove --sds %s --id %llu --lost`",
			 sds->name, id);
	mdm_reason_add(
		q, MDM_DEGRADED, "CACHE_FAILED", "device", lost->first->name,
		"write-back cache %s of SDS \"%s\" has failed (%s) and takes device%s %s "
		"offline; the disks are not at fault. Restore the SSD; if it has another path, "
		"give that to `ashlar cache set --sds %s --id %llu --new-path PATH`; %s",
		cache->path, sds->name, cause_of(lost->first->cache), lost->count == 1 ? "" : "s",
		lost->names, sds->name, id, if_lost);
}

static void report_damaged(const struct mdm_state *st, const Pb__Sds *sds, const Pb__Cache *cache,
			   const Pb__Device *dev, Pb__QueryReply *q)
{
	char advice[400] = "The device is being salvaged, which reads all its data";
	bool needed = mdm_device_needed(st, dev);

	if (dev->cache->abandon != dev->incarnation)
		snprintf(advice, sizeof(advice),
			 "%s `ashlar cache set --sds %s --id %llu --abandon %s%s`",
			 needed ? "Some PGs have no other current replica: start any SDS that is "
				  "down, or unmap the pool's volumes and run"
				: "To salvage and resynchronize the device, run",
			 sds->name, (unsigned long long)cache->id, dev->name,
			 needed ? " --accept-data-loss" : "");
	mdm_reason_add(q, MDM_DEGRADED, "CACHE_FAILED", "device", dev->name,
		       "write-back cache %s of SDS \"%s\" is damaged and takes device \"%s\" "
		       "offline; the disk is not at fault. %s",
		       cache->path, sds->name, dev->name, advice);
}

static void report_bypassed(const Pb__Sds *sds, const Pb__Cache *cache,
			    const struct affected *bypassed, Pb__QueryReply *q)
{
	unsigned long long id = cache->id;

	mdm_reason_add(
		q, MDM_WARNING, "CACHE_FAILED", "device", bypassed->first->name,
		"cache %s of SDS \"%s\" has failed (%s), which leaves device%s %s uncached. "
		"Restore the SSD; if it has another path, give that to `ashlar cache set --sds %s --id %llu "
		"--new-path PATH`; if it is lost, run `ashlar cache remove --sds %s --id %llu`",
		cache->path, sds->name, cause_of(bypassed->first->cache),
		bypassed->count == 1 ? "" : "s", bypassed->names, sds->name, id, sds->name, id);
}

static void report_cache(const struct mdm_service *svc, const Pb__Sds *sds, const Pb__Cache *cache,
			 Pb__QueryReply *q)
{
	struct affected lost = {0}, stalled = {0}, bypassed = {0}, deleted = {0}, worn = {0};
	uint64_t errors = 0;
	char text[TEXT_BYTES];

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__DeviceStats *stats;

		if (!mdm_cache_serves(cache, dev))
			continue;
		stats = stats_of(svc, dev);
		if (stats && stats->ssd_cache && stats->ssd_cache->errors) {
			add_affected(&worn, dev);
			errors += stats->ssd_cache->errors;
		}
		if (ash_device_lacks_cache(dev) && ash_cache_is_damaged(dev->cache))
			report_damaged(svc->st, sds, cache, dev, q);
		else if (ash_device_lacks_cache(dev))
			add_affected(&lost, dev);
		else if (dev->cache->state == PB__CACHE_STATE__CACHE_FAILED)
			add_affected(&bypassed, dev);
		else if (stats && stats->ssd_cache && stats->ssd_cache->stalled)
			add_affected(&stalled, dev);
		else if (stats && stats->ssd_cache && stats->ssd_cache->deleted)
			add_affected(&deleted, dev);
	}
	if (lost.count)
		report_lost(svc->st, sds, cache, &lost, q);
	else if (stalled.count)
		mdm_reason_add(
			q, MDM_DEGRADED, "CACHE_FAILED", "device", stalled.first->name,
			"write-back cache %s of SDS \"%s\" does not answer, which blocks "
			"device%s %s; the disks are not at fault. Check the SSD and its controller",
			cache->path, sds->name, stalled.count == 1 ? "" : "s", stalled.names);
	else if (bypassed.count)
		report_bypassed(sds, cache, &bypassed, q);
	if (worn.count) {
		describe_errors(sds, cache, errors, text);
		mdm_reason_add(q, MDM_WARNING, "CACHE_ERRORS", "device", worn.first->name, "%s",
			       text);
	}
	if (!deleted.count)
		return;
	describe_deleted_ssd(sds, cache, text);
	mdm_reason_add(q, MDM_WARNING, "CACHE_FILE_DELETED", "device", deleted.first->name, "%s",
		       text);
}

/* Without --no-wait, the CLI would take the cache back if its SSD turns out to be damaged. */
void media_health_former_cache(const struct mdm_state *st, const Pb__Device *dev, char *text,
			       size_t room)
{
	snprintf(
		text, room,
		"has failed: its write-back cache was removed by force; the disk is not at fault. "
		"If the SSD still exists, even damaged, run `ashlar cache add --sds %s --device %s "
		"--mode write-back --no-wait --path PATH` with a --device for each device that "
		"used it; %s",
		mdm_name(st, PB__KIND__KIND_SDS, dev->sds), dev->name,
		mdm_device_needed(st, dev)
			? "keep both, because some PGs have no other current replica"
			: "otherwise remove the device and add its disk again");
}

/* ---------------------------------------------------------------- paths */

static bool is_open(const struct mdm_state *st, const Pb__Cache *cache)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_cache_serves(cache, dev) && dev->state == PB__DEVICE_STATE__DEVICE_UP &&
		    dev->cache->state != PB__CACHE_STATE__CACHE_FAILED)
			return true;
	return false;
}

/* An operator who replaces @missing by its last path would pull a disk that is in use. */
static void report_path(const struct mdm_state *st, const Pb__Sds *sds, const char *missing,
			const char *path, Pb__QueryReply *q)
{
	const Pb__Device *dev = mdm_device_open_at(st, sds->id, path);
	char holder[80] = "";

	if (dev)
		snprintf(holder, sizeof(holder), "device \"%s\"", dev->name);
	for (size_t i = 0; i < sds->n_caches; i++)
		if (!strcmp(sds->caches[i]->path, path) && is_open(st, sds->caches[i]))
			snprintf(holder, sizeof(holder), "cache %llu",
				 (unsigned long long)sds->caches[i]->id);
	if (*holder)
		mdm_reason_add(q, MDM_WARNING, "DISK_PATH_REUSED", "sds", sds->name,
			       "%s of SDS \"%s\" was last seen at %s, which is now %s; do not pull "
			       "or wipe the disk at that path",
			       missing, sds->name, path, holder);
}

/* A cache has one reason for all its devices. Its object is the first device that it affects. */
static void media_health_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	const struct mdm_state *st = svc->st;
	char text[TEXT_BYTES];

	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		for (size_t i = 0; i < sds->n_caches; i++) {
			const Pb__Cache *cache = sds->caches[i];

			report_cache(svc, sds, cache, q);
			snprintf(text, sizeof(text), "cache %llu", (unsigned long long)cache->id);
			if (sds->up && !is_open(st, cache))
				report_path(st, sds, text, cache->path, q);
		}
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__DeviceStats *stats = stats_of(svc, dev);
		const Pb__Sds *sds = mdm_sds(st, dev->sds);

		if (stats && stats->deleted) {
			describe_deleted_disk(st, dev, text);
			mdm_reason_add(q, MDM_WARNING, "DEVICE_FILE_DELETED", "device", dev->name,
				       "%s", text);
		} else if (sds->up && dev->state != PB__DEVICE_STATE__DEVICE_UP) {
			snprintf(text, sizeof(text), "device \"%s\"", dev->name);
			report_path(st, sds, text, dev->path, q);
		}
	}
}

const struct controller media_controller = {
	.report = media_health_report,
};
