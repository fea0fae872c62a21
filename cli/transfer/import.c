// SPDX-License-Identifier: MIT
/* The commands that write: snapshot import and volume copy. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "cli/transfer/env.h"
#include "cli/transfer/verbs.h"
#include "sdc/transfer/stream_fd.h"

const struct cli_opt cli_import_opts[] = {
	{CLI_NAME_OPT("volume", "volume to create, or to update with an increment"),
	 .required = true, .bare = true},
	{.name = "input",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .bare = true,
	 .help = "stream to read (default: standard input)"},
	{CLI_NAME_OPT("name", "name of the imported snapshot (default: as exported)")},
	{CLI_NAME_OPT("pool", "storage pool of a new volume (default: the only one)")},
	{CLI_DOMAIN("domain of the pool")},
	{CLI_FORCE("discard changes to the volume that are in no snapshot")},
	{CLI_REPLACE},
	{CLI_LIKE},
	{.name = "skip-unreadable",
	 .type = CLI_FLAG,
	 .help = "accept an incomplete base, or an incomplete stream for --replace"},
	{0},
};

const struct cli_opt cli_copy_opts[] = {
	{CLI_NAME_OPT("volume", "volume or snapshot to copy"), .required = true, .bare = true},
	{CLI_NEW_NAME("name of the copy")},
	{CLI_NAME_OPT("pool", "storage pool of the copy (default: that of the source)")},
	{CLI_DOMAIN("domain of the pool")},
	{CLI_SKIP_UNREADABLE},
	{CLI_REPLACE},
	{CLI_LIKE},
	{0},
};

static struct ash_error import_from(struct cli_transfer *t, int fd,
				    struct ash_transfer_result *ret_result)
{
	const struct cli_args *a = t->args;
	struct ash_transfer_target target = {.volume = cli_text(a, "volume"),
					     .snapshot = cli_given(a, "name") ? cli_text(a, "name")
									      : NULL,
					     .force = cli_given(a, "force")};
	struct ash_stream_fd in;
	struct ash_error err;

	if (isatty(fd))
		return ash_error_make(ASH_E_USAGE, "pipe a stream in, or use --input FILE");
	err = cli_transfer_target(a, &target);
	if (ash_failed(&err))
		return err;
	ash_stream_fd_init(&in, fd, &t->env);
	err = ash_transfer_import(&t->env, &in.io, &target, ret_result);
	ash_stream_fd_done(&in);
	return err;
}

int cli_snapshot_import(const struct cli_args *a)
{
	const char *path = cli_text(a, "input");
	bool from_file = *path && strcmp(path, "-") != 0;
	/* Opening a FIFO waits for its writer, so signals are caught only afterwards. */
	int fd = from_file ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
	struct ash_transfer_result result = {0};
	struct cli_transfer t;
	struct ash_error err;
	int status;

	if (fd < 0) {
		err = ash_error_make(ASH_E_NOT_FOUND, "%.200s: %s", path, strerror(errno));
		return cli_fail(a, &err);
	}
	cli_transfer_init(&t, a);
	t.env.unreadable = cli_transfer_list_unreadable;
	err = import_from(&t, fd, &result);
	if (from_file)
		close(fd);
	status = cli_transfer_end(&t, &err);
	return status ? status
		      : cli_transfer_report(a, &result, result.snapshot, "imported into",
					    cli_text(a, "volume"));
}

int cli_volume_copy(const struct cli_args *a)
{
	const char *source = cli_text(a, "volume"), *name = cli_text(a, "name");
	struct ash_transfer_result result = {0};
	struct ash_transfer_target target = {.volume = name};
	struct ash_error err = cli_transfer_target(a, &target);
	struct cli_transfer t;
	int status;

	cli_transfer_init(&t, a);
	if (!ash_failed(&err))
		err = ash_transfer_copy(&t.env, source, &target, &result);
	status = cli_transfer_end(&t, &err);
	return status ? status : cli_transfer_report(a, &result, source, "copied to", name);
}
