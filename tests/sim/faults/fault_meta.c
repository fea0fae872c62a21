/* SPDX-License-Identifier: MIT */
/* What a store keeps for itself: the disk refuses it, cannot read it, or loses its cache. */
#include "tests/sim/faults/faults_int.h"
#include "tests/sim/world/medium.h"

static void on_death(struct sim_event *event)
{
	struct meta_fault *m = sim_container(event, struct meta_fault, death);

	m->label_late = true;
	fault_crash(m->f, m->s, false, true);
}

static uint64_t some_time(struct sim_world *w)
{
	return w->now + 5 * SIM_S + sim_below(w, 20 * SIM_S);
}

/* Does this copy of the label say that the block there never counted? */
static bool names(const struct meta_fault *m, uint64_t label_offset)
{
	uint64_t position = (m->place - m->geo.journal_offset) / SIM_PAGE;
	struct sds_label_full label;
	uint8_t page[SIM_PAGE];

	sim_disk_peek(m->s->disk[m->disk], label_offset, page);
	if (sds_label_decode(page, &label))
		return false;
	for (uint64_t seq = label.refused; seq < label.refused_end; seq++)
		if (seq % m->geo.journal_blocks == position)
			return true;
	return false;
}

/* A store can do without a block of its journal only if its label says that it never counted. It
 * may not say so if there was an error of the label, too, or no time to write it. */
static void look_at_label(struct meta_fault *m)
{
	bool journal = m->place >= m->geo.journal_offset && m->place < m->geo.table_offset;

	if (m->label_late && m->until == UINT64_MAX && journal && !names(m, SDS_LABEL_A_OFFSET) &&
	    !names(m, SDS_LABEL_B_OFFSET))
		m->until = some_time(m->s->c->w);
}

/* For good, as far as the clients see, where a store can do without. */
static void mark_place(struct meta_fault *m, uint64_t place)
{
	struct sim_world *w = m->s->c->w;
	bool spare = place < m->geo.table_offset || place >= m->geo.csum_offset;

	w->journal_worn |= place >= m->geo.journal_offset && place < m->geo.table_offset;
	m->place = place;
	m->until = spare && m->writing ? UINT64_MAX : some_time(w);
}

static bool decide(struct meta_fault *m, unsigned kind, uint64_t offset, uint64_t bytes)
{
	struct sim_world *w = m->s->c->w;
	bool flush = kind == ASH_DISK_FLUSH;

	if (m->wears_journal && kind == ASH_DISK_WRITE && offset >= m->geo.journal_offset &&
	    offset < m->geo.table_offset) {
		m->wears_journal = false;
		m->writing = true;
		w->n.meta_error++;
		mark_place(m, offset);
	}
	if (!flush && m->place >= offset && m->place < offset + bytes && w->now < m->until) {
		if (kind == ASH_DISK_READ)
			look_at_label(m);
		return true;
	}
	if (!m->left || !sim_chance(w, flush ? 500 : 100))
		return false;
	m->left--;
	m->label_late |= !flush && offset < m->geo.journal_offset;
	m->writing = kind == ASH_DISK_WRITE;
	w->n.meta_error++;
	sim_trace(w, "event=meta_error disk=%s kind=%u offset=%llu",
		  sim_disk_path(m->s->disk[m->disk]), kind, (unsigned long long)offset);
	if (!flush && sim_chance(w, 300))
		mark_place(m, offset + sim_below(w, bytes / SIM_PAGE) * SIM_PAGE);
	/* Its process may die of something else before it can tell anybody. */
	if (sim_chance(w, 250) && !sim_scheduled(&m->death))
		sim_in(w, &m->death, SIM_MS + sim_below(w, 4 * SIM_MS));
	return true;
}

static bool fails(void *arg, unsigned kind, uint64_t offset, uint64_t bytes)
{
	struct meta_fault *m = arg;

	if ((kind != ASH_DISK_FLUSH && offset >= m->geo.data_offset) ||
	    !decide(m, kind, offset, bytes))
		return false;
	/* A device that failed comes back as one whose cache was lost, whatever it was. */
	if (kind != ASH_DISK_READ)
		checks_disk_going(m->f->checks, m->s, m->disk);
	return true;
}

/* One disk in each seed. */
void fault_meta_error(struct faults *f, struct sim_sds *s)
{
	struct meta_fault *m = &f->meta;
	struct sim_world *w = f->c->w;

	if (fault_has_rot(f) && s->index == f->rot_sds)
		return;
	if (!m->s) {
		m->s = s;
		m->disk = (unsigned)sim_below(w, f->c->shape.disks);
		if (sds_geo_compute(f->c->shape.disk_bytes, NULL, &m->geo))
			return;
		sim_disk_fail(s->disk[m->disk], fails, m);
	}
	m->left += (unsigned)sim_between(w, 1, 3);
	sim_trace(w, "event=meta_errors sds=%s left=%u", m->s->host.name, m->left);
}

void faults_wear_journal(struct faults *f, struct sim_sds *s)
{
	struct meta_fault *m = &f->meta;

	m->s = s;
	m->wears_journal = true;
	if (!sds_geo_compute(f->c->shape.disk_bytes, NULL, &m->geo))
		sim_disk_fail(s->disk[0], fails, m);
}

void fault_meta_init(struct faults *f)
{
	f->meta.f = f;
	f->meta.place = UINT64_MAX;
	f->meta.death.fn = on_death;
}

void fault_meta_cancel(struct faults *f)
{
	sim_cancel(f->c->w, &f->meta.death);
	if (f->meta.s)
		sim_disk_fail(f->meta.s->disk[f->meta.disk], NULL, NULL);
}
