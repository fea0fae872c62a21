// SPDX-License-Identifier: MIT
/* ashlar nbd */
#include "sdc/nbd/nbd.h"

#include "cli/core/cli.h"
#include "cli/core/transport.h"

static const struct cli_opt opts[] = {
	{.name = "volume",
	 .type = CLI_NAME,
	 .arg = "NAME",
	 .many = true,
	 .bare = true,
	 .required = true,
	 .help = "volume to export under its name; the first is the default export"},
	{.name = "socket", .type = CLI_TEXT, .arg = "PATH", .help = "UNIX socket to listen on"},
	{.name = "listen",
	 .type = CLI_TEXT,
	 .arg = "IP:PORT",
	 .help = "TCP address; without TLS, anybody who reaches it has access"},
	{.name = "tls-certificates",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "require TLS with X.509: ca-cert.pem, server-{cert,key}.pem"},
	{.name = "tls-psk",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .help = "require TLS with pre-shared keys, one USER:HEXKEY per line"},
	{.name = "insecure",
	 .type = CLI_FLAG,
	 .help = "allow plaintext beyond loopback on a secure cluster"},
	{.name = "sdc-name", .type = CLI_NAME, .arg = "NAME", .help = "identity of this client"},
	{.name = "guid", .type = CLI_GUID, .arg = "GUID", .help = "identity of this client"},
	{.name = "state-dir",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "directory that stores the client GUID"},
	{.name = "read-only", .type = CLI_FLAG, .help = "export read-only"},
	{.name = "io-timeout",
	 .type = CLI_NUMBER,
	 .arg = "MS",
	 .min = 1,
	 .max = UINT32_MAX,
	 .help = "fail all I/O once a request has waited this long (default: never)"},
	{CLI_TRANSPORT},
	{.name = "spin",
	 .type = CLI_NUMBER,
	 .arg = "US",
	 .max = 1000000,
	 .help = "busy-poll time before sleeping"},
	/* It serves until it is ended, and answers nothing. */
	{.name = "timeout", .type = CLI_ABSENT},
	{.name = "json", .type = CLI_ABSENT},
	{0},
};

static const char *text_or_null(const struct cli_args *a, const char *name)
{
	return cli_value(a, name)->text;
}

static int nbd(const struct cli_args *a)
{
	const struct cli_value *volumes = cli_value(a, "volume");
	struct ash_nbd_opts o = {
		.volumes = (const char *const *)volumes->list,
		.volume_count = volumes->count,
		.socket_path = text_or_null(a, "socket"),
		.listen = text_or_null(a, "listen"),
		.tls_certificates = text_or_null(a, "tls-certificates"),
		.tls_psk = text_or_null(a, "tls-psk"),
		.insecure = cli_given(a, "insecure"),
		.mdms = a->mdms,
		.guid = text_or_null(a, "guid"),
		.sdc_name = text_or_null(a, "sdc-name"),
		.state_dir = text_or_null(a, "state-dir"),
		.read_only = cli_given(a, "read-only"),
		.io_timeout_ms = (uint32_t)cli_number(a, "io-timeout"),
		.spin_us = (uint32_t)cli_number(a, "spin"),
	};
	struct ash_error err = cli_transport_apply(a);

	return ash_failed(&err) ? cli_fail(a, &err) : ash_nbd_main(&o);
}

const struct cli_verb cli_nbd_verbs[] = {
	{"nbd", "", "Export volumes over NBD until SIGTERM",
	 "The client identity comes from --guid or --sdc-name, then $ASHLAR_SDC_GUID or\n"
	 "$ASHLAR_SDC_NAME. Register the client (`ashlar sdc add`) and map the volumes to it\n"
	 "(`ashlar volume map`) first.",
	 "ashlar nbd --volume v1 --socket /run/v1.sock &", opts, nbd, NULL},
	{0},
};
