/* SPDX-License-Identifier: MIT */
#include "moves.h"
#include "proto/mgmt/admin.pb-c.h"

const struct mdm_replica *third(const struct mdm_row *r)
{
	for (unsigned i = 0; i < r->replicas; i++)
		if (r->replica[i].state == ASH_REPLICA_BUILDING)
			return &r->replica[i];
	return NULL;
}

void primaries_work(struct desk *d, unsigned *ret_built)
{
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(d, pg);
		struct desk_server *p;
		bool applied = true;

		if (!r->primary)
			continue;
		p = &desk_servers[server_of(d, r->replica[r->primary - 1].device)];
		if (!p->alive)
			continue;
		if (r->handover)
			assert_int_equal(report(d, p, PB__PG_ACTION__PG_HANDED, pg,
						r->replica[r->handover - 1].device, &applied),
					 0);
		else if (third(r) && !(p->unheard >> server_of(d, third(r)->device) & 1)) {
			assert_int_equal(report(d, p, PB__PG_ACTION__PG_JOIN, pg, third(r)->device,
						&applied),
					 0);
			++*ret_built;
		}
		assert_true(applied);
	}
}

unsigned let_work(struct desk *d, unsigned ms)
{
	unsigned built = 0;

	for (unsigned t = 0; t < ms; t += 100) {
		desk_pass(d, 100);
		check_state(d->c.st);
		for (uint32_t pg = 0; pg < GROUPS; pg++)
			assert_true(mdm_row_in_sync(row(d, pg)) >= 2);
		primaries_work(d, &built);
	}
	return built;
}

unsigned copies_on(struct desk *d, uint64_t dev, bool primaries)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(d, pg);

		for (unsigned i = 0; i < r->replicas; i++)
			n += r->replica[i].device == dev && (!primaries || r->primary == i + 1);
	}
	return n;
}

void assert_balanced(struct desk *d, unsigned devices)
{
	for (unsigned i = 0; i < d->c.sdss; i++) {
		unsigned n = copies_on(d, d->c.dev[i], false);

		if (!copies_on(d, d->c.dev[i], false) && devices < d->c.sdss)
			continue;
		assert_in_range(n, 2 * GROUPS / devices, 2 * GROUPS / devices + 1);
		assert_in_range(copies_on(d, d->c.dev[i], true), n / 2, (n + 1) / 2);
	}
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_int_equal(row(d, pg)->replicas, 2);
}

void add_server(struct desk *d, uint64_t fault_set)
{
	unsigned i = d->c.sdss++;
	struct desk_server *s = &desk_servers[i];
	char name[16];

	snprintf(name, sizeof(name), "sds%u", i + 1);
	*s = (struct desk_server){.uuid = 100 + i, .process = 200 + i};
	pb__pg_progress__init(&s->resync);
	pb__device_stats__init(&s->stats);
	s->id = d->c.sds[i] = add_sds(&d->c, name, d->c.domain, fault_set, s->uuid);
	assert_int_equal(desk_register(d, s), 0);
	d->c.dev[i] = add_device(&d->c, s->id, d->c.pool, 300 + i);
	assert_int_equal(desk_open_device(d, s, d->c.dev[i], 1), 0);
}

void desk_fault_sets(struct desk *d, uint64_t ret_fault_set[3])
{
	desk_open(d);
	d->c.domain = add_domain(&d->c, "pd1");
	d->c.pool = add_pool(&d->c, "pool1", d->c.domain, GROUPS);
	d->c.sdss = 0;
	for (unsigned i = 0; i < 3; i++) {
		char name[8];

		snprintf(name, sizeof(name), "fs%u", i + 1);
		ret_fault_set[i] = add_fault_set(&d->c, name, d->c.domain);
	}
	for (unsigned i = 0; i < 6; i++)
		add_server(d, ret_fault_set[i % 3]);
	desk_pass(d, 1000);
	desk_volume(d, NULL);
}

Pb__Work ask_work(struct desk *d, const char *kind)
{
	struct desk_client *cli = desk_client(d, "cli", 55, 56);
	Pb__Work found = PB__WORK__INIT;

	desk_ask_status(cli);
	for (size_t i = 0; i < cli->reply->query->n_work; i++)
		if (!strcmp(cli->reply->query->work[i]->kind, kind))
			found = *cli->reply->query->work[i];
	found.pool_name = found.kind = NULL;
	desk_hang_up(cli);
	return found;
}
