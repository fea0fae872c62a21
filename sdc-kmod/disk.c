// SPDX-License-Identifier: GPL-2.0-only
/*
 * /dev/ashlarN: making, changing and removing block devices. Under the ctl's lock but for callbacks
 * and the last part of removing.
 */
#include "kmod_int.h"

#include <linux/blkdev.h>
#include <linux/idr.h>
#include <linux/module.h>
#include <linux/sched/mm.h>
#include <linux/slab.h>

/* For reads, and as many for the rest. Each costs ASK_DEPTH preallocated requests per volume. */
#define HW_QUEUES_MAX 4u

static bool direct_send = true;
module_param(direct_send, bool, 0644);
MODULE_PARM_DESC(direct_send, "Send from the submitting task when the worker is idle (default: Y)");

static LIST_HEAD(devs);
static DEFINE_IDA(indexes);
/* Removed devices live on until the last who looked at them is done; the module must be here then.
 */
static atomic_t alive = ATOMIC_INIT(0);
static DECLARE_WAIT_QUEUE_HEAD(none_alive);
static DEFINE_MUTEX(put_lock);		  /* one lets go of a disk at a time: */
static const struct task_struct *remover; /* who does now */
static bool freed_by_others;		  /* who may still be in our code */

/* ------------------------------------------------------------ callbacks of the block layer */

static blk_status_t queue_rq(struct blk_mq_hw_ctx *hctx, const struct blk_mq_queue_data *bd)
{
	struct ask_dev *dev = hctx->queue->queuedata;
	struct ask_req *req = blk_mq_rq_to_pdu(bd->rq);

	blk_mq_start_request(bd->rq);
	ask_req_submit(dev, req, bd->last && READ_ONCE(direct_send));
	return BLK_STS_OK;
}

/* Time is the engine's business: I/O waits until its data is served again, or io_timeout. */
static enum blk_eh_timer_return on_timeout(struct request *rq)
{
	return BLK_EH_RESET_TIMER;
}

/*
 * Requests keep their tags while they wait for a rate limit or the write minimum. Reads have their
 * own queues, so that writes cannot take all tags. A crash kernel may have been left with one map.
 */
static void map_queues(struct blk_mq_tag_set *set)
{
	unsigned int queues = set->nr_hw_queues / set->nr_maps;

	for (unsigned int type = 0; type < set->nr_maps; type++) {
		set->map[type].nr_queues = queues;
		set->map[type].queue_offset = type * queues;
		blk_mq_map_queues(&set->map[type]);
	}
}

static const struct blk_mq_ops mq_ops = {
	.queue_rq = queue_rq,
	.map_queues = map_queues,
	.timeout = on_timeout,
};

/* get_disk_ro() would include the flag of `blockdev --setro`, which must not fail an open. */
int ask_disk_opened(struct gendisk *disk, bool for_writing)
{
	struct ask_dev *dev = disk->private_data;
	int err = 0;

	mutex_lock(&dev->open_lock);
	if (dev->gone)
		err = -ENXIO;
	else if (for_writing && test_bit(GD_READ_ONLY, &disk->state))
		err = -EROFS;
	else
		dev->openers++;
	mutex_unlock(&dev->open_lock);
	return err;
}

void ask_disk_closed(struct gendisk *disk)
{
	struct ask_dev *dev = disk->private_data;

	mutex_lock(&dev->open_lock);
	if (!--dev->openers)
		ask_flush_last_close(dev);
	mutex_unlock(&dev->open_lock);
}

void ask_disk_freed(struct gendisk *disk)
{
	struct ask_dev *dev = disk->private_data;

	ida_free(&indexes, dev->index);
	kfree(dev);
	if (current != READ_ONCE(remover))
		WRITE_ONCE(freed_by_others, true);
	if (atomic_dec_and_test(&alive))
		wake_up(&none_alive);
}

/* ------------------------------------------------------------ making */

