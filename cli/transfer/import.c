// SPDX-License-Identifier: MIT
/*
 * The commands that write: snapshot import and volume copy. Both fill a temporary volume and
 * publish it with one command, so a failure leaves the target as it was.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "sdc/transfer/transfer.h"
#include "cli/transfer/verbs.h"
#include "common/base/clean.h"
#include "common/base/size.h"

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
	{0},
};

static uint64_t choose_pool(struct cli_transfer *t, const Pb__Volume *source)
{
	const Pb__Pool *pool = NULL;

	if (!cli_transfer_ok(t))
		return 0;
	if (cli_given(t->args, "pool"))
		t->err = cli_find_pool(t->map, cli_text(t->args, "pool"),
				       cli_text(t->args, "protection-domain"), &pool);
	else if (source)
		return source->pool;
	else if (t->map->n_pools == 1)
		pool = t->map->pools[0];
	else
		t->err = ash_error_make(ASH_E_USAGE,
					"there are %zu storage pools; name one with --pool",
					t->map->n_pools);
	return pool ? pool->id : 0;
}

static void receive(struct cli_transfer *t, struct cli_stream *s)
{
	struct cli_extent extent = {0};
	struct cli_pump *pump;
	void *buffer;

	if (!cli_transfer_ok(t))
		return;
	buffer = ash_xcalloc(1, CLI_STREAM_DATA_MAX);
	pump = cli_pump_new(t->side[CLI_SIDE_TARGET].open);
	while (cli_transfer_ok(t)) {
		t->err = cli_stream_read(s, buffer, &extent);
		if (!cli_transfer_ok(t) || !extent.bytes)
			break;
		t->err = cli_pump_write(pump, &extent);
		cli_meter_advance(&t->meter, &extent);
	}
	t->err = cli_pump_finish(pump, &t->err);
	free(buffer);
	cli_transfer_close_target(t);
}

static void import_full(struct cli_transfer *t, struct cli_stream *s)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	Pb__CmdSnapshot c = PB__CMD_SNAPSHOT__INIT;
	const char *volume = cli_text(t->args, "volume");

	cli_transfer_require_free(t, volume, "a full stream creates a new volume");
	if (cli_transfer_ok(t) && !strcmp(volume, s->names.name))
		t->err = ash_error_make(ASH_E_EXISTS,
					"the snapshot is also called \"%s\"; rename it with --name",
					volume);
	cli_transfer_open_target(t, choose_pool(t, NULL), 0, s->size_bytes);
	receive(t, s);
	def.volume = t->side[CLI_SIDE_TARGET].id;
	def.name = s->names.name;
	def.origin = s->names.id;
	c.defs = &defs;
	c.n_defs = 1;
	c.read_only = true;
	cli_transfer_command(t, CLI_SIDE_TARGET, PB__COMMAND__C_SNAPSHOT, &c);
	cli_transfer_publish(t, volume);
}

/* Checks that the increment applies to @target and loses nothing. Returns the base's id. */
static uint64_t check_increment(struct cli_transfer *t, const struct cli_stream *s,
				const Pb__Volume *target)
{
	bool preserved = cli_given(t->args, "force");
	char id[CLI_STREAM_ID_BYTES];
	uint64_t base = 0;

	if (!target)
		return 0;
	for (size_t i = 0; i < t->map->n_volumes; i++) {
		const Pb__Volume *v = t->map->volumes[i];

		if (v == target || v->vtree != target->vtree || !cli_is_pristine(v))
			continue;
		cli_content_id(t->map, v, id);
		if (!strcmp(id, s->names.base_id) && v->size <= s->size_bytes)
			base = v->id;
		preserved |= v->layer == target->layer;
	}
	if (!base)
		t->err = ash_error_make(ASH_E_STATE,
					"wrong base: the stream has the changes since \"%s\", and "
					"\"%s\" has no unmodified import of that snapshot",
					s->names.base_name, target->name);
	else if (CLI_COUNT(t->map, mappings, volume, target->id))
		t->err = ash_error_make(ASH_E_IN_USE, "volume \"%s\" is mapped; unmap it first",
					target->name);
	else if (!preserved)
		t->err = ash_error_make(ASH_E_STATE,
					"volume \"%s\" may have changes that are in no snapshot; "
					"snapshot it first, or discard them with --force",
					target->name);
	return base;
}

