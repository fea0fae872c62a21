// SPDX-License-Identifier: MIT
/* The commands that write: snapshot import and volume copy. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "cli/transfer/env.h"
#include "cli/transfer/verbs.h"
#include "common/base/clean.h"
#include "common/base/real_name.h"
#include "common/base/size.h"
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
	{0},
};

const struct cli_opt cli_copy_opts[] = {
	{CLI_NAME_OPT("volume", "volume or snapshot to copy"), .required = true, .bare = true},
	{CLI_NEW_NAME("name of the copy")},
	{CLI_NAME_OPT("pool", "storage pool of the copy (default: that of the source)")},
	{CLI_DOMAIN("domain of the pool")},
	{CLI_SKIP_UNREADABLE},
	{0},
};

/* Leaves *@ret_pool alone without --pool. */
static struct ash_error find_pool(const struct cli_args *a, uint64_t *ret_pool)
{
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply = cli_given(a, "pool") ? cli_query_layout(a, "map", &err) : NULL;
	const Pb__Pool *pool;

	if (!reply)
		return err;
	err = cli_find_pool(reply->query->map, cli_text(a, "pool"),
			    cli_text(a, "protection-domain"), &pool);
	if (!ash_failed(&err))
		*ret_pool = pool->id;
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

static int report(const struct cli_args *a, const struct ash_transfer_result *result,
		  const char *from, const char *done, const char *volume)
{
	ash_auto_free char *shown = NULL;
	char size[24], losses[80];

	if (a->json)
		return cli_show_json(
			a, json_pack("{s:s, s:s, s:o, s:o}", "volume", volume, "source", from,
				     "data_bytes", cli_json_number(result->progress.data_bytes),
				     "unreadable_bytes",
				     cli_json_number(result->progress.unreadable_bytes)));
	shown = ash_names_display(ash_xstrdup(from));
	fprintf(a->out, "\"%s\" %s volume \"%s\", %s of data%s\n", shown, done,
		ash_name_display(volume).text,
		ash_size_format(result->progress.data_bytes, size, sizeof(size)),
		cli_transfer_losses(result, losses, sizeof(losses)));
	return cli_written(a);
}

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
	err = find_pool(a, &target.pool);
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
	err = import_from(&t, fd, &result);
	if (from_file)
		close(fd);
	status = cli_transfer_end(&t, &err);
	return status ? status
		      : report(a, &result, result.snapshot, "imported into", cli_text(a, "volume"));
}

int cli_volume_copy(const struct cli_args *a)
{
	const char *source = cli_text(a, "volume"), *name = cli_text(a, "name");
	struct ash_transfer_result result = {0};
	uint64_t pool = 0;
	struct ash_error err = find_pool(a, &pool);
	struct cli_transfer t;
	int status;

	cli_transfer_init(&t, a);
	if (!ash_failed(&err))
		err = ash_transfer_copy(&t.env, source, name, pool, &result);
	status = cli_transfer_end(&t, &err);
	return status ? status : report(a, &result, source, "copied to", name);
}
