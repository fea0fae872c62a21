// SPDX-License-Identifier: MIT
#include "sds/shell/options.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "common/base/name.h"
#include "common/base/size.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/memory.h"

#define CACHE_DEFAULT_DIVISOR 8u
#define PATH_ROOM 3000u /* leaves room for file names inside the directories */

const char sds_options_help[] =
	"Usage: ashlar-sds --listen IP[:PORT] [OPTION...]\n"
	"\n"
	"Ashlar data server (SDS): stores replicas on this host's disks and serves them to clients.\n"
	"\n"
	"  --listen IP:PORT     address for clients and other SDSs (port 7072)\n"
	"  --advertise IP:PORT  address to publish, if different from --listen\n"
	"  --mdm LIST           comma-separated MDM addresses (default: $ASHLAR_MDM, then\n"
	"                       127.0.0.1:6611)\n"
	"  --devices GLOB       paths to scan, such as '/dev/disk/by-id/nvme-*'; repeatable. Only\n"
	"                       disks labelled for this system are used. Paths given to\n"
	"                       `ashlar device add` are remembered without this option.\n"
	"  --reactors N|auto    I/O threads, which share the devices and use N consecutive ports\n"
	"                       (default auto: up to 4, by the CPUs and devices at start)\n"
	"  --cpus LIST          pin the reactors to these CPUs, such as 2,3\n"
	"  --checksum-cache SIZE  memory for the checksums of all devices; 1.2 GiB covers 1 TiB of\n"
	"                       data (default: an eighth of the memory)\n"
	"  --no-discard         do not pass freed space down to SSDs and sparse files\n"
	"  --read-confirm       confirm each read with the other replica; prevents stale reads\n"
	"                       if this SDS runs in a virtual machine that can be paused\n"
	"  --transport MODE     to other SDSs: auto (RDMA, else TCP), rdma or tcp; tcp also disables\n"
	"                       the RDMA listener (else $ASHLAR_TRANSPORT, else auto)\n"
	"  --rdma-traffic-class N  RoCE type of service byte: DSCP * 4 + ECN bits\n"
	"  --rdma-ack-timeout N    retransmit after 4.096 us * 2^N (16)\n"
	"  --rdma-credits N        receive buffers of 16 KiB per connection (32)\n"
	"  --rdma-max-sge N, --rdma-max-wr N, --rdma-max-reads N\n"
	"                       lower the adapter's limits\n"
	"  --state-dir DIR      node identity (/var/lib/ashlar/sds)\n"
	"  --run-dir DIR        pid file directory (/run/ashlar)\n"
	"  --name NAME          name in logs, in the pid file name and towards the MDM\n"
	"  --conf FILE          file of 'key = value' lines, keyed by option name;\n"
	"                       options override it\n"
	"  --grow PATH          extend a device to the size of its enlarged disk, then exit;\n"
	"                       its SDS must be stopped\n"
	"  -h, --help, -V, --version\n"
	"\n"
	"A new SDS waits until it is added to the system:\n"
	"  ashlar-sds --listen 10.0.0.1 --mdm 10.0.0.1,10.0.0.2,10.0.0.3\n"
	"  ashlar sds add --name sds1 --protection-domain pd1 --fault-set fs1 --address "
	"10.0.0.1:7072\n"
	"  ashlar device add --sds sds1 --pool pool1 --path /dev/nvme1n1\n"
	"\n"
	"SIGTERM stops it cleanly. Exit codes: 0 stopped, 1 failure, 2 usage.\n"
	"ASHLAR_LOG=error|warn|notice|info|debug sets the log level (stderr).\n";

static const char *const known[] = {"name",
				    "state-dir",
				    "run-dir",
				    "listen",
				    "advertise",
				    "mdm",
				    "devices",
				    "read-confirm",
				    "checksum-cache",
				    "no-discard",
				    "reactors",
				    "cpus",
				    ASH_TRANSPORT_KEYS,
				    NULL};

static const char *const lists[] = {"devices", NULL};

