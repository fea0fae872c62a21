// SPDX-License-Identifier: MIT
#include "sds/shell/options.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/name.h"
#include "common/base/size.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/memory.h"

#ifdef __SANITIZE_ADDRESS__
/* ASan prepares all of an allocation at once. For gigabytes, that stalls the heartbeats. */
#define CACHE_DEFAULT_DIVISOR 256u
#else
#define CACHE_DEFAULT_DIVISOR 8u
#endif
#define RDMA_DEFAULT_DIVISOR 4u
#define RDMA_MIN_MIB 64u
#define PATH_ROOM 3000u /* leaves room for file names inside the directories */
#define STATE_DIR "/var/lib/ashlar/sds"
#define CACHE_SMALL_BYTES (1u << 20)

static const struct ash_option options[] = {
	{"listen", "IP:PORT", .help = "address for clients and other SDSs (port 7072)"},
	{"advertise", "IP:PORT", .help = "address to publish, if different from --listen"},
	{"mdm", "LIST",
	 .help = "comma-separated MDM addresses (default: $ASHLAR_MDM, then 127.0.0.1:6611)"},
	{"devices", "GLOB",
	 .help = "paths to scan, such as '/dev/disk/by-id/nvme-*'; repeatable. Only disks labelled for "
		 "this system are used. Paths given to `ashlar device add` are remembered without this option.",
	 .kind = ASH_OPTION_LIST},
	{"reactors", "N|auto",
	 .help = "I/O threads, which share the devices and use N consecutive ports (default auto: up "
		 "to 4, by the CPUs and devices at start)"},
	{"cpus", "LIST", .help = "pin the reactors to these CPUs, such as 2,3 or 4-7"},
	{"checksum-cache", "SIZE",
	 .help = "memory for the checksums of all devices; 1.2 GiB covers 1 TiB of data (default: an "
		 "eighth of the memory)"},
	{"no-discard", NULL, .help = "do not pass freed space down to SSDs and sparse files"},
	{"read-confirm", NULL,
	 .help = "confirm all reads with the other replicas, against stale data after a pause of this "
		 "virtual machine (default: only reads of shared and published volumes)"},
	{"no-read-confirm", NULL,
	 .help = "confirm no reads, like read-confirm = no; only for a host that is never paused",
	 .kind = ASH_OPTION_FLAG},
	{"transport", "MODE",
	 .help = "to other SDSs: auto (RDMA, else TCP), rdma or tcp; tcp also disables the RDMA "
		 "listener (else $ASHLAR_TRANSPORT, else auto)"},
	{"local-socket", "on|off",
	 .help = "use a Unix socket in place of TCP within this host (else $ASHLAR_LOCAL_SOCKET, else on)"},
	{"rdma-traffic-class", "N", .help = "override the cluster's RoCE traffic class"},
	{"rdma-memory", "SIZE",
	 .help = "pin at most so much for accepted RDMA connections (default: a quarter of the memory)"},
	{"rdma-ack-timeout", "N", .help = "retransmit after 4.096 us * 2^N (default 16)"},
	{"rdma-credits", "N", .help = "receive buffers of 16 KiB per connection (default 32)"},
	{"rdma-max-sge", "N", .help = "lower the adapter's limit of scatter/gather entries"},
	{"rdma-max-wr", "N", .help = "lower the adapter's limit of work requests"},
	{"rdma-max-reads", "N", .help = "lower the adapter's limit of outstanding RDMA reads"},
	{"state-dir", "DIR", .help = "node identity", .fallback = STATE_DIR},
	{"run-dir", "DIR", .help = "pid file directory", .fallback = "/run/ashlar"},
	{"name", "NAME", .help = "name in logs, in the pid file name and towards the MDM"},
	{"grow", "PATH",
	 .help = "extend a device to the size of its enlarged disk, then exit; its SDS must be stopped",
	 .kind = ASH_OPTION_ACTION},
	{"report-exit", NULL,
	 .help = "tell the MDM that the SDS with these options has exited, for immediate failover",
	 .kind = ASH_OPTION_FLAG},
	{"after-pid", "PID", .help = "with --report-exit: first wait for this process to exit",
	 .kind = ASH_OPTION_FLAG},
	{0},
};

