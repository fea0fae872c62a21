/* SPDX-License-Identifier: MIT */
/*
 * A timing model of a SATA SSD with power-loss protection, as the cache of a disk model. It
 * transfers one request at a time, in 10 us plus 500 MB/s, and each completes 80 us later.
 */
#ifndef ASHLAR_TESTS_UNIT_SDS_SSDMODEL_H
#define ASHLAR_TESTS_UNIT_SDS_SSDMODEL_H

#include "common/port/disk.h"
#include "common/port/port.h"

struct ssdmodel {
	struct ash_disk disk;
	struct ash_port *port;
	struct ash_disk_op *head, *tail;
	uint64_t busy_ns;
	uint8_t **pages; /* NULL: zeros */
};

void ssdmodel_init(struct ssdmodel *m, struct ash_port *port, uint64_t bytes);
void ssdmodel_done(struct ssdmodel *m);
/* When the next request completes; UINT64_MAX if there is none. */
uint64_t ssdmodel_next_ns(const struct ssdmodel *m);
void ssdmodel_complete(struct ssdmodel *m);

#endif
