// SPDX-License-Identifier: MIT
#include "seal_desk.h"
#include "mdm/core/state/sums.h"

#include "common/map/replication/replication.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/snapshots/vtree.h"

Pb__Pool *seal_pool(struct seal_desk *s)
{
	return mdm_pool(s->d.c.st, s->d.c.pool);
}

Pb__Volume *seal_volume(struct seal_desk *s)
{
	mdm_sums_forget(mdm_sums_of(s->d.c.st)); /* the caller may edit it */
	return s->d.c.st->table[PB__KIND__KIND_VOLUME].obj[0];
}

static void fill_report(struct seal_desk *s, unsigned i)
{
	const Pb__Device *dev = mdm_device(s->d.c.st, s->d.c.dev[i]);
	Pb__DeviceStats *stats = &desk_servers[i].stats;
	Pb__SealReport *r = &s->report[i];
	uint64_t as_of = s->facts.stale >> i & 1 ? r->as_of : s->d.c.st->version;

	pb__seal_report__init(r);
	r->as_of = as_of;
	r->rechecked = s->facts.rechecked;
	r->uses = &s->use;
	r->n_uses = 1;
	r->named = s->on_list;
	r->n_named = SEAL_SERVERS;
	r->most_per_server = s->facts.per_server;
	r->most_per_unit = s->facts.per_unit;
	stats->device = dev ? dev->id : 0;
	stats->incarnation = dev ? dev->incarnation : 0;
	stats->used = s->facts.used_bytes - s->facts.fewer_bytes[i];
	stats->free = (s->facts.device_bytes ?: 1ull << 30) - stats->used;
	stats->shard_bytes = s->facts.shard_bytes - s->facts.fewer_bytes[i];
	stats->shards = s->facts.held[i];
	stats->seal = r;
}

const Pb__PoolShare *seal_share(struct seal_desk *s, unsigned server)
{
	const Pb__Device *dev = mdm_device(s->d.c.st, s->d.c.dev[server]);
	const Pb__Reply *last = desk_servers[server].c->reply;

	return dev && last->r_case == PB__REPLY__R_HEARTBEAT
		       ? ASH_PB_FIND(last->heartbeat, shares, pool, dev->pool)
		       : NULL;
}

/* Each device reports every PG. The leader must ignore those that it does not have in sync. */
static void fill_accounts(struct seal_desk *s)
{
	size_t count = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		s->pgs[pg] = pg;
		s->counters[pg] = s->facts.pg;
	}
	MDM_EACH(s->d.c.st, PB__KIND__KIND_POOL, Pb__Pool, table) {
		Pb__TableUsage *t = s->table_list[count] = &s->table[count];

		count++;
		pb__table_usage__init(t);
		t->table = table->id;
		t->n_pgs = t->pg_count = GROUPS;
		t->pgs = s->pgs;
		t->counters = (uint64_t *)s->counters;
		t->n_counters = table->id == s->facts.use.table ? GROUPS * ASH_USAGE_COUNTERS : 0;
	}
	for (unsigned i = 0; i < s->d.c.sdss; i++) {
		Pb__UsageReport *r = desk_servers[i].stats.usage = &s->usage[i];

		pb__usage_report__init(r);
		r->shard_room_bytes = desk_servers[i].stats.free;
		if (s->facts.late >> i & 1)
			continue;
		r->version = s->d.c.st->version;
		r->barrier = seal_share(s, i) ? seal_share(s, i)->barrier : 0;
		r->tables = s->table_list;
		r->n_tables = count;
	}
}

static void fill_reports(struct seal_desk *s)
{
	struct seal_facts *f = &s->facts;

	s->use = &f->use;
	f->use.by_margin = f->by_margin;
	f->use.n_by_margin = sizeof(f->by_margin) / sizeof(f->by_margin[0]);
	if (s->d.c.st->table[PB__KIND__KIND_VOLUME].count) {
		f->use.node = mdm_volume_layer(seal_volume(s));
		f->use.table = MDM_PLACED_BY(seal_volume(s));
	}
	for (unsigned i = 0; i < SEAL_SERVERS; i++) {
		s->on_list[i] = &s->on[i];
		pb__shards_on__init(&s->on[i]);
		s->on[i].number = i + 1;
		s->on[i].shards = f->named[i + 1];
		s->on[i].of_lost = f->of_lost >> i & 1;
	}
	for (unsigned i = 0; i < s->d.c.sdss; i++)
		fill_report(s, i);
	if (f->accounts)
		fill_accounts(s);
}

void seal_pass(struct seal_desk *s, unsigned ms)
{
	unsigned built = 0;

	for (unsigned t = 0; t < ms; t += 100) {
		fill_reports(s);
		desk_pass(&s->d, 100);
		check_state(s->d.c.st);
		primaries_work(&s->d, &built);
	}
}

int seal_ask(struct seal_desk *s, Pb__Command *cmd)
{
	unsigned replies = s->cli->replies;
	ADMIN(admin, *cmd);

	desk_admin(s->cli, &admin);
	for (unsigned i = 0; i < 300 && s->cli->replies == replies; i++)
		seal_pass(s, 100);
	assert_int_equal(s->cli->replies, replies + 1);
	return s->cli->reply->error ? s->cli->reply->error->code : 0;
}

static int set_sealing(struct seal_desk *s, Pb__PoolSealing *sealing, bool force)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);

	c.pool = s->d.c.pool;
	c.sealing = sealing;
	c.force = force;
	return seal_ask(s, &cmd);
}

int seal_set_code(struct seal_desk *s, const char *code, bool force)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;

	sealing.has_erasure_code = true;
	sealing.erasure_code = (char *)code;
	return set_sealing(s, &sealing, force);
}

int seal_set_cold_pool(struct seal_desk *s, uint64_t pool)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;

	sealing.has_cold_pool = true;
	sealing.cold_pool = pool;
	return set_sealing(s, &sealing, false);
}

int seal_set_volume(struct seal_desk *s, Pb__Toggle seal, bool now)
{
	COMMAND(cmd, c, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);

	c.volume = seal_volume(s)->id;
	c.seal = seal;
	c.seal_now = now;
	return seal_ask(s, &cmd);
}

void seal_open(struct seal_desk *s, unsigned servers)
{
	memset(s, 0, sizeof(*s));
	pb__seal_use__init(&s->facts.use);
	desk_cluster(&s->d, servers);
	assert_int_equal(add_volume(&s->d.c, "v1", s->d.c.pool, 1ull << 30, true), 0);
	s->cli = desk_client(&s->d, "cli", 57, 58);
	seal_pass(s, 1000);
}

void seal_open_sealed(struct seal_desk *s, unsigned servers)
{
	struct seal_facts *f = &s->facts;

	seal_open(s, servers);
	assert_int_equal(seal_set_code(s, "2+1", false), 0);
	f->use.stubs = f->by_margin[1] = 10;
	f->use.sealed_bytes = 10 << 20;
	f->use.shard_bytes = f->used_bytes = f->shard_bytes = 15 << 20;
	f->per_server = f->per_unit = 1;
	for (unsigned i = 0; i < servers; i++)
		f->named[i + 1] = f->held[i] = 30;
	seal_pass(s, 1000);
}

void seal_kill(struct seal_desk *s, unsigned server)
{
	desk_servers[server].alive = false;
	seal_pass(s, 3000);
	assert_false(mdm_sds(s->d.c.st, s->d.c.sds[server])->up);
}

const Pb__QueryReply *seal_status_of(struct seal_desk *s)
{
	desk_ask_status(s->cli);
	return s->cli->reply->query;
}
