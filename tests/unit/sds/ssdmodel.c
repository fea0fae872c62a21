// SPDX-License-Identifier: MIT
#include "tests/unit/sds/ssdmodel.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/list.h"

#define PAGE 4096U
#define REQUEST_NS 10000U
#define BYTE_NS 2U
#define LATENCY_NS 80000U

static void ssd_submit(struct ash_disk *disk, struct ash_disk_op *op)
{
	struct ssdmodel *m = ash_container_of(disk, struct ssdmodel, disk);

	op->submitted_ns = m->port->turn_ns;
	if (m->busy_ns < op->submitted_ns)
		m->busy_ns = op->submitted_ns;
	m->busy_ns += REQUEST_NS + op->bytes * BYTE_NS;
	op->backend[0] = m->busy_ns + LATENCY_NS;
	op->next = NULL;
	*(m->head ? &m->tail->next : &m->head) = op;
	m->tail = op;
}

static void ssd_close(struct ash_disk *disk, void (*done)(void *arg), void *arg)
{
	done(arg);
}

void ssdmodel_init(struct ssdmodel *m, struct ash_port *port, uint64_t bytes)
{
	static const struct ash_disk_ops ops = {.submit = ssd_submit, .close = ssd_close};

	*m = (struct ssdmodel){.disk = {.ops = &ops, .bytes = bytes}, .port = port};
	m->pages = ash_xcalloc(bytes / PAGE, sizeof(*m->pages));
}

void ssdmodel_done(struct ssdmodel *m)
{
	for (uint64_t i = 0; i < m->disk.bytes / PAGE; i++)
		free(m->pages[i]);
	free(m->pages);
}

uint64_t ssdmodel_next_ns(const struct ssdmodel *m)
{
	return m->head ? m->head->backend[0] : UINT64_MAX;
}

void ssdmodel_complete(struct ssdmodel *m)
{
	static const uint8_t zeros[PAGE];
	struct ash_disk_op *op = m->head;

	m->head = op->next;
	for (uint64_t at = 0; at < op->bytes; at += PAGE) {
		uint8_t **page = &m->pages[(op->offset + at) / PAGE];
		uint8_t *data = (uint8_t *)op->iov1.iov_base + at;

		if (op->kind == ASH_DISK_READ) {
			memcpy(data, *page ? *page : zeros, PAGE);
		} else if (!memcmp(data, zeros, PAGE)) {
			free(*page);
			*page = NULL;
		} else {
			*page = *page ? *page : ash_xcalloc(1, PAGE);
			memcpy(*page, data, PAGE);
		}
	}
	op->done(op, 0);
}
