// SPDX-License-Identifier: MIT
/* Devices: which there are, when one hangs, and how it is let go: when its last operation has
 * ended. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "sds/core/dev_int.h"

struct sds_dev *dev_new(struct sds *s, const char *path)
{
	struct sds_dev *dev = ash_xcalloc(1, sizeof(*dev));

	dev->s = s;
	dev->found_ns = sds_now(s);
	snprintf(dev->path, sizeof(dev->path), "%s", path);
	ash_list_init(&dev->space_wait);
	ash_list_init(&dev->stamping);
	ash_list_push_back(&s->devs, &dev->link);
	s->devs_due = true;
	return dev;
}

void dev_forget(struct sds_dev *dev)
{
	dev->s->devs_due = true;
	ash_list_remove(&dev->link);
	settle_free(dev);
	free(dev);
}

static void disk_closed(void *arg)
{
	struct sds_dev *dev = arg;

	if (dev->left)
		op_left_back(dev);
	dev_forget(dev);
}

void dev_let_disk_go(struct sds_dev *dev)
{
	dev->state = DEV_CLOSING;
	dev->disk->ops->close(dev->disk, disk_closed, dev);
}

struct sds_dev *dev_by_id(const struct sds *s, uint64_t device)
{
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->id == device && dev->state == DEV_OPEN)
			return dev;
	}
	return NULL;
}

uint64_t dev_deadline_ns(const struct sds *s)
{
	uint32_t ms = ash_map_op_deadline_ms(s->map);

	return (ms ? ms : 2000) * MS;
}

void dev_say(struct sds_dev *dev, int level, const char *event)
{
	sds_trace(dev->s, level,
		  "event=%s path=%s device=%llu incarnation=%llu error=%d why=\"%s\"", event,
		  dev->path, (unsigned long long)dev->id,
		  (unsigned long long)dev->label.incarnation, dev->error, dev->why);
}

/* ------------------------------------------------------------ closing */

static void store_closed(void *arg, int result)
{
	dev_forget(arg);
}

/* The store closes the disk itself. */
void dev_close(struct sds_dev *dev, const char *why)
{
	if (dev->state != DEV_OPEN)
		return;
	dev->state = DEV_CLOSING;
	snprintf(dev->why, sizeof(dev->why), "%s", why);
	dev_say(dev, ASH_LOG_NOTICE, "device_closing");
	pg_device_changed(dev->s, dev->id);
	dev->s->devs_due = true;
}

void dev_stop_all(struct sds *s)
{
	ash_list_each_safe(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN)
			dev_close(dev, "the SDS is stopping");
		else if (dev->state == DEV_FOUND)
			dev_judge(dev);
		else if (dev->state == DEV_FAILED && !dev->store)
			dev_forget(dev);
		else if (dev->state == DEV_ASKED && dev->retry_ns)
			dev_forget(dev);
	}
}

void dev_op_ended(struct sds_dev *dev)
{
	assert(dev->ops > 0);
	if (--dev->ops == 0 && dev->state != DEV_OPEN)
		dev->s->devs_due = true;
}

/* Closing and failed devices whose last operation has ended. */
static void let_go(struct sds_dev *dev)
{
	if (dev->ops)
		return;
	if (dev->state == DEV_CLOSING && dev->store) {
		struct sds_store *store = dev->store;

		dev->store = NULL;
		sds_store_close(store, store_closed, dev);
	} else if (dev->state == DEV_FAILED && dev->store &&
		   (dev_failure_recorded(dev) || dev->s->stopping)) {
		if (sds_store_notes_failure(dev->store, dev_deadline_ns(dev->s))) {
			dev->s->devs_due = true; /* looked at again in the next tick */
			return;
		}
		sds_store_abandon(dev->store);
		dev->store = NULL;
		dev_let_disk_go(dev);
	} else if (dev->state == DEV_FAILED && !dev->store &&
		   (dev->adding ? !dev_order(dev) : dev_failure_recorded(dev))) {
		dev_forget(dev);
	}
}

/* The map has something against an open device. */
static void check_open(struct sds_dev *dev)
{
	const struct ash_map_device *d = ash_map_device(dev->s->map, dev->id);
	const char *why = dev_not_ours(dev->s, &dev->label);

	if (!why && d->state == PB__DEVICE_STATE__DEVICE_FAILED &&
	    d->incarnation == dev->label.incarnation)
		why = "it was failed";
	if (!why && d->incarnation > dev->label.incarnation)
		why = "a newer incarnation exists";
	if (why)
		dev_close(dev, why);
}

