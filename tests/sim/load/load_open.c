/* SPDX-License-Identifier: MIT */
/* Volumes are opened and closed, clients start and die, the operator takes volumes away. */
#include <errno.h>
#include <string.h>

#include "tests/sim/load/load_int.h"

static void reopen_in(struct handle *h, uint64_t ns)
{
	sim_in(h->load->c->w, &h->reopen, ns);
}

static void note_open(struct handle *h)
{
	struct sdc_vol_info info;

	sdc_vol_info(h->vol, &info);
	h->epoch = info.epoch;
	memset(h->served, 0, sizeof(h->served));
}

static void displace_earlier_opens(struct handle *h)
{
	struct load *load = h->load;

	if (h->epoch > load->newest_epoch)
		load->newest_epoch = h->epoch;
	h->displaced_ns = 0;
	for (unsigned i = 0; i < load->c->shape.sdcs; i++) {
		struct handle *other = &load->handle[i][h->volume];

		if (other->epoch >= load->newest_epoch || other->displaced_ns)
			continue;
		other->displaced_ns = load->c->w->now;
		hist_client_fenced(load->c->history, i, load->c->volume_history[h->volume]);
	}
}

bool load_is_displaced(const struct handle *h)
{
	const struct sim_cluster *c = h->load->c;
	const struct ash_map_mapping *m =
		ash_map_mapping(c->map, c->volume_node[h->volume], h->sdc->id);

	return h->load->published[h->volume] && (!m || m->epoch > h->epoch);
}

static void opened(void *arg, int result, struct sdc_vol *vol, const char *message)
{
	struct handle *h = arg;
	struct load *load = h->load;

	h->opening = false;
	sim_trace(load->c->w, "event=open sdc=%s volume=%u result=%d", h->sdc->host.name, h->volume,
		  result);
	if (result && h->revoked)
		return;
	if (result == -ETIMEDOUT || (result && load->published[h->volume])) {
		reopen_in(h, 100 * SIM_MS);
		return;
	}
	if (result) {
		sim_fail(load->c->w, "errors", "%s cannot open volume %u: error %d: %s",
			 h->sdc->host.name, h->volume, result, message ? message : "");
		return;
	}
	h->vol = vol;
	h->over = false;
	note_open(h);
	if (load->published[h->volume])
		displace_earlier_opens(h);
	hist_opened(load->c->history, h->sdc->index, load->c->volume_history[h->volume]);
	h->losses = hist_losses(load->c->history, load->c->volume_history[h->volume]);
	/* A data server that lags may take a write of the old open until it hears of the new one,
	 * from the new client at the latest. Others that share the volume may see that happen. */
	if (!load->c->shape.shared[h->volume])
		hist_client_fenced(load->c->history, h->sdc->index,
				   load->c->volume_history[h->volume]);
	load_kick_slots(h);
	if (h->read_at != UINT64_MAX)
		load_push_slot(&h->slot[h->depth]);
}

static void closed(void *arg)
{
	struct handle *h = arg;

	h->vol = NULL;
	h->closing = false;
	if (h->renew && !h->revoked)
		reopen_in(h, sim_below(h->load->c->w, 100 * SIM_MS));
	h->renew = false;
}

static void push_handle(struct handle *h)
{
	if (h->queued || !h->sdc->p)
		return;
	h->queued = true;
	sim_proc_push(h->sdc->p, &h->item);
}

void load_reopen(struct handle *h)
{
	if (h->closing || h->revoked)
		return;
	h->closing = h->renew = true;
	push_handle(h);
}

static void handle_run(struct sim_item *item)
{
	struct handle *h = sim_container(item, struct handle, item);

	h->queued = false;
	if (h->closing) {
		sdc_close(h->vol, closed, h);
	} else if (!h->vol && !h->opening && !h->revoked) {
		h->opening = true;
		sdc_open(h->sdc->core, h->load->c->volume_name[h->volume], false, 5000, opened, h);
	}
}

static void handle_drop(struct sim_item *item)
{
	sim_container(item, struct handle, item)->queued = false;
}

static void on_reopen(struct sim_event *event)
{
	push_handle(sim_container(event, struct handle, reopen));
}

void load_start(struct load *load, struct sim_sdc *s)
{
	for (unsigned v = 0; v < load->c->shape.volumes; v++)
		if (load_mapped(load, s->index, v))
			reopen_in(&load->handle[s->index][v], sim_below(load->c->w, 3 * SIM_MS));
}

void load_killed(struct load *load, struct sim_sdc *s)
{
	for (unsigned v = 0; v < load->c->shape.volumes; v++) {
		struct handle *h = &load->handle[s->index][v];

		h->vol = NULL;
		h->opening = h->closing = h->renew = false;
		h->revoked |= load->published[v];
		h->read_at = UINT64_MAX;
		for (unsigned i = 0; i <= h->depth; i++) {
			load->done += h->slot[i].busy && !load->c->shape.sparse[v];
			h->slot[i].busy = false;
			h->slot[i].op = NULL;
			sim_cancel(load->c->w, &h->slot[i].think);
		}
		sim_cancel(load->c->w, &h->reopen);
	}
	hist_client_died(load->c->history, s->index);
}

