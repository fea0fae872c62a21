/* SPDX-License-Identifier: MIT */
#include "tests/sim/admin/change.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/gate.h"

#define LOOK_AGAIN (5 * SIM_MS)
#define ASK_AGAIN (50 * SIM_MS)

enum step {
	IDLE,
	LOCKED,
	UNMAP,	/* take it from the client */
	FENCED, /* until the MDM says that nothing of that client can be on its way */
	CLOSED, /* until the client has closed it */
	REMOVE,
	ALL_CLOSED,
	ADD,
	KNOWN, /* until the new volume is in the map */
	MAP,
	MOVE,	    /* move the mapping; the new holder opens without waiting for the fence */
	EXCLUSIVE,  /* the last client of a shared volume has it alone for a while */
	READ_ONLY,  /* make the client's mapping read-only */
	ENFORCED,   /* until every SDS has confirmed that */
	READ_WRITE, /* and writable again */
	TOLD,	    /* until the client knows */
	TWIN,	    /* two processes of one client use it */
	TWIN_LEAVES,
	TWIN_OVER, /* until the client has it again */
};

struct change {
	struct sim_cluster *c;
	struct load *load;
	enum step step;
	struct sim_event next;
	unsigned v, sdc; /* volume; client that it is taken from, or given to */
	uint64_t id;	 /* of the volume */
	bool forced;	 /* without waiting for the servers: the client is dead */
	unsigned to;	 /* client that a mapping moves to, or that keeps the volume */
	bool moved;
	unsigned made; /* volumes, for their names */
};

static void go(struct change *x, enum step step)
{
	x->step = step;
	sim_in(x->c->w, &x->next, 1);
}

static const struct ash_map_volume *volume_of(const struct change *x)
{
	return ash_map_volume_by_node(x->c->map, x->c->volume_node[x->v]);
}

/* ------------------------------------------------------------ commands */

static bool later(enum step step, int code)
{
	/* ASH_E_STATE: the pool's free space is unknown, as while it has unavailable PGs. */
	if (step == ADD && (code == ASH_E_CAPACITY || code == ASH_E_STATE))
		return true;
	if (step == EXCLUSIVE && code == ASH_E_STATE)
		return true;
	return code == ASH_E_UNREACHABLE || code == ASH_E_NOT_LEADER || code == ASH_E_INTERNAL ||
	       code == ASH_E_STALE;
}

/* Done; or it was done before, and the answer got lost. */
static bool is_done(enum step step, int code)
{
	if (step == UNMAP || step == REMOVE)
		return !code || code == ASH_E_NOT_FOUND;
	return !code || code == ASH_E_EXISTS;
}

static void map_next(struct change *x);

static void on_answer(void *arg, int code, uint64_t id)
{
	struct change *x = arg;
	struct sim_world *w = x->c->w;

	sim_trace(w, "event=change volume=%u step=%d code=%d", x->v, x->step, code);
	/* The pool is full: people then do as they are told, and make it thin. */
	if (x->step == ADD && code == ASH_E_CAPACITY)
		x->c->shape.thick[x->v] = false;
	if (later(x->step, code)) {
		sim_in(w, &x->next, ASK_AGAIN);
		return;
	}
	if (!is_done(x->step, code)) {
		sim_fail(w, "operator", "step %d of a change of volume %u: code %d", x->step, x->v,
			 code);
		return;
	}
	switch (x->step) {
	case UNMAP:
		go(x, FENCED);
		break;
	case MOVE:
		x->c->shape.mapped_to[x->v] = x->to;
		load_grant(x->load, x->to, x->v);
		go(x, FENCED);
		break;
	case EXCLUSIVE:
		x->step = MAP;
		sim_in(w, &x->next, sim_below(w, 2 * SIM_S));
		break;
	case READ_ONLY:
		go(x, ENFORCED);
		break;
	case READ_WRITE:
		go(x, TOLD);
		break;
	case REMOVE:
		go(x, ALL_CLOSED);
		break;
	case ADD:
		go(x, KNOWN);
		break;
	default:
		load_grant(x->load, x->sdc, x->v);
		map_next(x);
		break;
	}
}

static void ask(struct change *x, Pb__Command *cmd)
{
	sim_admin_ask(x->c, cmd, on_answer, x);
}

static void unmap(struct change *x)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdUnmap unmap = PB__CMD_UNMAP__INIT;

	unmap.volume = x->id;
	unmap.sdc = x->c->sdc[x->sdc].id;
	unmap.force = x->forced = !x->c->sdc[x->sdc].p;
	x->c->w->n.forced_unmap += x->forced;
	cmd.c_case = PB__COMMAND__C_UNMAP;
	cmd.unmap = &unmap;
	ask(x, &cmd);
}