static const char usage[] =
	"Usage: ashlar-sds --listen IP[:PORT] [OPTION...]\n"
	"\n"
	"Ashlar data server (SDS): stores replicas on this host's disks and serves them to clients.\n";

static const char notes[] =
	"A new SDS waits until it is added to the system:\n"
	"  ashlar-sds --listen 10.0.0.1 --mdm 10.0.0.1,10.0.0.2,10.0.0.3\n"
	"  ashlar sds add --name sds1 --protection-domain pd1 --fault-set fs1 --address "
	"10.0.0.1:7072\n"
	"  ashlar device add --sds sds1 --pool pool1 --path /dev/nvme1n1\n"
	"\n"
	"SIGTERM stops it cleanly. Exit codes: 0 stopped, 1 failure, 2 usage.\n"
	"ASHLAR_LOG=error|warn|notice|info|debug sets the log level (stderr).\n";

const struct ash_program sds_program = {"ashlar-sds", usage, notes, .options = options};

static bool is_any(const struct ash_endpoint *ep)
{
	static const uint8_t v6[16], v4[16] = {[10] = 0xff, [11] = 0xff};

	return !memcmp(ep->ip, v6, 16) || !memcmp(ep->ip, v4, 16);
}

static struct ash_error read_address(const struct ash_conf *conf, const char *key,
				     struct ash_endpoint *ret_ep)
{
	struct ash_error err = {0};

	if (!ash_endpoint_parse(ash_conf_get(conf, key, ""), 7072, ret_ep, &err))
		return ash_error_ok();
	/* A name that is not known now may be in a moment: that is worth another try. */
	if (err.code != ASH_E_UNREACHABLE)
		err.code = ASH_E_USAGE;
	ash_error_wrap(&err, "--%s: ", key);
	return err;
}

static struct ash_error read_addresses(struct sds_options *opts)
{
	struct ash_error err;

	if (!ash_conf_get(&opts->conf, "listen", NULL))
		return ash_error_make(ASH_E_USAGE, "--listen is missing");
	err = read_address(&opts->conf, "listen", &opts->listen);
	if (ash_failed(&err))
		return err;
	opts->advertise = opts->listen;
	if (ash_conf_get(&opts->conf, "advertise", NULL))
		err = read_address(&opts->conf, "advertise", &opts->advertise);
	if (!ash_failed(&err) && is_any(&opts->advertise))
		err = ash_error_make(ASH_E_USAGE,
				     "a wildcard address is not reachable by peers; set "
				     "--advertise IP:PORT");
	return err;
}

static struct ash_error read_store_options(struct sds_options *opts)
{
	const char *size = ash_conf_get(&opts->conf, "checksum-cache", NULL);
	uint64_t memory = ash_memory_limit();
	char text[24];

	if (!ash_conf_switch(&opts->conf, "no-discard", &opts->no_discard))
		return ash_error_make(ASH_E_USAGE, "no-discard must be yes or no");
	opts->memory_bytes = memory;
	opts->cache_bytes = memory / CACHE_DEFAULT_DIVISOR;
	if (size && ash_size_parse(size, &opts->cache_bytes))
		return ash_error_make(ASH_E_USAGE,
				      "--checksum-cache: \"%s\" is not a size such as 4GiB", size);
	if (opts->cache_bytes > memory)
		return ash_error_make(ASH_E_USAGE,
				      "--checksum-cache exceeds the memory limit of %s",
				      ash_size_format(memory, text, sizeof(text)));
	if (size && opts->cache_bytes && opts->cache_bytes < CACHE_SMALL_BYTES)
		ash_log(ASH_LOG_WARN,
			"event=checksum_cache_small size=\"%s\" note=\"most reads will need a second "
			"disk access; a number without a unit is bytes, so write a size such as 4GiB\"",
			ash_size_format(opts->cache_bytes, text, sizeof(text)));
	return ash_error_ok();
}

static struct ash_error read_rdma_memory(struct sds_options *opts)
{
	const char *size = ash_conf_get(&opts->conf, "rdma-memory", NULL);