void load_close_all(struct load *load)
{
	for (unsigned i = 0; i < sim_sdcs(load->c); i++)
		for (unsigned v = 0; v < load->c->shape.volumes; v++) {
			struct handle *h = &load->handle[i][v];

			if (!h->vol)
				continue;
			h->closing = true;
			push_handle(h);
		}
}

/* ------------------------------------------------------------ what the operator does */

void load_revoke(struct load *load, unsigned sdc, unsigned volume)
{
	load->handle[sdc][volume].revoked = true;
}

bool load_revoked(struct load *load, unsigned sdc, unsigned volume)
{
	struct handle *h = &load->handle[sdc][volume];

	if (h->vol && !h->closing) {
		h->closing = true;
		push_handle(h);
	}
	return !h->vol && !h->opening && !h->closing && !h->queued;
}

void load_set_access(struct load *load, unsigned sdc, unsigned volume, enum load_access access)
{
	load->handle[sdc][volume].access = access;
	load->handle[sdc][volume].access_ns = load->c->w->now;
}

void load_grant(struct load *load, unsigned sdc, unsigned volume)
{
	struct handle *h = &load->handle[sdc][volume];

	h->revoked = h->over = false;
	if (h->sdc->p)
		reopen_in(h, sim_below(load->c->w, 3 * SIM_MS));
}

void load_reopen_fixed_layouts(struct load *load)
{
	const struct sim_cluster *c = load->c;

	for (unsigned i = 0; i < c->shape.sdcs; i++)
		for (unsigned v = 0; v < c->shape.volumes; v++) {
			const struct ash_map_mapping *m =
				ash_map_mapping(c->map, c->volume_node[v], c->sdc[i].id);

			if (m && m->fixed_layout && load->handle[i][v].vol)
				load_reopen(&load->handle[i][v]);
		}
}

void load_set_published(struct load *load, unsigned volume, bool published)
{
	load->published[volume] = published;
	for (unsigned i = 0; i < load->c->shape.sdcs; i++)
		load->handle[i][volume].displaced_ns = 0;
}

bool load_was_fenced(const struct load *load, unsigned sdc, unsigned volume)
{
	const struct handle *h = &load->handle[sdc][volume];
	struct sdc_vol_info info = {0};

	if (h->vol && !h->closing)
		sdc_vol_info(h->vol, &info);
	return info.dead;
}

struct sdc_vol *load_volume(const struct load *load, unsigned sdc, unsigned volume)
{
	return load->handle[sdc][volume].closing ? NULL : load->handle[sdc][volume].vol;
}

/* ------------------------------------------------------------ two processes of one client */

static struct handle *twin_of(struct load *load, unsigned volume)
{
	return &load->handle[load->c->shape.sdcs][volume];
}

void load_twin_comes(struct load *load, unsigned volume)
{
	struct handle *h = &load->handle[0][volume], *twin = twin_of(load, volume);

	h->rival = twin;
	twin->rival = h;
	load_grant(load, load->c->shape.sdcs, volume);
}

void load_twin_loses(struct load *load, unsigned volume)
{
	struct handle *h = &load->handle[0][volume];

	if (h->vol)
		load_reopen(h);
}

bool load_twin_leaves(struct load *load, unsigned volume)
{
	load_revoke(load, load->c->shape.sdcs, volume);
	if (!load_revoked(load, load->c->shape.sdcs, volume))
		return false;
	/* What it had then is over, whoever had it last. */
	if (load->handle[0][volume].opening)
		return false;
	load_twin_loses(load, volume);
	return true;
}

bool load_twin_over(struct load *load, unsigned volume)
{
	struct handle *h = &load->handle[0][volume];

	if (h->sdc->p && (!h->vol || h->closing))
		return false;
	h->rival = h->rival->rival = NULL;
	return true;
}

/* Data servers hear of an open with its first request at the latest: from then on the older open
 * gets nothing done there, nor does what it has on its way. */
void load_served(struct slot *s)
{
	struct handle *h = s->handle, *older = h->rival;
	struct load *load = h->load;

	if (s->op->kind == HIST_FLUSH)
		return;
	for (uint64_t c = s->op->lba / 2048; c <= (s->op->lba + s->op->sectors - 1) / 2048; c++) {
		if (older->epoch > h->epoch && older->served[c] && older->served[c] < s->began_ns)
			sim_fail(load->c->w, "twin",
				 "volume %u chunk %llu: #%llu of the older open was served, which "
				 "began after one of the newer open had ended",
				 h->volume, (unsigned long long)c, (unsigned long long)s->op->id);
		if (h->served[c] || older->epoch > h->epoch)
			continue;
		h->served[c] = load->c->w->now;
		hist_range_fenced(load->c->history, older->sdc->index,
				  load->c->volume_history[h->volume], c * 2048, 2048);
	}
}

void load_init_handle(struct handle *h)
{
	h->reopen.fn = on_reopen;
	h->item = (struct sim_item){.run = handle_run, .drop = handle_drop};
}