static int make_tags(struct ask_dev *dev)
{
	dev->set.ops = &mq_ops;
	dev->set.nr_maps = HCTX_TYPE_READ + 1;
	dev->set.nr_hw_queues = dev->set.nr_maps * min(num_online_cpus(), HW_QUEUES_MAX);
	dev->set.queue_depth = ASK_DEPTH;
	dev->set.numa_node = NUMA_NO_NODE;
	dev->set.cmd_size = sizeof(struct ask_req);
	/* What order is good is for the disks of the servers to know. */
	dev->set.flags = ask_merge_flag() | BLK_MQ_F_NO_SCHED_BY_DEFAULT;
	dev->set.flags |= BLK_MQ_F_BLOCKING; /* queue_rq() may send */
	return blk_mq_alloc_tag_set(&dev->set);
}

static int make_disk(struct ask_dev *dev)
{
	struct gendisk *disk = ask_disk_alloc(&dev->set, dev);

	if (IS_ERR(disk))
		return PTR_ERR(disk);
	dev->disk = disk;
	disk->fops = &ask_disk_ops;
	disk->private_data = dev;
	snprintf(disk->disk_name, sizeof(disk->disk_name), "ashlar%u", dev->index);
	set_capacity(disk, dev->told.size >> SECTOR_SHIFT);
	set_disk_ro(disk, dev->told.flags & ASH_CTL_VOL_READ_ONLY);
	return 0;
}

static struct ask_dev *make_dev(const struct ash_ctl_volume *v, struct ask_pool *pool)
{
	struct ask_dev *dev = kzalloc(struct_size(dev, lane, ask_worker_count()), GFP_KERNEL);
	int index;

	if (!dev)
		return ERR_PTR(-ENOMEM);
	index = ida_alloc(&indexes, GFP_KERNEL);
	if (index < 0) {
		kfree(dev);
		return ERR_PTR(index);
	}
	dev->index = index;
	dev->pool = pool;
	dev->pg_shift = v->pg_shift ?: pool->pg_shift;
	dev->volume = v->volume;
	dev->node = v->node;
	dev->first_pg = v->first_pg;
	strscpy(dev->name, v->name, sizeof(dev->name));
	mutex_init(&dev->open_lock);
	spin_lock_init(&dev->conf_lock);
	dev->told = *v;
	dev->told.index = index;
	return dev;
}

static bool volume_ok(const struct ash_ctl_volume *v)
{
	const u32 flags = ASH_CTL_VOL_READ_ONLY | ASH_CTL_VOL_NEEDS_FLUSH | ASH_CTL_VOL_DEAD |
			  ASH_CTL_VOL_NO_PROBE;

	return v->volume && v->node && v->epoch && v->size && v->size % ASH_SECTOR_BYTES == 0 &&
	       v->size < ASH_NODE_MAX_BYTES && !(v->flags & ~flags) && v->pg_shift <= 16 &&
	       v->name[0] && strnlen(v->name, sizeof(v->name)) < sizeof(v->name);
}

static struct ask_dev *find(u64 volume)
{
	struct ask_dev *dev;

	list_for_each_entry(dev, &devs, link)
		if (dev->volume == volume)
			return dev;
	return NULL;
}

bool ask_disk_any(void)
{
	return !list_empty(&devs) || atomic_read(&alive);
}

/* Partitions that already exist stay when probing is turned off. */
static void set_probing(struct ask_dev *dev, u32 flags)
{
	if (flags & ASH_CTL_VOL_NO_PROBE) {
		set_bit(GD_SUPPRESS_PART_SCAN, &dev->disk->state);
	} else {
		/* In this order: an open while both are set would skip the scan for good. */
		clear_bit(GD_SUPPRESS_PART_SCAN, &dev->disk->state);
		set_bit(GD_NEED_PART_SCAN, &dev->disk->state);
	}
	/* udev may have been faster, found no partitions, and have no reason to look again. */
	kobject_uevent(&disk_to_dev(dev->disk)->kobj, KOBJ_CHANGE);
}