/* Who has it alone has it as one that is not shared, until another client gets it, too. */
static bool has_others(const struct change *x)
{
	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		if (i != x->sdc &&
		    ash_map_mapping(x->c->map, x->c->volume_node[x->v], x->c->sdc[i].id))
			return true;
	return false;
}

static void map(struct change *x)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdMap map = PB__CMD_MAP__INIT;

	map.volume = x->id;
	map.sdc = x->c->sdc[x->sdc].id;
	map.shared = has_others(x);
	cmd.c_case = PB__COMMAND__C_MAP;
	cmd.map = &map;
	ask(x, &cmd);
}

static const struct ash_map_mapping *mapping_of(const struct change *x, unsigned sdc)
{
	return ash_map_mapping(x->c->map, x->c->volume_node[x->v], x->c->sdc[sdc].id);
}

static void move(struct change *x)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdMapMove move = PB__CMD_MAP_MOVE__INIT;

	move.volume = x->id;
	move.from_sdc = x->c->sdc[x->sdc].id;
	move.sdc = x->c->sdc[x->to].id;
	x->forced = false;
	cmd.c_case = PB__COMMAND__C_MAP_MOVE;
	cmd.map_move = &move;
	ask(x, &cmd);
}

static void set_mode(struct change *x, unsigned sdc, Pb__Toggle read_only, bool exclusive)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdMapSet set = PB__CMD_MAP_SET__INIT;

	set.mapping = mapping_of(x, sdc)->id;
	set.read_only = read_only;
	set.exclusive = exclusive;
	cmd.c_case = PB__COMMAND__C_MAP_SET;
	cmd.map_set = &set;
	ask(x, &cmd);
}

static void remove_volume(struct change *x)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdRemove remove = PB__CMD_REMOVE__INIT;

	remove.kind = PB__KIND__KIND_VOLUME;
	remove.id = x->id;
	remove.force = true;
	cmd.c_case = PB__COMMAND__C_REMOVE;
	cmd.remove = &remove;
	ask(x, &cmd);
}

static void add(struct change *x)
{
	struct sim_cluster *c = x->c;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;

	add.name = c->volume_name[x->v];
	add.pool = c->pool[c->shape.pool_of[x->v]];
	add.size = c->shape.first_bytes[x->v];
	add.thin = !x->c->shape.thick[x->v];
	cmd.c_case = PB__COMMAND__C_VOLUME_ADD;
	cmd.volume_add = &add;
	ask(x, &cmd);
}

/* ------------------------------------------------------------ what is waited for */

static bool fence_pending(const struct change *x)
{
	const struct ash_map_fence *f = NULL;

	while ((f = ash_map_next_fence(x->c->map, f ? f->id : 0)))
		if (f->node == x->c->volume_node[x->v] && f->sdc == x->c->sdc[x->sdc].id)
			return true;
	return false;
}

/* Nothing that the client has begun can have an effect from here on. */
static bool fenced(const struct change *x)
{
	if (mapping_of(x, x->sdc) || fence_pending(x))
		return false;
	/* Its last words may still arrive, until a server hears of the next client's open, or of
	 * the unmap. Only those see that who had the volume before, too. */
	if (!x->forced || !x->c->shape.shared[x->v])
		hist_client_fenced(x->c->history, x->sdc, x->c->volume_history[x->v]);
	return true;
}

static bool all_closed(struct change *x)
{
	bool all = true;

	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		all &= load_revoked(x->load, i, x->v);
	return all;
}

static bool known(struct change *x)
{
	struct sim_cluster *c = x->c;
	const struct ash_map_volume *v = NULL;

	while ((v = ash_map_next_volume(c->map, v ? v->id : 0)))
		if (!strcmp(v->name, c->volume_name[x->v]))
			break;
	if (!v)
		return false;
	x->id = v->id;
	c->volume_node[x->v] = v->node;
	c->volume_history[x->v] = hist_add_volume(c->history, c->volume_name[x->v],
						  c->shape.volume_bytes[x->v] / SIM_SECTOR,
						  c->shape.any_write_back, c->shape.shared[x->v]);
	return true;
}

/* ------------------------------------------------------------ from step to step */

static bool is_mapped(const struct change *x, unsigned sdc)
{
	return x->c->shape.shared[x->v] || x->c->shape.mapped_to[x->v] == sdc;
}

/* The next client that gets the new volume; x->sdc has it. */
static void map_next(struct change *x)
{
	while (++x->sdc < x->c->shape.sdcs)
		if (is_mapped(x, x->sdc) &&
		    !ash_map_mapping(x->c->map, x->c->volume_node[x->v], x->c->sdc[x->sdc].id)) {
			go(x, MAP);
			return;
		}
	x->step = IDLE;
}

/* The MDM refuses to move a mapping or to change its mode until the feature is enabled. */
static bool can_change_mappings(const struct change *x)
{
	return ash_map_has_feature(x->c->map, ASH_GATE_ATTACHMENTS);
}

