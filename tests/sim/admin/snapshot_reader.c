// SPDX-License-Identifier: MIT
/* The backup client. It runs only while needed, so that it does not sway later partition checks. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "tests/sim/admin/snapshots_int.h"

#define READ_BYTES (128UL << 10)
#define READER_HOST 28

static void resume(struct snapshots *x, uint64_t ns)
{
	sim_in(x->c->w, &x->reader.next, ns);
}

static void finish(struct snapshots *x, bool again)
{
	x->reader.snapshot[0]->verify |= again;
	x->reader.closing = true;
	resume(x, again ? 50 * SIM_MS : 1);
}

/* Expected damage is tracked only for volumes that still exist. */
static bool may_be_damaged(const struct snapshots *x, const struct sdc_io *io)
{
	const struct snapshot *s = x->reader.snapshot[0];
	const struct sim_counters *n = &x->c->w->n;

	if (x->c->volume_history[s->slot] != s->history)
		return n->medium_error || n->write_error || n->bitrot;
	return load_errors_expected(x->load, s->slot, io->offset / SIM_SECTOR,
				    (uint32_t)(io->bytes / SIM_SECTOR));
}

static void io_failed(struct snapshots *x, int status)
{
	struct reader *r = &x->reader;
	struct sdc_vol_info info;

	sdc_vol_info(r->vol[0], &info);
	if (!info.timed_out && !(x->lossy_log && status == -ESHUTDOWN))
		sim_fail(x->c->w, "snapshot", "%s: error %d at sector %llu", r->snapshot[0]->name,
			 status, (unsigned long long)(r->offset / SIM_SECTOR));
	finish(x, true);
}

static void read_next(struct snapshots *x);

static void read_done(struct sdc_io *io, int status)
{
	struct snapshots *x = io->owner;
	struct reader *r = &x->reader;

	if (status && !(status == -EIO && may_be_damaged(x, io))) {
		io_failed(x, status);
		return;
	}
	if (!status)
		image_see(r->snapshot[0]->image, io->offset / SIM_SECTOR, io->bytes / SIM_SECTOR,
			  r->data);
	r->offset += io->bytes;
	read_next(x);
}

/* Reads run past their extents, to span several layers. */
static void read_next(struct snapshots *x)
{
	struct reader *r = &x->reader;
	uint64_t bytes = sim_between(x->c->w, 1, READ_BYTES / SIM_SECTOR) * SIM_SECTOR;

	while (r->at < r->extents &&
	       (!r->extent[r->at].data || r->extent_offset + r->extent[r->at].bytes <= r->offset))
		r->extent_offset += r->extent[r->at++].bytes;
	if (r->at == r->extents) {
		x->c->w->n.snapshots_verified++;
		finish(x, false);
		return;
	}
	if (r->offset < r->extent_offset)
		r->offset = r->extent_offset;
	if (bytes > r->size - r->offset)
		bytes = r->size - r->offset;
	r->io = (struct sdc_io){.kind = SDC_READ,
				.offset = r->offset,
				.bytes = bytes,
				.iov = &r->io.iov1,
				.iovcnt = 1,
				.iov1 = {r->data, bytes},
				.done = read_done,
				.owner = x};
	sdc_submit(r->vol[0], &r->io);
}

static void listed(void *arg, int status, const struct sdc_extent *ext, unsigned n)
{
	struct snapshots *x = arg;
	struct reader *r = &x->reader;
	struct image *image = r->snapshot[0]->image;
	uint64_t lba = 0;

	if (status) {
		io_failed(x, status);
		return;
	}
	for (unsigned i = 0; i < n; lba += ext[i++].bytes / SIM_SECTOR) {
		if (ext[i].data)
			continue;
		if (ext[i].zeroed || !r->snapshot[1])
			image_see(image, lba, ext[i].bytes / SIM_SECTOR, NULL);
		else
			image_see_same(image, r->snapshot[1]->image, lba,
				       ext[i].bytes / SIM_SECTOR);
	}
	x->c->w->n.snapshot_diffs += r->snapshot[1] != NULL;
	r->extent = ash_xrealloc(r->extent, n * sizeof(*ext));
	memcpy(r->extent, ext, n * sizeof(*ext));
	r->extents = n;
	read_next(x);
}

/* ------------------------------------------------------------ opening and closing */