static void import_increment(struct cli_transfer *t, struct cli_stream *s)
{
	const char *volume = cli_text(t->args, "volume");
	const Pb__Volume *target = cli_transfer_find(t, volume);
	Pb__CmdRevert c = PB__CMD_REVERT__INIT;
	uint64_t base = check_increment(t, s, target);

	if (!target)
		t->err = ash_error_make(ASH_E_NOT_FOUND,
					"volume \"%s\" not found, and the stream has only the "
					"changes since \"%s\"; import the full stream first",
					volume, s->names.base_name);
	cli_transfer_open_target(t, 0, base, s->size_bytes);
	receive(t, s);
	cli_transfer_refresh(t); /* hours may have passed */
	target = cli_transfer_find(t, volume);
	check_increment(t, s, target);
	c.volume = target ? target->id : 0;
	c.source = t->side[CLI_SIDE_TARGET].id;
	c.snapshot_name = s->names.name;
	c.snapshot_origin = s->names.id;
	c.snapshot_read_only = c.delete_source = true;
	cli_transfer_command(t, CLI_SIDE_TARGET, PB__COMMAND__C_REVERT, &c);
}

static int report(struct cli_transfer *t, const char *from, const char *done, const char *volume)
{
	int status = cli_transfer_end(t);
	char size[24];

	if (status)
		return status;
	if (t->args->json)
		return cli_show_json(t->args,
				     json_pack("{s:s, s:s, s:o}", "volume", volume, "source", from,
					       "data_bytes", cli_json_number(t->meter.data_bytes)));
	fprintf(t->args->out, "\"%s\" %s volume \"%s\", %s of data\n", from, done, volume,
		ash_size_format(t->meter.data_bytes, size, sizeof(size)));
	return cli_written(t->args);
}

int cli_snapshot_import(const struct cli_args *a)
{
	const char *path = cli_text(a, "input");
	struct cli_stream s = {.file = *path && strcmp(path, "-") != 0 ? fopen(path, "re") : stdin};
	struct cli_transfer t = {.args = a};

	if (!s.file)
		t.err = ash_error_make(ASH_E_NOT_FOUND, "%.200s: %s", path, strerror(errno));
	else if (isatty(fileno(s.file)))
		t.err = ash_error_make(ASH_E_USAGE, "pipe a stream in, or use --input FILE");
	else
		t.err = cli_stream_read_begin(&s);
	if (cli_transfer_ok(&t))
		cli_transfer_begin(&t, a);
	if (cli_given(a, "name"))
		snprintf(s.names.name, sizeof(s.names.name), "%s", cli_text(a, "name"));
	cli_transfer_require_free(&t, s.names.name, "choose another snapshot name with --name");
	if (cli_transfer_ok(&t))
		(*s.names.base_id ? import_increment : import_full)(&t, &s);
	if (s.file && s.file != stdin)
		fclose(s.file);
	return report(&t, s.names.name, "imported into", cli_text(a, "volume"));
}

int cli_volume_copy(const struct cli_args *a)
{
	const char *source = cli_text(a, "volume"), *name = cli_text(a, "name");
	struct cli_transfer t;
	struct cli_delta delta;
	uint64_t pool;

	cli_transfer_begin(&t, a);
	cli_transfer_require_free(&t, name, "choose another name for the copy");
	pool = choose_pool(&t, cli_transfer_find(&t, source));
	cli_transfer_open_source(&t, CLI_SIDE_SOURCE, source);
	delta = cli_transfer_delta(&t);
	cli_transfer_open_target(&t, pool, 0, delta.size_bytes);
	if (cli_transfer_ok(&t)) {
		struct cli_pump *pump = cli_pump_new(t.side[CLI_SIDE_TARGET].open);

		t.err = cli_delta_read(&delta, &t.meter, cli_pump_write, pump);
		t.err = cli_pump_finish(pump, &t.err);
	}
	cli_transfer_close_target(&t);
	cli_transfer_verify_sources(&t);
	cli_transfer_publish(&t, name);
	return report(&t, source, "copied to", name);
}