/* ------------------------------------------------------------ turn and tick */

void dev_turn(struct sds *s)
{
	uint64_t now;

	if (!s->devs_due)
		return;
	now = sds_now(s);
	s->devs_due = false;
	dev_take_orders(s);
	dev_find_missing(s);
	ash_list_each_safe(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_FOUND)
			dev_judge(dev);
		else if (dev->state == DEV_OPEN && s->self && !s->stopping)
			check_open(dev);
		if (dev->hangs)
			op_leave_behind(dev);
		dev_report(dev, now);
		let_go(dev);
	}
}

bool dev_counts_in(const struct sds_dev *dev, const struct ash_row *row)
{
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].device == dev->id)
			return row->replica[i].state == ASH_REPLICA_IN_SYNC ||
			       row->primary == ASH_NO_PRIMARY;
	return false;
}

void dev_look_at_copies(struct sds_dev *dev)
{
	const struct sds_pool *pool = pg_pool(dev->s, dev->label.pool);

	dev->current = dev->shared = false;
	for (uint32_t i = 0; pool && i < pool->pgs && !dev->shared; i++)
		if (dev_counts_in(dev, &pool->pg[i].row)) {
			dev->current = true;
			dev->shared = pg_in_sync(&pool->pg[i].row) > 1;
		}
}

/* Its copies have to go, those that are the last ones excepted. */
static void drop_copies(struct sds_dev *dev)
{
	ash_list_each(l, &dev->s->local_pgs) {
		struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		if ((pg->dev == dev || pg->built == dev) && pg_other_in_sync(pg) >= 0)
			mdm_accuse(pg, dev->id, dev->label.incarnation, "disk I/O timed out");
	}
}

/*
 * A disk that hangs keeps its leases for ever while writes wait. Once its copies do not count any
 * more nobody waits for it, and if it goes on like that it has failed. One that has the only
 * current copy of something is waited for: nothing else can help.
 */
static void check_hang(struct sds_dev *dev, uint64_t now)
{
	struct sds_store_stats stats;
	uint64_t late, limit = dev_deadline_ns(dev->s);

	sds_store_stats(dev->store, &stats);
	late = stats.oldest_op_ns && now > stats.oldest_op_ns ? now - stats.oldest_op_ns : 0;
	/* After a moment in which we did not run ourselves the answer may be here, unread. */
	dev->hangs = late >= limit && dev->late_ns == stats.oldest_op_ns;
	dev->late_ns = late >= limit ? stats.oldest_op_ns : 0;
	if (!dev->hangs)
		return;
	dev_look_at_copies(dev);
	dev->s->devs_due = true;
	if (dev->state != DEV_OPEN)
		return;
	if (sds_store_hangs(dev->store))
		sds_trace(dev->s, ASH_LOG_WARN, "event=disk_hangs device=%llu path=%s ms=%llu",
			  (unsigned long long)dev->id, dev->path, (unsigned long long)(late / MS));
	drop_copies(dev);
	if (late >= DEV_GIVE_UP * limit && !dev->current)
		sds_store_give_up(dev->store);
}

/* Policies ask for the application's rates of the last second, also while nothing is moved. */
static void watch_application(struct sds_dev *dev, uint64_t now)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);

	if (!pool)
		return;
	sds_pace_watch(&dev->pace, SDS_PACE_REBUILD, &pool->rebuild, now);
	sds_pace_watch(&dev->pace, SDS_PACE_REBALANCE, &pool->rebalance, now);
}

void dev_tick(struct sds *s, uint64_t now)
{
	ash_list_each_safe(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->store && dev->state >= DEV_OPEN)
			check_hang(dev, now);
		if (dev->state == DEV_OPEN) {
			watch_application(dev, now);
			damage_tick(dev, now);
			sds_store_pulse(dev->store);
			if (!ash_list_empty(&dev->space_wait))
				op_space_again(dev);
		}
		s->devs_due |= dev->state == DEV_FOUND; /* its check may have to be repeated */
		if (dev->state == DEV_ASKED && dev->retry_ns && now >= dev->retry_ns) {
			if (dev_order(dev))
				dev_order_begin(dev);
			else
				dev_forget(dev);
			continue;
		}
		dev_report(dev, now);
	}
}

void dev_free_all(struct sds *s)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&s->devs))) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->store)
			sds_store_forget(dev->store);
		settle_free(dev);
		free(dev);
	}
}