static void opened(void *arg, int result, struct sdc_vol *vol, const char *message)
{
	struct snapshots *x = arg;

	if (!result)
		x->reader.vol[x->reader.vol[0] != NULL] = vol;
	else if (result != -ETIMEDOUT && !x->lossy_log)
		sim_fail(x->c->w, "snapshot", "cannot open: error %d: %s", result,
			 message ? message : "");
	resume(x, result ? 50 * SIM_MS : 1);
}

static void closed(void *arg)
{
	resume(arg, 1);
}

static void mapped(void *arg, int code, uint64_t id)
{
	resume(arg, code ? 50 * SIM_MS : 1);
}

static void open_next(struct snapshots *x, const struct snapshot *s)
{
	const struct ash_map_volume *vol = ash_map_volume(x->c->map, s->id);
	Pb__CmdMap map = PB__CMD_MAP__INIT;

	if (!vol) {
		if (!x->lossy_log)
			sim_fail(x->c->w, "snapshot", "%s has disappeared", s->name);
		finish(x, false);
	} else if (ash_map_mapping(x->c->map, vol->node, x->reader.sdc.id)) {
		sdc_open(x->reader.sdc.core, s->name, true, 5000, opened, x);
	} else {
		map.volume = s->id;
		map.sdc = x->reader.sdc.id;
		map.read_only = true;
		snapshots_ask_map(x, &map, mapped);
	}
}

static void close_next(struct snapshots *x)
{
	struct reader *r = &x->reader;
	unsigned i = r->snapshot[1] != NULL;
	struct sdc_vol *vol = r->vol[i];

	r->vol[i] = NULL;
	if (vol) {
		sdc_close(vol, closed, x);
		return;
	}
	r->snapshot[i]->users--;
	r->snapshot[i] = NULL;
	resume(x, 1);
}

static void in_client(struct sim_item *item)
{
	struct snapshots *x = sim_container(item, struct snapshots, reader.item);
	struct reader *r = &x->reader;
	struct sdc_vol_info info;

	if (r->closing) {
		close_next(x);
	} else if (!r->vol[0] || (r->snapshot[1] && !r->vol[1])) {
		open_next(x, r->snapshot[r->vol[0] != NULL]);
	} else {
		sdc_vol_info(r->vol[0], &info);
		r->size = info.size_bytes;
		r->offset = r->extent_offset = r->at = 0;
		sdc_changed_blocks(r->vol[0], r->vol[1], 0, r->size, listed, x);
	}
}

static void dropped(struct sim_item *item)
{
}

static void choose(struct snapshots *x)
{
	struct snapshot *s = x->snapshot, *base = snapshots_pick(x);
	struct reader *r = &x->reader;

	while (!s->verify)
		if (++s == x->snapshot + SNAPSHOTS_MAX)
			return;
	s->verify = r->closing = false;
	s->users++;
	r->snapshot[0] = s;
	if (base == s || base->history != s->history || x->stopped)
		return;
	base->users++;
	r->snapshot[1] = base;
}

static void on_next(struct sim_event *event)
{
	struct snapshots *x = sim_container(event, struct snapshots, reader.next);
	struct reader *r = &x->reader;

	if (!r->snapshot[0])
		choose(x);
	if (r->snapshot[0] && !r->sdc.p)
		sim_sdc_start(&r->sdc);
	if (r->snapshot[0])
		sim_proc_push(r->sdc.p, &r->item);
	else if (x->stopped)
		sim_sdc_kill(&r->sdc);
}

void reader_kick(struct snapshots *x)
{
	if (!x->reader.snapshot[0])
		resume(x, 1);
}

void reader_init(struct snapshots *x)
{
	struct reader *r = &x->reader;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdSdcAdd add = PB__CMD_SDC_ADD__INIT;

	r->next.fn = on_next;
	r->item = (struct sim_item){.run = in_client, .drop = dropped};
	r->data = ash_xcalloc(1, READ_BYTES);
	r->sdc.c = x->c;
	r->sdc.host = (struct sim_host){.w = x->c->w, .name = "backup", .index = READER_HOST};
	sim_host_boot(&r->sdc.host);
	sim_draw_bytes(x->c->w, r->sdc.guid, sizeof(r->sdc.guid));
	add.name = r->sdc.host.name;
	add.guid = (ProtobufCBinaryData){sizeof(r->sdc.guid), r->sdc.guid};
	cmd.c_case = PB__COMMAND__C_SDC_ADD;
	cmd.sdc_add = &add;
	r->sdc.id = sim_admin(x->c, &cmd, NULL);
}

void reader_done(struct snapshots *x)
{
	free(x->reader.data);
	free(x->reader.extent);
}
