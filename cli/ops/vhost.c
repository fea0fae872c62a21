// SPDX-License-Identifier: MIT
/* ashlar vhost */
#include "sdc/vhost/vhost.h"

#include "cli/ops/front_end.h"

static const struct cli_opt opts[] = {
	{.name = "volume",
	 .type = CLI_NAME,
	 .arg = "NAME",
	 .many = true,
	 .bare = true,
	 .required = true,
	 .help = "volume to serve"},
	{.name = "socket",
	 .type = CLI_TEXT,
	 .arg = "PATH",
	 .many = true,
	 .help = "UNIX socket for the hypervisor; one per volume, in order"},
	{.name = "socket-dir",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "instead of --socket: serve each volume on DIR/VOLUME.sock"},
	CLI_FRONT_END_OPTS,
	{.name = "spin",
	 .type = CLI_NUMBER,
	 .arg = "US",
	 .max = 1000000,
	 .help = "poll busy queues this long before sleeping (default 50; 0 never polls)"},
	{0},
};

static int vhost(const struct cli_args *a)
{
	const struct cli_value *sockets = cli_value(a, "socket");
	struct ash_vhost_opts o = {
		.service = cli_front_end_opts(a),
		.sockets = (const char *const *)sockets->list,
		.socket_count = sockets->count,
		.socket_dir = cli_value(a, "socket-dir")->text,
	};
	struct ash_error err = cli_transport_apply(a);

	if (!cli_given(a, "spin"))
		o.service.spin_us = ASH_VHOST_SPIN_US;
	return ash_failed(&err) ? cli_fail(a, &err) : ash_vhost_main(&o);
}

const struct cli_verb cli_vhost_verbs[] = {
	{"vhost", "", "Serve volumes as vhost-user-blk devices until SIGTERM",
	 "The guest's memory must be shared. The client identity is chosen as for `ashlar nbd`.\n"
	 "Register the client (`ashlar sdc add`) and map the volumes to it (`ashlar volume map`)\n"
	 "first.",
	 "ashlar vhost v1 --socket /run/v1.sock &", opts, vhost, NULL},
	{0},
};