	opts->rdma_bytes = opts->memory_bytes / RDMA_DEFAULT_DIVISOR;
	if (size &&
	    (ash_size_parse(size, &opts->rdma_bytes) || opts->rdma_bytes >> 20 < RDMA_MIN_MIB))
		return ash_error_make(ASH_E_USAGE,
				      "--rdma-memory: \"%s\" is not a size of at least %uMiB", size,
				      RDMA_MIN_MIB);
	return ash_error_ok();
}

static struct ash_error read_confirm_options(struct sds_options *opts)
{
	bool all, none = ash_conf_is_flag(&opts->conf, "no-read-confirm");

	if (!ash_conf_switch(&opts->conf, "read-confirm", &all))
		return ash_error_make(ASH_E_USAGE, "read-confirm must be yes or no");
	if (none && ash_conf_is_flag(&opts->conf, "read-confirm"))
		return ash_error_make(ASH_E_USAGE,
				      "give either --read-confirm or --no-read-confirm");
	if (none || ash_conf_get(&opts->conf, "read-confirm", NULL))
		opts->read_confirm = all && !none ? SDS_CONFIRM_ALL : SDS_CONFIRM_NONE;
	return ash_error_ok();
}

static struct ash_error read_exit_options(struct sds_options *opts)
{
	const char *text = ash_conf_get(&opts->conf, "after-pid", NULL);
	char *end;
	long pid;

	opts->report_exit = ash_conf_is_flag(&opts->conf, "report-exit");
	if (!text)
		return ash_error_ok();
	pid = strtol(text, &end, 10);
	if (!opts->report_exit || *end || pid <= 0 || pid > INT_MAX)
		return ash_error_make(ASH_E_USAGE,
				      "--after-pid takes a process ID and needs --report-exit");
	opts->after_pid = (pid_t)pid;
	return ash_error_ok();
}

struct ash_error sds_options_read(int argc, char **argv, struct sds_options *ret_opts)
{
	struct sds_options *opts = ret_opts;
	struct ash_error err;

	memset(opts, 0, sizeof(*opts));
	err = ash_options_read(&sds_program, argc, argv, &opts->conf);
	opts->help = ash_conf_is_flag(&opts->conf, "help");
	opts->version = ash_conf_is_flag(&opts->conf, "version");
	opts->grow = ash_conf_get(&opts->conf, "grow", NULL);
	if (ash_failed(&err) || opts->help || opts->version || opts->grow)
		return err;
	ash_conf_keep_state_dir(&opts->conf, ash_conf_get(&opts->conf, "conf", NULL), STATE_DIR,
				"uuid");
	opts->name = ash_conf_get(&opts->conf, "name", NULL);
	opts->state_dir = ash_conf_get(&opts->conf, "state-dir", NULL);
	opts->run_dir = ash_conf_get(&opts->conf, "run-dir", NULL);
	opts->mdms = ash_conf_get(&opts->conf, "mdm", NULL);
	if (strlen(opts->state_dir) > PATH_ROOM || strlen(opts->run_dir) > PATH_ROOM)
		return ash_error_make(ASH_E_USAGE,
				      "--state-dir and --run-dir may have %u characters at most",
				      PATH_ROOM);
	err = read_exit_options(opts);
	if (ash_failed(&err) || opts->report_exit)
		return err;
	err = read_confirm_options(opts);
	if (!ash_failed(&err))
		err = read_store_options(opts);
	if (!ash_failed(&err))
		err = read_rdma_memory(opts);
	if (ash_failed(&err))
		return err;
	if (opts->name) {
		err = ash_name_check("SDS", opts->name);
		if (ash_failed(&err)) {
			err.code = ASH_E_USAGE;
			return err;
		}
	}
	err = ash_transport_opts_read(&opts->conf, &opts->transport);
	if (!ash_failed(&err))
		err = read_addresses(opts);
	return ash_failed(&err) ? err : sds_options_read_reactors(opts);
}

void sds_options_done(struct sds_options *opts)
{
	ash_conf_done(&opts->conf);
}
