// SPDX-License-Identifier: MIT
/* The commands that only read: snapshot diff and snapshot export. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "cli/transfer/env.h"
#include "cli/transfer/verbs.h"
#include "common/base/size.h"
#include "sdc/transfer/stream_fd.h"

#define SNAPSHOT_OPT CLI_SUBJECT("snapshot", "snapshot, or a volume as it is now")
#define FROM_OPT CLI_NAME_OPT("from", "only the changes since this snapshot of the same tree")

const struct cli_opt cli_diff_opts[] = {{SNAPSHOT_OPT}, {FROM_OPT}, {0}};

const struct cli_opt cli_export_opts[] = {
	{SNAPSHOT_OPT},
	{FROM_OPT},
	{.name = "output",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .bare = true,
	 .help = "file to create (default: standard output)"},
	{CLI_SKIP_UNREADABLE},
	{.name = "json", .type = CLI_ABSENT},
	{0},
};

static struct ash_transfer_source source_of(const struct cli_args *a)
{
	return (struct ash_transfer_source){cli_text(a, "snapshot"),
					    cli_given(a, "from") ? cli_text(a, "from") : NULL};
}

/* Ranges are printed as they arrive: there can be hundreds of millions. */
struct listing {
	const struct cli_args *args;
	struct ash_change run;
	uint64_t offset, changed_bytes;
	bool begun;
};

static struct ash_error list_change(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct listing *l = arg;
	const char *type = l->run.kind == ASH_CHANGED_ZERO ? "zero" : "data";
	FILE *out = l->args->out;

	if (!l->begun)
		fputs(l->args->json ? "{\"ranges\": ["
				    : "          OFFSET            BYTES  TYPE\n",
		      out);
	l->begun = true;
	if (change->kind == l->run.kind) {
		l->run.bytes += change->bytes;
		return ash_error_ok();
	}
	if (l->run.kind != ASH_UNCHANGED) {
		if (l->args->json)
			fprintf(out,
				"%s\n  {\"offset\": %" PRIu64 ", \"bytes\": %" PRIu64
				", \"type\": \"%s\"}",
				l->changed_bytes ? "," : "", l->offset, l->run.bytes, type);
		else
			fprintf(out, "%16" PRIu64 " %16" PRIu64 "  %s\n", l->offset, l->run.bytes,
				type);
		l->changed_bytes += l->run.bytes;
	}
	l->run = *change;
	l->offset = offset;
	if (ferror(out))
		return ash_error_make(ASH_E_STATE, "printing failed: %s", strerror(EPIPE));
	return ash_error_ok();
}

int cli_snapshot_diff(const struct cli_args *a)
{
	struct ash_transfer_source source = source_of(a);
	struct listing listing = {.args = a};
	struct cli_transfer t;
	struct ash_error err;
	char size[24];
	int status;

	cli_transfer_init(&t, a);
	err = ash_transfer_diff(&t.env, &source, list_change, &listing);
	if (!ash_failed(&err)) /* ends the last range */
		err = list_change(&listing, 0, &(struct ash_change){0});
	status = cli_transfer_end(&t, &err);
	if (status)
		return status;
	if (a->json)
		fprintf(a->out, "\n], \"changed_bytes\": %" PRIu64 "}\n", listing.changed_bytes);
	else
		fprintf(a->out, "%s changed\n",
			ash_size_format(listing.changed_bytes, size, sizeof(size)));
	return cli_written(a);
}

static struct ash_error export_to(struct cli_transfer *t, int fd,
				  struct ash_transfer_result *ret_result)
{
	struct ash_transfer_source source = source_of(t->args);
	struct ash_stream_fd out;
	struct ash_error err;

	ash_stream_fd_init(&out, fd, &t->env);
	err = ash_transfer_export(&t->env, &source, &out.io, ret_result);
	ash_stream_fd_done(&out);
	if (!ash_failed(&err) && fsync(fd) && errno != EINVAL && errno != EROFS)
		return ash_error_make(ASH_E_STATE, "cannot sync the stream: %s", strerror(errno));
	return err;
}

static struct ash_error export_file(struct cli_transfer *t, const char *path,
				    struct ash_transfer_result *ret_result)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	struct ash_error err;

	if (fd < 0)
		return ash_error_make(ASH_E_STATE, "cannot create %.200s: %s", path,
				      strerror(errno));
	err = export_to(t, fd, ret_result);
	close(fd);
	if (ash_failed(&err))
		unlink(path);
	return err;
}

int cli_snapshot_export(const struct cli_args *a)
{
	const char *path = cli_text(a, "output");
	struct ash_transfer_result result = {0};
	struct cli_transfer t;
	struct ash_error err;
	int status;

	cli_transfer_init(&t, a);
	if (*path && strcmp(path, "-") != 0)
		err = export_file(&t, path, &result);
	else if (isatty(fileno(a->out)))
		err = ash_error_make(ASH_E_USAGE,
				     "the stream is binary; redirect it or use --output FILE");
	else
		err = export_to(&t, fileno(a->out), &result);
	status = cli_transfer_end(&t, &err);
	if (!status)
		cli_transfer_report_export(&result, cli_text(a, "snapshot"));
	return status;
}
