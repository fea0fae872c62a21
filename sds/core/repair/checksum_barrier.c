// SPDX-License-Identifier: MIT
/*
 * A replica with a volatile cache may lose the writes from just before it left. If the last replica
 * then crashed before their checksums were durable, they would look like damage, and the stale
 * replica would revert them. So a last replica makes those checksums durable at once, and records
 * the map version in its label. From then on even a stale replica that has lost its cache may
 * repair it (witness.c). After an earlier crash the MDM treats both as one outage.
 */
#include "sds/core/repair/checksum_barrier.h"

#include <sys/param.h>

#include "sds/core/pg/pg.h"
#include "sds/core/store/evidence.h"

static bool has_volatile_leaver(const struct sds_pg *pg)
{
	for (unsigned i = 0; i < pg->row.replicas; i++) {
		const struct ash_replica *r = &pg->row.replica[i];
		const struct ash_map_device *d = ash_map_device(pg->s->map, r->device);

		if (r->left_gen && (!d || d->write_back))
			return true;
	}
	return false;
}

void checksum_barrier_follow_row(struct sds_pg *pg)
{
	if (pg_is_last_replica(&pg->row) && has_volatile_leaver(pg))
		pg->dev->barrier_due = MAX(pg->dev->barrier_due, pg->row.gen);
}

/* On an error the store has failed, and reports that itself. */
static void barrier_done(struct sds_store_op *op, int status)
{
	struct sds_dev *dev = op->owner;

	if (!status && dev->state == DEV_OPEN)
		sds_store_note_checksummed(dev->store, dev->barrier_version);
	dev->barrier_version = 0;
	dev_op_ended(dev);
}

/* The label speaks for all PGs of the device, so a row that is ahead of the map has to wait. */
void checksum_barrier_run(struct sds_dev *dev)
{
	if (!dev->barrier_due || dev->barrier_version || dev->state != DEV_OPEN ||
	    ash_map_version(dev->s->map) < dev->barrier_due)
		return;
	dev->barrier_due = 0;
	dev->barrier_version = ash_map_version(dev->s->map);
	dev->barrier = (struct sds_store_op){.kind = SDS_STORE_FLUSH,
					     .building = true,
					     .buf_index = -1,
					     .done = barrier_done,
					     .owner = dev};
	dev->ops++;
	sds_store_submit(dev->store, &dev->barrier);
}
