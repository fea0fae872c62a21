// SPDX-License-Identifier: MIT
/* ashlar nbd */
#include "sdc/nbd/nbd.h"

#include "cli/ops/front_end.h"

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
	{.name = "tcp-write-back",
	 .type = CLI_FLAG,
	 .help = "answer TCP writes before they are durable; a power cut can lose them unreported"},
	{CLI_NAME_OPT(
		"changed-since",
		"offer the changes since this snapshot as qemu:dirty-bitmap:NAME; implies --read-only")},
	CLI_FRONT_END_OPTS,
	{.name = "spin",
	 .type = CLI_NUMBER,
	 .arg = "US",
	 .max = 1000000,
	 .help = "busy-poll time before sleeping"},
	{0},
};

static const char *text_or_null(const struct cli_args *a, const char *name)
{
	return cli_value(a, name)->text;
}

static int nbd(const struct cli_args *a)
{
	struct ash_nbd_opts o = {
		.service = cli_front_end_opts(a),
		.socket_path = text_or_null(a, "socket"),
		.listen = text_or_null(a, "listen"),
		.tls_certificates = text_or_null(a, "tls-certificates"),
		.tls_psk = text_or_null(a, "tls-psk"),
		.tcp_write_back = cli_given(a, "tcp-write-back"),
		.changed_since = text_or_null(a, "changed-since"),
	};
	struct ash_error err = cli_transport_apply(a);

	o.service.insecure = cli_given(a, "insecure");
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
