// SPDX-License-Identifier: MIT
/* The commands that only read: snapshot diff and snapshot export. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "sdc/transfer/transfer.h"
#include "cli/transfer/verbs.h"
#include "common/base/size.h"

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
	{.name = "json", .type = CLI_ABSENT},
	{0},
};

static void open_sources(struct cli_transfer *t)
{
	const char *name = cli_text(t->args, "snapshot"), *from = cli_text(t->args, "from");
	const Pb__Volume *v = cli_transfer_find(t, name);
	const Pb__Volume *base = *from ? cli_transfer_find(t, from) : NULL;

	if (v && base && (base == v || base->vtree != v->vtree))
		t->err = ash_error_make(
			ASH_E_STATE, "--from %s: expected another snapshot in the tree of \"%s\"",
			from, name);
	cli_transfer_open_source(t, CLI_SIDE_SOURCE, name);
	if (base)
		cli_transfer_open_source(t, CLI_SIDE_BASE, from);
}

/* Ranges are printed as they arrive: there can be hundreds of millions. */
struct listing {
	const struct cli_args *args;
	struct ash_change run;
	uint64_t offset, changed_bytes;
};

static struct ash_error list_change(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct listing *l = arg;
	const char *type = l->run.kind == ASH_CHANGED_ZERO ? "zero" : "data";
	FILE *out = l->args->out;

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
	return cli_io_status("printing", ferror(out) ? -EPIPE : 0);
}

int cli_snapshot_diff(const struct cli_args *a)
{
	struct listing listing = {.args = a};
	struct cli_transfer t;
	struct cli_delta delta;
	char size[24];
	int status;

	cli_transfer_begin(&t, a);
	open_sources(&t);
	if (!cli_transfer_ok(&t))
		return cli_transfer_end(&t);
	delta = cli_transfer_delta(&t);
	fputs(a->json ? "{\"ranges\": [" : "          OFFSET            BYTES  TYPE\n", a->out);
	t.err = cli_delta_walk(&delta, list_change, &listing);
	list_change(&listing, delta.size_bytes, &(struct ash_change){0});
	cli_transfer_verify_sources(&t);
	status = cli_transfer_end(&t);
	if (status)
		return status;
	if (a->json)
		fprintf(a->out, "\n], \"changed_bytes\": %" PRIu64 "}\n", listing.changed_bytes);
	else
		fprintf(a->out, "%s changed\n",
			ash_size_format(listing.changed_bytes, size, sizeof(size)));
	return cli_written(a);
}

static void check_base(struct cli_transfer *t)
{
	const Pb__Volume *v = cli_transfer_find(t, cli_text(t->args, "snapshot"));
	const Pb__Volume *base = cli_transfer_find(t, cli_text(t->args, "from"));

	if (!v || !base)
		return;
	if (!cli_is_pristine(base))
		t->err = ash_error_make(
			ASH_E_STATE,
			"--from %s: the base must be a snapshot that was never mapped writable",
			base->name);
	else if (base->size > v->size)
		t->err = ash_error_make(ASH_E_STATE, "--from %s: the base is larger than \"%s\"",
					base->name, v->name);
}

static void describe(struct cli_transfer *t, enum cli_side side, char *id, char *name)
{
	const Pb__Volume *v;

	if (!t->side[side].id)
		return;
	v = cli_find(t->map->volumes, t->map->n_volumes, t->side[side].id);
	if (!v) /* cli_transfer_verify_sources() reports it */
		return;
	cli_content_id(t->map, v, id);
	snprintf(name, ASH_NAME_MAX + 1, "%s", v->name);
}

static struct ash_error write_extent(void *stream, const struct cli_extent *extent)
{
	return cli_stream_write(stream, extent);
}

static void write_stream(struct cli_transfer *t, FILE *file)
{
	struct cli_delta delta = cli_transfer_delta(t);
	struct cli_stream s = {.file = file, .size_bytes = delta.size_bytes};

	describe(t, CLI_SIDE_SOURCE, s.names.id, s.names.name);
	describe(t, CLI_SIDE_BASE, s.names.base_id, s.names.base_name);
	t->err = cli_stream_write_begin(&s);
	if (cli_transfer_ok(t))
		t->err = cli_delta_read(&delta, &t->meter, write_extent, &s);
	cli_transfer_verify_sources(t);
	if (cli_transfer_ok(t))
		t->err = cli_stream_write_end(&s);
	if (cli_transfer_ok(t) && fsync(fileno(file)) && errno != EINVAL && errno != EROFS)
		t->err = ash_error_make(ASH_E_STATE, "cannot sync the stream: %s", strerror(errno));
}

static void write_file(struct cli_transfer *t, const char *path)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	FILE *file = fd < 0 ? NULL : fdopen(fd, "w");

	if (!file) {
		t->err = ash_error_make(ASH_E_STATE, "cannot create %.200s: %s", path,
					strerror(errno));
		return;
	}
	write_stream(t, file);
	fclose(file);
	if (!cli_transfer_ok(t))
		unlink(path);
}

int cli_snapshot_export(const struct cli_args *a)
{
	const char *path = cli_text(a, "output");
	bool to_file = *path && strcmp(path, "-") != 0;
	struct cli_transfer t;
	char size[24];
	int status;

	cli_transfer_begin(&t, a);
	if (!to_file && isatty(fileno(a->out)))
		t.err = ash_error_make(ASH_E_USAGE,
				       "the stream is binary; redirect it or use --output FILE");
	if (cli_given(a, "from"))
		check_base(&t);
	open_sources(&t);
	if (cli_transfer_ok(&t) && to_file)
		write_file(&t, path);
	else if (cli_transfer_ok(&t))
		write_stream(&t, a->out);
	status = cli_transfer_end(&t);
	if (!status)
		fprintf(stderr, "\"%s\" exported, %s of data\n", cli_text(a, "snapshot"),
			ash_size_format(t.meter.data_bytes, size, sizeof(size)));
	return status;
}