static void new_owner(struct change *x)
{
	struct sim_cluster *c = x->c;

	if (x->moved) {
		x->step = IDLE;
		return;
	}
	if (c->shape.shared[x->v] && c->shape.sdcs == 2 && can_change_mappings(x) &&
	    sim_chance(c->w, 500)) {
		c->w->n.made_exclusive++;
		x->to = 1 - x->sdc;
		go(x, EXCLUSIVE);
		return;
	}
	if (!c->shape.shared[x->v]) {
		x->sdc = (unsigned)sim_below(c->w, c->shape.sdcs);
		c->shape.mapped_to[x->v] = x->sdc;
		load_revoke(x->load, x->sdc, x->v); /* until it is mapped: it may just start */
	}
	go(x, MAP);
}

static void first_owner(struct change *x)
{
	load_renew(x->load, x->v);
	for (x->sdc = 0; !is_mapped(x, x->sdc);)
		x->sdc++;
	go(x, MAP);
}

static void give_name(struct change *x)
{
	snprintf(x->c->volume_name[x->v], sizeof(x->c->volume_name[x->v]), "vol%u.%u", x->v + 1,
		 ++x->made);
	go(x, ADD);
}

static void twin(struct change *x)
{
	struct sim_world *w = x->c->w;

	x->step = TWIN_LEAVES;
	if (sim_chance(w, 500))
		load_twin_loses(x->load, x->v);
	sim_in(w, &x->next, sim_below(w, 2 * SIM_S));
}

/* An SDS that learns of a change later than the client. */
static void delay_map(struct change *x)
{
	struct sim_world *w = x->c->w;
	struct sim_sds *s = &x->c->sds[sim_below(w, x->c->shape.sdss)];

	if (s->p && sim_chance(w, 500))
		sim_ctl_deafen(s->ctl, w->now + sim_below(w, 300 * SIM_MS));
}

static bool enforced(struct change *x)
{
	if (!mapping_of(x, x->sdc)->read_only || fence_pending(x))
		return false;
	load_set_access(x->load, x->sdc, x->v, LOAD_READ_ONLY);
	x->step = READ_WRITE;
	sim_in(x->c->w, &x->next, sim_below(x->c->w, 300 * SIM_MS));
	return true;
}

static bool told(struct change *x)
{
	const struct ash_map_mapping *m = mapping_of(x, x->sdc);
	const struct sim_sdc *s = &x->c->sdc[x->sdc];

	if (m->read_only || (s->p && ash_map_version(sdc_map(s->core)) < m->version))
		return false;
	load_set_access(x->load, x->sdc, x->v, LOAD_WRITABLE);
	x->step = IDLE;
	return true;
}

static void on_next(struct sim_event *event)
{
	struct change *x = sim_container(event, struct change, next);
	bool wait = false;

	switch (x->step) {
	case UNMAP:
		unmap(x);
		break;
	case FENCED:
		if (!(wait = !fenced(x)))
			go(x, CLOSED);
		break;
	case CLOSED:
		if (!(wait = !load_revoked(x->load, x->sdc, x->v)))
			new_owner(x);
		break;
	case REMOVE:
		remove_volume(x);
		break;
	case ALL_CLOSED:
		if (!(wait = !all_closed(x)))
			give_name(x);
		break;
	case ADD:
		add(x);
		break;
	case KNOWN:
		if (!(wait = !known(x)))
			first_owner(x);
		break;
	case MAP:
		map(x);
		break;
	case MOVE:
		move(x);
		break;
	case EXCLUSIVE:
		set_mode(x, x->to, PB__TOGGLE__TOGGLE_KEEP, true);
		break;
	case READ_ONLY:
		set_mode(x, x->sdc, PB__TOGGLE__TOGGLE_ON, false);
		break;
	case ENFORCED:
		wait = !enforced(x);
		break;
	case READ_WRITE:
		load_set_access(x->load, x->sdc, x->v, LOAD_CHANGING);
		delay_map(x);
		set_mode(x, x->sdc, PB__TOGGLE__TOGGLE_OFF, false);
		break;
	case TOLD:
		wait = !told(x);
		break;
	case TWIN:
		twin(x);
		break;
	case TWIN_LEAVES:
		if (!(wait = !load_twin_leaves(x->load, x->v)))
			go(x, TWIN_OVER);
		break;
	case TWIN_OVER:
		if (!(wait = !load_twin_over(x->load, x->v)))
			x->step = IDLE;
		break;
	case IDLE:
	case LOCKED:
		break;
	}
	if (wait)
		sim_in(x->c->w, &x->next, LOOK_AGAIN);
}

/* ------------------------------------------------------------ outside */

