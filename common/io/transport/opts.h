/* SPDX-License-Identifier: MIT */
/* Transport settings of a data server or client; see docs/installing/networking.md. */
#ifndef ASHLAR_COMMON_IO_TRANSPORT_OPTS_H
#define ASHLAR_COMMON_IO_TRANSPORT_OPTS_H

#include "common/base/conf.h"
#include "common/shared/client/path.h"

#define ASH_RDMA_SGE_MAX 8

/* Zero selects the default. The max_ fields lower the limits that the adapter reports. */
struct ash_transport_opts {
	enum ash_transport_mode mode;
	bool local_socket; /* in place of TCP within a host; on unless the settings turn it off */
	uint32_t traffic_class; /* overrides the cluster's */
	uint32_t ack_timeout;	/* 4.096 us * 2^ack_timeout */
	uint32_t credits;
	uint32_t max_sge, max_wr, max_reads;
	uint64_t accepted_bytes_max; /* pinned by the RDMA connections of a reactor; 0: no limit */
};

/**
 * ash_transport_opts_read() - take each setting from @conf, else from its ASHLAR_ variable.
 * @conf: may be NULL. Return: ok, or ASH_E_USAGE naming the setting and its valid values.
 */
struct ash_error ash_transport_opts_read(const struct ash_conf *conf,
					 struct ash_transport_opts *ret_opts);
/* Return: @opts with defaults in place of zeroes. */
struct ash_transport_opts ash_transport_opts_complete(const struct ash_transport_opts *opts);

#endif
