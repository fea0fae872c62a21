/* SPDX-License-Identifier: MIT */
/* Command line and configuration file of ashlar-sds. Used at start, from one thread. */
#ifndef ASHLAR_SDS_SHELL_OPTIONS_H
#define ASHLAR_SDS_SHELL_OPTIONS_H

#include <stdbool.h>
#include <sys/types.h>

#include "common/base/err.h"
#include "common/base/options.h"
#include "common/io/reactor.h"
#include "sds/core/base/types.h"

struct sds_options {
	struct ash_conf conf; /* owns the texts below; "devices" repeats */
	const char *state_dir, *run_dir, *mdms, *name;
	const char *grow; /* if set, nothing else was read */
	struct ash_endpoint listen, advertise;
	struct ash_transport_opts transport;
	uint64_t cache_bytes, rdma_bytes, memory_bytes;
	unsigned reactors; /* with @auto_reactors, an upper limit */
	bool auto_reactors;
	unsigned cpus, cpu[SDS_REACTORS_MAX]; /* 0 cpus: not pinned */
	enum sds_read_confirm read_confirm;
	bool no_discard;
	bool help, version, report_exit;
	pid_t after_pid; /* with @report_exit: wait for this process first; or 0 */
};

/**
 * sds_options_read() - flags, then --conf; flags win.
 * With help or version set nothing else was checked. Free with sds_options_done(), also after an
 * error. advertise is listen when not given; a port 0 in it means: the port that listening got.
 */
struct ash_error sds_options_read(int argc, char **argv, struct sds_options *ret_opts);
void sds_options_done(struct sds_options *opts);
/* The last step of sds_options_read(). */
struct ash_error sds_options_read_reactors(struct sds_options *opts);
extern const struct ash_program sds_program;

#endif