/* A volume that is not there to fill the pool. */
static bool draw_volume(struct change *x)
{
	const struct ash_map_volume *vol;

	if (x->step != IDLE)
		return false;
	x->v = (unsigned)sim_below(x->c->w, x->c->shape.volumes);
	vol = volume_of(x);
	if (x->c->shape.sparse[x->v] || !vol)
		return false;
	x->id = vol->id;
	return true;
}

static enum step draw_hand_over(struct change *x)
{
	struct sim_world *w = x->c->w;
	unsigned sdcs = x->c->shape.sdcs;

	if (!can_change_mappings(x))
		return UNMAP;
	if (sim_chance(w, 250)) {
		w->n.made_read_only++;
		return READ_ONLY;
	}
	if (x->c->shape.shared[x->v] || sdcs < 2 || sim_chance(w, 500))
		return UNMAP;
	w->n.mapping_moved++;
	x->to = (x->sdc + 1 + (unsigned)sim_below(w, sdcs - 1)) % sdcs;
	return MOVE;
}

void change_hand_over(struct change *x)
{
	struct sim_world *w = x->c->w;

	if (!draw_volume(x))
		return;
	w->n.hand_over++;
	x->sdc = x->c->shape.shared[x->v] ? (unsigned)sim_below(w, x->c->shape.sdcs)
					  : x->c->shape.mapped_to[x->v];
	/* Its last words may be on their way for long. */
	if (sim_chance(w, 600))
		sim_net_hold(&x->c->fabric, &x->c->sdc[x->sdc].host, NULL,
			     w->now + sim_below(w, 3 * SIM_S));
	x->step = draw_hand_over(x);
	x->moved = x->step == MOVE;
	if (x->step == READ_ONLY)
		load_set_access(x->load, x->sdc, x->v, LOAD_CHANGING);
	else
		load_revoke(x->load, x->sdc, x->v);
	sim_in(w, &x->next, sim_below(w, 60 * SIM_MS));
}

void change_resize(struct change *x)
{
	struct sim_cluster *c = x->c;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdVolumeSet set = PB__CMD_VOLUME_SET__INIT;
	const struct ash_map_volume *vol;

	if (!draw_volume(x))
		return;
	vol = volume_of(x);
	if (vol->size >= c->shape.volume_bytes[x->v])
		return;
	set.volume = vol->id;
	set.size = sim_between(c->w, (vol->size >> 20) + 1, c->shape.volume_bytes[x->v] >> 20)
		   << 20;
	cmd.c_case = PB__COMMAND__C_VOLUME_SET;
	cmd.volume_set = &set;
	sim_trace(c->w, "event=resize volume=%u mib=%llu", x->v,
		  (unsigned long long)(set.size >> 20));
	c->w->n.resized++;
	sim_mdm_propose(c->mdm, &cmd);
}

void change_replace(struct change *x)
{
	if (!draw_volume(x))
		return;
	x->c->w->n.volume_replaced++;
	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		load_revoke(x->load, i, x->v);
	go(x, REMOVE);
}

void change_twin(struct change *x)
{
	struct sim_cluster *c = x->c;
	struct sim_sdc *s = &c->sdc[0];
	struct sim_world *w = c->w;

	if (!c->shape.twin || !s->p || !draw_volume(x) ||
	    !(c->shape.shared[x->v] || c->shape.mapped_to[x->v] == 0))
		return;
	w->n.twin++;
	sim_trace(w, "event=twin sdc=%s volume=%u", s->host.name, x->v);
	if (sim_chance(w, 400))
		sim_net_hold(&c->fabric, &s->host, NULL, w->now + sim_below(w, 3 * SIM_S));
	if (sim_chance(w, 400) && !s->p->paused)
		sim_proc_pause(s->p, sim_below(w, 4 * SIM_S));
	if (sim_chance(w, 500)) {
		sim_ctl_deafen(s->ctl, w->now + sim_below(w, 3 * SIM_S));
		sim_net_break(&c->fabric, &s->host, NULL, SIM_BREAK_BOTH, 6);
	}
	load_twin_comes(x->load, x->v);
	x->step = TWIN;
	sim_in(w, &x->next, 50 * SIM_MS + sim_below(w, 4 * SIM_S));
}

bool change_lock(struct change *x)
{
	if (x->step != IDLE)
		return false;
	x->step = LOCKED;
	return true;
}

void change_unlock(struct change *x)
{
	x->step = IDLE;
}

bool change_idle(const struct change *x)
{
	return x->step == IDLE;
}

struct change *change_new(struct sim_cluster *c, struct load *load)
{
	struct change *x = calloc(1, sizeof(*x));

	if (!x)
		abort();
	x->c = c;
	x->load = load;
	x->next.fn = on_next;
	return x;
}

void change_free(struct change *x)
{
	sim_cancel(x->c->w, &x->next);
	free(x);
}
