// SPDX-License-Identifier: MIT
/* Memory behind the disk interface, for the RAM cache. */
#include <stdlib.h>

#include "sds/core/cache/cache_int.h"

struct ram_disk {
	struct ash_disk disk;
	struct ash_port *port;
	struct ash_task task;
	struct dc_queue done;
	bool posted;
	void (*closed)(void *arg);
	void *closed_arg;
	uint8_t data[];
};

static void turn(struct ash_task *task)
{
	struct ram_disk *m = ash_container_of(task, struct ram_disk, task);
	struct dc_queue done = m->done;
	struct ash_disk_op *op;

	if (m->closed) {
		m->closed(m->closed_arg);
		free(m);
		return;
	}
	m->posted = false;
	m->done = (struct dc_queue){0};
	while ((op = dc_queue_pop(&done)))
		op->done(op, 0);
}

static void kick(struct ram_disk *m)
{
	if (!m->posted)
		m->port->post(m->port, &m->task);
	m->posted = true;
}

static void ram_submit(struct ash_disk *disk, struct ash_disk_op *op)
{
	struct ram_disk *m = ash_container_of(disk, struct ram_disk, disk);

	if (op->kind == ASH_DISK_READ)
		memcpy(op->iov->iov_base, m->data + op->offset, op->bytes);
	else if (op->kind == ASH_DISK_WRITE)
		memcpy(m->data + op->offset, op->iov->iov_base, op->bytes);
	op->submitted_ns = m->port->turn_ns;
	dc_queue_push(&m->done, op);
	kick(m);
}

static void ram_close(struct ash_disk *disk, void (*done)(void *arg), void *arg)
{
	struct ram_disk *m = ash_container_of(disk, struct ram_disk, disk);

	assert(!m->done.head);
	m->closed = done;
	m->closed_arg = arg;
	kick(m);
}

static const struct ash_disk_ops ram_ops = {.submit = ram_submit, .close = ram_close};

struct ash_disk *dc_ram_disk_new(struct ash_port *port, uint64_t bytes)
{
	struct ram_disk *m = malloc(sizeof(*m) + bytes);

	if (!m)
		return NULL;
	*m = (struct ram_disk){
		.disk = {.ops = &ram_ops, .bytes = bytes}, .port = port, .task.fn = turn};
	return &m->disk;
}

void dc_ram_disk_free(struct ash_disk *disk)
{
	free(ash_container_of(disk, struct ram_disk, disk));
}
