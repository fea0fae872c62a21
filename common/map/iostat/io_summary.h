/* SPDX-License-Identifier: MIT */
/* The I/O rates of one object, with reads and writes together. */
#ifndef ASHLAR_COMMON_MAP_IO_SUMMARY_H
#define ASHLAR_COMMON_MAP_IO_SUMMARY_H

#include "common/map/iostat/disk_time.h"

struct ash_io_summary {
	uint64_t iops, read_iops, write_iops, read_bytes_per_s, write_bytes_per_s;
	uint64_t mean_latency_us, p99_latency_us, errors_per_s;
	uint64_t host_read_iops, site_read_iops, secondary_read_iops; /* see pb.IoCounter */
	uint64_t trim_iops, trim_bytes_per_s; /* discards and zeroing; not part of @iops */
	uint32_t throttled_percent;	      /* of the reads and writes: they waited for a limit */
	uint64_t guaranteed_iops;
	struct ash_disk_time disk;
};

/* Rounded up, so that 0 means none. */
static inline uint32_t ash_io_percent(uint64_t part, uint64_t whole)
{
	if (!whole)
		return 0;
	return part < whole ? (uint32_t)((100 * part + whole - 1) / whole) : 100;
}

/* @id 0 is the system. */
static inline struct ash_io_summary ash_io_summary(const struct ash_iostat *rates, uint64_t id,
						   bool device)
{
	const Pb__IoCounter *r =
		ash_iostat_find(rates, id, device ? PB__IO_OP__IO_DEVICE_READ : PB__IO_OP__IO_READ);
	const Pb__IoCounter *w = ash_iostat_find(
		rates, id, device ? PB__IO_OP__IO_DEVICE_WRITE : PB__IO_OP__IO_WRITE);
	const Pb__IoCounter *trim = ash_iostat_find(rates, id, PB__IO_OP__IO_TRIM);
	uint64_t buckets[ASH_IOSTAT_BUCKETS] = {0};
	Pb__IoCounter both = {.buckets = buckets, .n_buckets = ASH_IOSTAT_BUCKETS};

	ash_iostat_add(&both, r, 1000);
	ash_iostat_add(&both, w, 1000);
	return (struct ash_io_summary){.iops = both.ops,
				       .read_iops = r->ops,
				       .write_iops = w->ops,
				       .read_bytes_per_s = r->bytes,
				       .write_bytes_per_s = w->bytes,
				       .mean_latency_us = ash_iostat_mean_us(&both),
				       .p99_latency_us = ash_iostat_p99_us(&both),
				       .errors_per_s = both.errors,
				       .host_read_iops = r->host_ops,
				       .site_read_iops = r->site_ops,
				       .secondary_read_iops = r->secondary_ops,
				       .trim_iops = trim->ops,
				       .trim_bytes_per_s = trim->bytes,
				       .throttled_percent =
					       ash_io_percent(both.throttled_ops, both.ops),
				       .guaranteed_iops = both.guaranteed_ops,
				       .disk = ash_disk_time(rates, id)};
}

/* Disk time alone counts from 1%, because an unused device still writes its label. */
static inline bool ash_io_is_idle(const struct ash_io_summary *io)
{
	return !io->iops && !io->errors_per_s && !io->trim_iops && io->disk.busy < 10;
}

/* @part of its reads in percent; 0 without reads. */
static inline uint64_t ash_io_read_percent(const struct ash_io_summary *io, uint64_t part)
{
	return io->read_iops ? (100 * part + io->read_iops / 2) / io->read_iops : 0;
}

#endif