int ask_disk_map(struct ash_ctl_volume *v)
{
	struct ask_pool *pool = ask_pool(v->pool);
	struct ask_dev *dev;
	int err;

	if (!volume_ok(v) || v->flags & ASH_CTL_VOL_DEAD || !ask_system()->sdc)
		return -EINVAL;
	if (find(v->volume))
		return -EEXIST;
	if (!pool)
		return -ENOENT;
	dev = make_dev(v, pool);
	if (IS_ERR(dev))
		return PTR_ERR(dev);
	err = make_tags(dev);
	if (err)
		goto no_tags;
	err = make_disk(dev);
	if (err)
		goto no_disk;
	err = ask_volume_start(dev);
	if (err)
		goto no_engine;
	/* Partitions are read at the first open, by whoever opens it: the agent must not wait here
	 * for I/O that may need the rows it has yet to tell.
	 */
	set_bit(GD_SUPPRESS_PART_SCAN, &dev->disk->state);
	atomic_inc(&alive);
	err = ask_disk_add(dev->disk, ask_sysfs_groups);
	if (err)
		goto no_add;
	set_probing(dev, v->flags);
	list_add_tail(&dev->link, &devs);
	ask_pool_use(pool, 1);
	v->index = dev->index;
	return 0;
no_add:
	atomic_dec(&alive);
	ask_volume_stop(dev);
no_engine:
	put_disk(dev->disk);
no_disk:
	blk_mq_free_tag_set(&dev->set);
no_tags:
	ida_free(&indexes, dev->index);
	kfree(dev);
	return err;
}

/* ------------------------------------------------------------ changing */

int ask_disk_update(const struct ash_ctl_volume *v)
{
	const u32 keep = ASH_CTL_VOL_NEEDS_FLUSH;
	struct ask_dev *dev = find(v->volume);
	u32 flags, changed;
	u64 size;

	if (!dev)
		return -ENOENT;
	if (!volume_ok(v) || v->node != dev->node || v->pool != dev->pool->id ||
	    v->first_pg != dev->first_pg)
		return -EINVAL;
	spin_lock(&dev->conf_lock);
	if (v->epoch < dev->told.epoch) {
		spin_unlock(&dev->conf_lock);
		return -ESTALE;
	}
	dev->told.epoch = v->epoch;
	changed = dev->told.flags ^ v->flags;
	/* That flushes are needed is never taken back: some may be owed. */
	dev->told.flags = v->flags | (dev->told.flags & (keep | ASH_CTL_VOL_DEAD));
	dev->told.io_timeout_ms = v->io_timeout_ms;
	dev->told.iops_limit = v->iops_limit;
	dev->told.bytes_per_s_limit = v->bytes_per_s_limit;
	dev->told.size = size = v->size;
	memcpy(dev->told.name, v->name, sizeof(v->name));
	flags = dev->told.flags;
	spin_unlock(&dev->conf_lock);
	ask_volume_update(dev);
	set_disk_ro(dev->disk, flags & ASH_CTL_VOL_READ_ONLY);
	if (changed & ASH_CTL_VOL_NO_PROBE)
		set_probing(dev, flags);
	set_capacity_and_notify(dev->disk, size >> SECTOR_SHIFT);
	return 0;
}

int ask_disk_move(const struct ash_ctl_move *m)
{
	struct ask_pool *pool = ask_pool(m->pool), *old;
	struct ask_dev *dev = find(m->volume);

	if (!dev || !pool)
		return -ENOENT;
	if (m->reserved || (m->pg_shift ?: pool->pg_shift) != dev->pg_shift)
		return -EINVAL;
	old = dev->pool;
	if (pool == old && m->cold_at == dev->cold_at)
		return 0;
	ask_pool_use(pool, 1);
	ask_workers_pause();
	ask_flush_settle(dev);
	dev->pool = pool;
	dev->cold_at = m->cold_at;
	ask_flush_regroup(dev, old->pg_count, true);
	ask_nearest_end(dev);
	ask_workers_resume();
	ask_pool_use(old, -1);
	spin_lock(&dev->conf_lock);
	dev->told.pool = m->pool;
	dev->told.pg_shift = m->pg_shift;
	spin_unlock(&dev->conf_lock);
	return 0;
}

/* Devices that are being removed fail their I/O, and need no more than room in their bitmaps. */
void ask_disks_split(const struct ask_pool *pool, u32 old_count)
{
	struct ask_dev *dev;

	list_for_each_entry(dev, &devs, link)
		if (dev->pool == pool && pool->pg_count != old_count) {
			ask_flush_regroup(dev, old_count, false);
			ask_nearest_end(dev);
		}
}

int ask_disk_nearest(const struct ash_ctl_nearest *in)
{
	struct ask_dev *dev = find(in->volume);

	return dev ? ask_nearest_set(dev, in->mapping_version) : -ENOENT;
}

