// SPDX-License-Identifier: MIT
/* What the MDM is told of devices. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/err.h"
#include "common/base/uuid.h"
#include "common/map/media.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/device/dev_cache.h"
#include "sds/core/device/device.h"
#include "sds/core/store/evidence.h"

bool dev_failure_recorded(const struct sds_dev *dev)
{
	const struct ash_map_device *d = ash_map_device(dev->s->map, dev->id);

	/* Down is not enough: that may be for our sake, and with us it would be up again. */
	return !d || d->incarnation != dev->label.incarnation ||
	       (d->state == PB__DEVICE_STATE__DEVICE_FAILED && !dev_cache_disk_renamed(dev) &&
		!dev_cache_damage_is_news(dev) &&
		(d->damaged ||
		 !ash_damage_replaces_failure(ash_map_features(dev->s->map), dev->cause)));
}

static bool is_here(const struct sds *s, uint64_t device)
{
	ash_list_each(l, &s->devs) {
		if (ash_container_of(l, struct sds_dev, link)->id == device)
			return true;
	}
	return false;
}

bool dev_map_is_for_this_process(const struct sds *s)
{
	const struct ash_map_sds *self = ash_map_sds(s->map, s->self);

	return self && !memcmp(self->session, s->cfg.session, 16);
}

/*
 * Word of an opening may take effect when its disk has failed and was let go already: before that
 * the map had nothing to correct. Copies would be built for ever on what nobody has open.
 */
void dev_find_missing(struct sds *s)
{
	const struct ash_map_device *d = NULL;

	/* Openings of the process before this one end when we register. */
	if (!dev_map_is_for_this_process(s) || s->stopping)
		return;
	while ((d = ash_map_next_device(s->map, d ? d->id : 0))) {
		struct sds_dev *dev;

		if (d->sds != s->self || d->state != PB__DEVICE_STATE__DEVICE_UP ||
		    d->reactor != s->cfg.reactor || is_here(s, d->id))
			continue;
		dev = dev_new(s, d->path);
		dev->id = d->id;
		dev->label.incarnation = d->incarnation;
		dev->state = DEV_FAILED;
		dev_explain(dev, ASH_CAUSE_OTHER, "it failed before the MDM knew it as open");
		dev_say(dev, ASH_LOG_WARN, "device_missing");
	}
}

/* The newest map that the device has seen, or been changed under: the label may lag behind by what
 * it takes to write it. */
static void fill_newest(const struct sds_dev *dev, Pb__FoundDevice *f)
{
	const struct sds_label *l =
		dev->state == DEV_OPEN ? sds_store_label(dev->store) : &dev->label;
	bool lags = dev->newest_stamp > l->map_version;

	f->map_version = lags ? dev->newest_stamp : l->map_version;
	f->map_mark = lags ? 0 : l->map_mark;
	f->label_seq = l->durable_seq;
	f->keeps_pedigree = l->pedigree.kept;
	f->pedigree_seq = l->pedigree.seq;
	f->pedigree_nonce = (ProtobufCBinaryData){16, (uint8_t *)l->pedigree.nonce};
}

void dev_fill_found(const struct sds_dev *dev, Pb__FoundDevice *f)
{
	struct sds_store_stats stats;

	f->device = dev->id;
	f->uuid.data = (uint8_t *)dev->label.device_uuid;
	f->system.data = (uint8_t *)dev->label.system;
	f->nonce.data = (uint8_t *)dev->label.nonce;
	f->boot_id.data = (uint8_t *)dev->label.boot_id;
	f->uuid.len = f->system.len = f->nonce.len = f->boot_id.len = 16;
	f->incarnation = dev->label.incarnation;
	f->reactor = dev->s->cfg.reactor;
	f->write_back = dev->write_back;
	f->prev_incarnation = dev->prev_incarnation;
	f->prev_nonce = (ProtobufCBinaryData){16, (uint8_t *)dev->prev_nonce};
	f->path = (char *)dev->path;
	f->open = dev->state == DEV_OPEN;
	if (f->open && dev->disk) {
		f->model = dev->disk->model;
		f->serial = dev->disk->serial;
	}
	fill_newest(dev, f);
	f->checksummed_version = dev->label.checksummed_at_open;
	f->capacity = dev->label.extents * ASH_CHUNK_BYTES;
	f->size = dev->label.disk_bytes;
	if (dev->store && f->open) {
		sds_store_stats(dev->store, &stats);
		f->capacity = stats.extents * ASH_CHUNK_BYTES;
		f->crashed = !sds_store_was_clean(dev->store);
	}
}

