// SPDX-License-Identifier: MIT
#include "tests/unit/sdr/pair.h"

#include "mdm/core/apply/replication/group_recovery.h"

struct site sites[2], *const a = &sites[0], *const b = &sites[1];
uint64_t first;

Pb__CmdReplication empty(void)
{
	return (Pb__CmdReplication)PB__CMD_REPLICATION__INIT;
}

int forced(struct site *s, Pb__ReplicationOp op, uint64_t point)
{
	Pb__CmdReplication c = empty();

	c.force = true;
	c.point = point;
	return site_order(s, op, &c);
}

int change_member(struct site *s, Pb__ReplicationOp op, uint64_t volume, uint64_t remote)
{
	Pb__ReplicationMember m = PB__REPLICATION_MEMBER__INIT, *list = &m;
	Pb__CmdReplication c = empty();

	m.volume = volume;
	m.remote_volume = remote;
	c.members = &list;
	c.n_members = 1;
	return site_order(s, op, &c);
}

int set(struct site *s, uint32_t keep, Pb__Toggle paused)
{
	Pb__CmdReplication c = empty();

	c.keep = keep;
	c.paused = paused;
	return site_order(s, OP(SET), &c);
}

int switch_over(struct site *s)
{
	Pb__CmdReplication c = empty();

	c.pause_kind = PB__PAUSE_KIND__PAUSE_SWITCHOVER;
	return site_order(s, OP(FAILOVER), &c);
}

int claim(struct site *s)
{
	Pb__CmdReplication c = empty();

	c.peer_version = s->view && s->view->n_groups ? s->view->groups[0]->version : 0;
	return site_order(s, OP(CLAIM), &c);
}

void sync_from(struct site *s)
{
	site_order(s, OP(SYNC), NULL);
	site_settle(s);
}

uint64_t named(const struct site *s, const char *name)
{
	const Pb__Volume *vol = mdm_find_name(s->c.st, PB__KIND__KIND_VOLUME, name, 0, NULL);

	assert_non_null(vol);
	return vol->id;
}

uint64_t value(const struct site *s, const char *name)
{
	return site_read(s, named(s, name)).block[0];
}

void put(struct site *s, const char *name, uint64_t number)
{
	assert_int_equal(site_write(s, named(s, name), 0, number), 0);
}

bool is_source(const struct site *s)
{
	return ash_group_is_source(site_group(s));
}

void assert_replicates(struct site *source)
{
	const Pb__ReplicationGroup *g = site_group(source), *target;

	sync_from(source);
	target = site_group(source->other);
	if (ash_group_pending(g))
		fail_msg("stalled: %s", source->other->c.res.err.message);
	assert_true(is_source(source) && !is_source(source->other));
	assert_false(g->conflict || g->claim || g->paused || target->paused || target->diverged);
	assert_int_equal(g->n_members, target->n_members);
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__ReplicationMember *m = g->members[i];
		const Pb__ReplicationMember *t = ASH_PB_FIND(target, members, key, m->key);
		struct image here = site_read(source, m->volume), there;

		assert_non_null(t);
		there = site_read(source->other, t->volume);
		assert_memory_equal(&here, &there, sizeof(here));
		assert_true(m->remote_volume == t->volume && t->remote_volume == m->volume);
	}
	check_state(a->c.st);
	check_state(b->c.st);
}

int set_up(void **state)
{
	Pb__CmdReplication c = empty();

	site_init(a, b);
	site_init(b, a);
	c.name = (char *)"g";
	c.rpo_s = 3600;
	c.keep = 3;
	assert_int_equal(site_order(a, OP(CREATE), &c), 0);
	first = site_add_volume(a, "v");
	put(a, "v", 1);
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), first, 0), 0);
	assert_replicates(a);
	return 0;
}

int tear_down(void **state)
{
	site_done(a);
	site_done(b);
	return 0;
}

void restore(struct site *s, const Pb__Replication *backup)
{
	COMMAND(cmd, body, Recover, RECOVER, CMD_RECOVER, recover);
	struct mdm_state *st = s->c.st;
	Pb__MdmMember *self = ash_pb_clone(st->table[PB__KIND__KIND_MDM].obj[0]);

	ash_pb_free(st->secrets->replication);
	st->secrets->replication = ash_pb_clone(backup);
	body.dr_epoch = st->system->dr_epoch + 1;
	self->id = ((uint64_t)body.dr_epoch << MDM_EPOCH_SHIFT) + 1;
	body.member = self;
	mdm_groups_adopt_records(st);
	assert_int_equal(site_run(s, &cmd), 0);
	mdm_groups_restore(st, false);
	ash_pb_free(self);
	check_state(st);
}