int ask_disk_exclusive(const struct ash_ctl_exclusive *in)
{
	struct ask_dev *dev = find(in->volume);

	if (!dev)
		return -ENOENT;
	ask_flush_set_exclusive(dev, in->mapping_version);
	return 0;
}

int ask_disk_service(const struct ash_ctl_service *in)
{
	struct ask_dev *dev = find(in->volume);

	if (!dev)
		return -ENOENT;
	if (in->reserved)
		return -EINVAL;
	ask_limit_set_service(dev, in);
	return 0;
}

void ask_disks_end_exclusive(void)
{
	struct ask_dev *dev;

	list_for_each_entry(dev, &devs, link) {
		ask_nearest_set(dev, 0);
		ask_flush_set_exclusive(dev, 0);
	}
}

/* ------------------------------------------------------------ removing */

/* From here on its I/O fails, and no command finds it. */
static void take_away(struct ask_dev *dev)
{
	/* Nothing is owed: nobody has it open, or the operator gave the word. */
	spin_lock(&dev->conf_lock);
	dev->told.flags |= ASH_CTL_VOL_DEAD;
	spin_unlock(&dev->conf_lock);
	ask_volume_update(dev);
	ask_nearest_set(dev, 0); /* a split would no longer find its permits */
	list_del(&dev->link);
}

void ask_disk_remove(struct ask_dev *dev)
{
	unsigned int noio = memalloc_noio_save(); /* as the ctl's lock has it, see there */

	/* Waits for the requests that the engine ends, but first for a file system that is still
	 * mounted. That may also lie on another device of ours, which waits for the agent.
	 */
	del_gendisk(dev->disk);
	ask_volume_stop(dev);
	ask_pool_use(dev->pool, -1);
	blk_mq_free_tag_set(&dev->set);
	/* Those that have it open, or are about to find out that they cannot, hold the rest. */
	mutex_lock(&put_lock);
	WRITE_ONCE(remover, current);
	put_disk(dev->disk);
	WRITE_ONCE(remover, NULL);
	mutex_unlock(&put_lock);
	memalloc_noio_restore(noio);
}

int ask_disk_unmap(u64 volume, bool force, struct ask_dev **ret_dev)
{
	struct ask_dev *dev = find(volume);
	bool busy;

	if (!dev)
		return -ENOENT;
	mutex_lock(&dev->open_lock);
	busy = dev->openers && !force;
	dev->gone = !busy;
	mutex_unlock(&dev->open_lock);
	if (busy)
		return -EBUSY;
	take_away(dev);
	*ret_dev = dev;
	return 0;
}

void ask_disk_exit(void)
{
	struct ask_dev *dev, *next;

	list_for_each_entry_safe(dev, next, &devs, link) {
		take_away(dev);
		ask_disk_remove(dev);
	}
	wait_event(none_alive, !atomic_read(&alive));
	if (READ_ONCE(freed_by_others))
		synchronize_rcu_tasks();
	ida_destroy(&indexes);
}

static void describe(struct ask_dev *dev, struct ash_ctl_state *s)
{
	const struct ask_counters n = ask_volume_counters(dev);

	memset(s, 0, sizeof(*s));
	spin_lock(&dev->conf_lock);
	s->v = dev->told;
	spin_unlock(&dev->conf_lock);
	s->reads = n.reads;
	s->writes = n.writes;
	s->flushes = n.flushes;
	s->discards = n.discards;
	s->read_bytes = n.read_bytes;
	s->write_bytes = n.write_bytes;
	s->retries = n.retries;
	s->stale = n.stale;
	s->reconnects = n.reconnects;
	s->checksum_errors = n.checksum_errors;
	s->held_overlaps = n.held_overlaps;
	s->openers = dev->openers;
	s->outstanding = n.outstanding;
	s->refused = READ_ONCE(dev->refused);
	s->wants_epoch = READ_ONCE(dev->wants_epoch);
}

u32 ask_disk_list(struct ash_ctl_state *to, u32 room)
{
	struct ask_dev *dev;
	u32 n = 0;

	list_for_each_entry(dev, &devs, link) {
		if (n < room)
			describe(dev, &to[n]);
		n++;
	}
	return n;
}
