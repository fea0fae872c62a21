// SPDX-License-Identifier: GPL-2.0-only
/*
 * A leak in blk-mq, for drivers with several queue maps. It registers a CPU's kobject in sysfs
 * under the default hardware queue, and again under the read queue. That overwrites the kobject's
 * pointers to its first parent and its first directory, whose references are then never dropped.
 */
#include "kmod_int.h"

#include <linux/kobject.h>
#include <linux/sysfs.h>

/* Drops the references of a CPU's directory whose kobject has moved to another parent. */
static void release_if_moved(struct blk_mq_hw_ctx *hctx, unsigned int cpu)
{
	const struct kobject *kobj;
	struct kernfs_node *dir;
	char name[16];

	snprintf(name, sizeof(name), "cpu%u", cpu);
	dir = sysfs_get_dirent(hctx->kobj.sd, name);
	if (!dir)
		return;
	kobj = dir->priv;
	if (kobj->sd != dir && kobj->parent != &hctx->kobj) {
		sysfs_put(dir);
		kobject_put(&hctx->kobj);
	}
	sysfs_put(dir);
}

/*
 * A registration that failed has removed the directories. The queue's own reference is then the
 * only one left on a read queue, and a default queue can have lost one more for each of its CPUs.
 */
static void release_unregistered(struct blk_mq_hw_ctx *hctx, const struct blk_mq_hw_ctx *reads)
{
	unsigned int lost = kref_read(&hctx->kobj.kref) - 1;

	if (kref_read(&reads->kobj.kref) != 1 || lost > hctx->nr_ctx)
		return;
	while (lost--)
		kobject_put(&hctx->kobj);
}

static void release_lost_references(struct request_queue *q)
{
	struct blk_mq_hw_ctx *hctx, *reads = NULL;
	unsigned int cpu;
	unsigned long i;

	queue_for_each_hw_ctx(q, hctx, i)
		if (hctx->type == HCTX_TYPE_READ)
			reads = hctx;
	if (!reads)
		return;
	queue_for_each_hw_ctx(q, hctx, i) {
		if (hctx->type != HCTX_TYPE_DEFAULT)
			continue;
		if (!hctx->kobj.sd)
			release_unregistered(hctx, reads);
		else
			for_each_cpu(cpu, hctx->cpumask)
				release_if_moved(hctx, cpu);
	}
}

int ask_disk_add(struct gendisk *disk, const struct attribute_group **groups)
{
	int err = device_add_disk(NULL, disk, groups);

	release_lost_references(disk->queue);
	return err;
}