bool dev_admitted(const struct sds_dev *dev)
{
	const struct ash_map_device *d = ash_map_device(dev->s->map, dev->id);

	return d && d->incarnation == dev->label.incarnation &&
	       ash_uuid_equal(d->nonce, dev->label.nonce) &&
	       (d->state == PB__DEVICE_STATE__DEVICE_UP ||
		d->state == PB__DEVICE_STATE__DEVICE_REMOVING);
}

/* Answers name the device: it may be gone by then. */
struct report {
	struct sds *s;
	uint64_t device, incarnation;
};

static struct sds_dev *reported(const struct report *r)
{
	ash_list_each(l, &r->s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->id == r->device && dev->label.incarnation == r->incarnation)
			return dev;
	}
	return NULL;
}

static void report_done(void *arg, int result, const Pb__Reply *reply)
{
	struct report r = *(struct report *)arg;
	struct sds_dev *dev = reported(&r);
	int code = result == 0 && reply->error ? reply->error->code : 0;
	char reason[sizeof(dev->why)];
	enum ash_cause cause;

	free(arg);
	if (!dev)
		return;
	dev->reporting = false;
	dev->report_ns = sds_now(r.s) + (result || code ? 500 : 100) * MS;
	if (!code)
		return;
	memcpy(reason, dev->why, sizeof(reason));
	cause = dev->cause;
	dev_explain(dev, ASH_CAUSE_OTHER, "%.150s", reply->error->message);
	dev->error = code;
	dev_say(dev, ASH_LOG_WARN, "device_report_refused");
	if (dev->state == DEV_FAILED) { /* the report is repeated */
		memcpy(dev->why, reason, sizeof(reason));
		dev->cause = cause;
	}
	if (dev->state == DEV_OPEN && (code == ASH_E_DENIED || code == ASH_E_NOT_FOUND ||
				       code == ASH_E_INVALID || code == ASH_E_STATE))
		dev_close(dev, "the MDM refuses it");
}

static void call(struct sds_dev *dev, Pb__Request *req)
{
	struct sds *s = dev->s;
	struct report *r = ash_xcalloc(1, sizeof(*r));

	*r = (struct report){.s = s, .device = dev->id, .incarnation = dev->label.incarnation};
	dev->reporting = true;
	s->ctl->ops->call(s->ctl, req, 2000, report_done, r);
}

static void report_opened(struct sds_dev *dev)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__DeviceOpened opened_msg = PB__DEVICE_OPENED__INIT;
	Pb__FoundDevice found = PB__FOUND_DEVICE__INIT;

	dev_fill_found(dev, &found);
	opened_msg.device = &found;
	req.r_case = PB__REQUEST__R_DEVICE_OPENED;
	req.device_opened = &opened_msg;
	call(dev, &req);
}

static void report_failed(struct sds_dev *dev)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__DeviceFailed failed = PB__DEVICE_FAILED__INIT;

	failed.device = dev->id;
	failed.incarnation = dev->adding ? 0 : dev->label.incarnation;
	failed.reason = dev->why;
	failed.cause = ash_cause_stated(dev->cause);
	failed.cache_lost = dev->cache.lost;
	if (dev_cache_disk_renamed(dev))
		failed.path = dev->path;
	req.r_case = PB__REQUEST__R_DEVICE_FAILED;
	req.device_failed = &failed;
	call(dev, &req);
}

void dev_report(struct sds_dev *dev, uint64_t now)
{
	struct sds *s = dev->s;

	if (!s->registered || dev->reporting || now < dev->report_ns || s->stopping ||
	    dev_cache_is_repairing(dev))
		return;
	if (dev->state == DEV_OPEN && !dev_admitted(dev))
		report_opened(dev);
	else if (dev->state == DEV_FAILED && dev->id &&
		 (dev->adding ? dev_order(dev) != NULL : !dev_failure_recorded(dev)))
		report_failed(dev);
}