enum { OPT_HELP = 'h', OPT_VERSION = 'V', OPT_VALUE = 256, OPT_CONF, OPT_GROW };
static const struct option options[] = {
	{"name", required_argument, NULL, OPT_VALUE},
	{"state-dir", required_argument, NULL, OPT_VALUE},
	{"run-dir", required_argument, NULL, OPT_VALUE},
	{"listen", required_argument, NULL, OPT_VALUE},
	{"advertise", required_argument, NULL, OPT_VALUE},
	{"mdm", required_argument, NULL, OPT_VALUE},
	{"devices", required_argument, NULL, OPT_VALUE},
	{"reactors", required_argument, NULL, OPT_VALUE},
	{"cpus", required_argument, NULL, OPT_VALUE},
	{"checksum-cache", required_argument, NULL, OPT_VALUE},
	{"no-discard", no_argument, NULL, OPT_VALUE},
	{"read-confirm", no_argument, NULL, OPT_VALUE},
	{"transport", required_argument, NULL, OPT_VALUE},
	{"rdma-traffic-class", required_argument, NULL, OPT_VALUE},
	{"rdma-ack-timeout", required_argument, NULL, OPT_VALUE},
	{"rdma-credits", required_argument, NULL, OPT_VALUE},
	{"rdma-max-sge", required_argument, NULL, OPT_VALUE},
	{"rdma-max-wr", required_argument, NULL, OPT_VALUE},
	{"rdma-max-reads", required_argument, NULL, OPT_VALUE},
	{"conf", required_argument, NULL, OPT_CONF},
	{"grow", required_argument, NULL, OPT_GROW},
	{"help", no_argument, NULL, OPT_HELP},
	{"version", no_argument, NULL, OPT_VERSION},
	{NULL, 0, NULL, 0},
};

static struct ash_error read_flags(int argc, char **argv, struct sds_options *opts)
{
	const char *file = NULL;
	struct ash_error err;
	int opt, at = 0;

	optind = 0; /* starts getopt afresh: tests read more than one command line */
	opterr = 0;
	while ((opt = getopt_long(argc, argv, ":hV", options, &at)) != -1) {
		if (opt == OPT_HELP)
			opts->help = true;
		else if (opt == OPT_VERSION)
			opts->version = true;
		else if (opt == OPT_GROW && opts->grow)
			return ash_error_make(ASH_E_USAGE, "--grow takes one device at a time");
		else if (opt == OPT_GROW)
			opts->grow = optarg;
		else if (opt == OPT_CONF)
			file = optarg;
		else if (opt == OPT_VALUE)
			ash_conf_set_flag(&opts->conf, options[at].name, optarg ? optarg : "yes");
		else
			return ash_error_make(ASH_E_USAGE, "%s %s", argv[optind - 1],
					      opt == ':' ? "needs a value" : "is not an option");
	}
	if (opts->help || opts->version)
		return ash_error_ok();
	if (optind < argc)
		return ash_error_make(ASH_E_USAGE, "unexpected argument \"%s\"", argv[optind]);
	if (!file)
		return ash_error_ok();
	opts->conf.lists = lists;
	err = ash_conf_load(&opts->conf, file, known);
	if (!ash_failed(&err))
		ash_conf_keep_state_dir(&opts->conf, file, "/var/lib/ashlar/sds", "uuid");
	return err;
}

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
	opts->cache_bytes = memory / CACHE_DEFAULT_DIVISOR;
	if (size && ash_size_parse(size, &opts->cache_bytes))
		return ash_error_make(ASH_E_USAGE,
				      "--checksum-cache: \"%s\" is not a size such as 4GiB", size);
	if (opts->cache_bytes > memory)
		return ash_error_make(ASH_E_USAGE,
				      "--checksum-cache exceeds the memory limit of %s",
				      ash_size_format(memory, text, sizeof(text)));
	return ash_error_ok();
}

struct ash_error sds_options_read(int argc, char **argv, struct sds_options *ret_opts)
{
	struct sds_options *opts = ret_opts;
	struct ash_error err;

	memset(opts, 0, sizeof(*opts));
	err = read_flags(argc, argv, opts);
	if (ash_failed(&err) || opts->help || opts->version || opts->grow)
		return err;
	opts->name = ash_conf_get(&opts->conf, "name", NULL);
	opts->state_dir = ash_conf_get(&opts->conf, "state-dir", "/var/lib/ashlar/sds");
	opts->run_dir = ash_conf_get(&opts->conf, "run-dir", "/run/ashlar");
	opts->mdms = ash_conf_get(&opts->conf, "mdm", NULL);
	if (strlen(opts->state_dir) > PATH_ROOM || strlen(opts->run_dir) > PATH_ROOM)
		return ash_error_make(ASH_E_USAGE,
				      "--state-dir and --run-dir may have %u characters at most",
				      PATH_ROOM);
	if (!ash_conf_switch(&opts->conf, "read-confirm", &opts->read_confirm))
		return ash_error_make(ASH_E_USAGE, "read-confirm must be yes or no");
	err = read_store_options(opts);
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
