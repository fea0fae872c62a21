/* SPDX-License-Identifier: MIT */
/*
 * Failures, maintenance, removals and new leaders in any order. When all servers are back and
 * nobody wants anything any more, each group has two copies, all that was to go is gone, and the
 * MDM has nothing left to propose.
 */
#include <errno.h>

#include "common/base/prng.h"
#include "moves.h"
#include "proto/mgmt/commands.pb-c.h"

#define SERVERS 6
#define DISKS 12    /* number i, and i + 6, are those of server i */
#define REST_S 1500 /* the longest delays are five minutes, and may follow each other */

struct chaos {
	struct desk d;
	struct ash_prng rng;
	uint64_t fault_set[3], process, incarnation;
	bool healed;
};

static uint64_t below(struct chaos *x, uint64_t n)
{
	return ash_prng_below(&x->rng, n);
}

static void start(struct chaos *x, unsigned i)
{
	struct desk_server *s = &desk_servers[i];

	if (!mdm_sds(x->d.c.st, s->id))
		return;
	if (s->c)
		desk_hang_up(s->c);
	s->c = NULL;
	s->process = ++x->process;
	/* It may have to wait until another one is found to be dead. */
	if (desk_register(&x->d, s))
		return;
	for (unsigned k = i; k < DISKS; k += SERVERS)
		if (mdm_device(x->d.c.st, x->d.c.dev[k]))
			desk_open_device(&x->d, s, x->d.c.dev[k], ++x->incarnation);
}

static bool is_alive(struct chaos *x, uint64_t dev)
{
	const struct desk_server *s = &desk_servers[server_of(&x->d, dev)];

	return s->alive && mdm_sds(x->d.c.st, s->id)->up;
}

/* What the primary of a group does now and then. */
static void serve(struct chaos *x, uint32_t pg)
{
	const struct mdm_row *r = row(&x->d, pg);
	struct desk_server *p;
	bool applied, noisy = !x->healed;

	if (!r->primary || !is_alive(x, r->replica[r->primary - 1].device))
		return;
	p = &desk_servers[server_of(&x->d, r->replica[r->primary - 1].device)];
	for (unsigned i = 0; i < r->replicas; i++) {
		uint64_t dev = r->replica[i].device;

		if (r->primary == i + 1 || r->replica[i].state == ASH_REPLICA_ABSENT)
			continue;
		if (!is_alive(x, dev))
			report(&x->d, p, PB__PG_ACTION__PG_DROP, pg, dev, &applied);
		else if (r->handover == i + 1)
			report(&x->d, p, PB__PG_ACTION__PG_HANDED, pg, dev, &applied);
		else if (noisy && r->replica[i].state == ASH_REPLICA_BUILDING && !below(x, 20))
			report(&x->d, p, PB__PG_ACTION__PG_NO_ROOM, pg, dev, &applied);
		else if (noisy && !below(x, 300))
			report(&x->d, p, PB__PG_ACTION__PG_DROP, pg, dev, &applied);
		else if (r->replica[i].state == ASH_REPLICA_BUILDING && !below(x, 3))
			report(&x->d, p, PB__PG_ACTION__PG_JOIN, pg, dev, &applied);
		else
			continue;
		return;
	}
}

static void pass(struct chaos *x, unsigned ms)
{
	for (unsigned t = 0; t < ms; t += 200) {
		desk_pass(&x->d, 200);
		for (uint32_t pg = 0; pg < GROUPS && !x->d.fail_with; pg++)
			serve(x, pg);
	}
}

/* ---------------------------------------------------------------- what happens */

static void maintain(struct chaos *x, unsigned i, Pb__Maintenance mode)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	c.kind = below(x, 3) ? PB__KIND__KIND_SDS : PB__KIND__KIND_FAULT_SET;
	c.id = c.kind == PB__KIND__KIND_SDS ? x->d.c.sds[i] : x->fault_set[i % 3];
	c.mode = mode;
	c.force = !below(x, 4);
	run(&x->d.c, &cmd);
}

static void leave(struct chaos *x, unsigned i, bool stay)
{
	COMMAND(cmd, c, Leave, LEAVE, CMD_LEAVE, leave);

	c.kind = below(x, 2) ? PB__KIND__KIND_SDS : PB__KIND__KIND_DEVICE;
	c.id = c.kind == PB__KIND__KIND_SDS ? x->d.c.sds[i % SERVERS] : x->d.c.dev[i];
	c.stay = stay;
	run(&x->d.c, &cmd);
}

static void fail_out(struct chaos *x, unsigned i, bool out)
{
	const Pb__Device *dev = mdm_device(x->d.c.st, x->d.c.dev[i]);
	COMMAND(cmd, c, DeviceFailed, DEVICE_FAILED, CMD_DEVICE_FAILED, device_failed);

	c.device = x->d.c.dev[i];
	c.incarnation = dev ? dev->incarnation : 0;
	c.out = out;
	run(&x->d.c, &cmd);
}

static void readmit(struct chaos *x, unsigned i)
{
	COMMAND(cmd, c, DeviceReadmit, DEVICE_READMIT, CMD_DEVICE_READMIT, device_readmit);

	c.device = x->d.c.dev[i];
	run(&x->d.c, &cmd);
}

static void new_leader(struct chaos *x)
{
	mdm_service_role(x->d.svc, false, NULL);
	desk_pass(&x->d, 300);
	mdm_service_role(x->d.svc, true, "127.0.0.1:6611");
}

static void happen(struct chaos *x)
{
	unsigned i = (unsigned)below(x, SERVERS), disk = (unsigned)below(x, DISKS);

	switch (below(x, 16)) {
	case 0:
	case 1:
	case 2:
		desk_servers[i].alive = false;
		break;
	case 3:
	case 4:
		start(x, i);
		break;
	case 5:
		maintain(x, i, PB__MAINTENANCE__MAINTENANCE_INSTANT);
		break;
	case 6:
		maintain(x, i, PB__MAINTENANCE__MAINTENANCE_PROTECTED);
		break;
	case 7:
		maintain(x, i, PB__MAINTENANCE__MAINTENANCE_NONE);
		break;
	case 8:
		leave(x, disk, false);
		break;
	case 9:
		leave(x, disk, true);
		break;
	case 10:
		fail_out(x, disk, below(x, 2));
		break;
	case 11:
		new_leader(x);
		break;
	case 12:
		remove_object(&x->d.c, PB__KIND__KIND_DEVICE, x->d.c.dev[disk], below(x, 2));
		break;
	case 13: /* a power cut */
		for (i = 0; i < SERVERS; i++)
			desk_servers[i].alive = false;
		break;
	case 14:
		desk_servers[i].unheard = (unsigned)below(x, 1u << SERVERS);
		break;
	default:
		x->d.fail_with = x->d.fail_with ? 0 : -ENOTSUP;
		break;
	}
}

/* ---------------------------------------------------------------- all is well again */

static void heal(struct chaos *x)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	x->d.fail_with = 0;
	x->healed = true;
	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].unheard = 0;
		c.kind = PB__KIND__KIND_SDS;
		c.id = x->d.c.sds[i];
		run(&x->d.c, &cmd);
	}
	for (unsigned i = 0; i < DISKS; i++)
		readmit(x, i);
	for (unsigned round = 0; round < 3; round++) {
		for (unsigned i = 0; i < DISKS; i++) {
			const Pb__Device *dev = mdm_device(x->d.c.st, x->d.c.dev[i]);

			if (!desk_servers[i % SERVERS].alive ||
			    (dev && !mdm_device_usable(x->d.c.st, dev)))
				start(x, i % SERVERS);
		}
		pass(x, 8000);
	}
}

/* Events and the periodic record of cluster time change no map. */
static unsigned changes_proposed(const struct desk *d)
{
	return d->proposed - d->of_case[PB__COMMAND__C_EVENT] - d->of_case[PB__COMMAND__C_CLOCK];
}

static void assert_rest(struct chaos *x, uint64_t seed)
{
	unsigned before, proposed;
	const char *what = NULL;

	for (uint32_t pg = 0; pg < GROUPS; pg++)
		if (row(&x->d, pg)->replicas != 2 || mdm_row_in_sync(row(&x->d, pg)) != 2)
			what = "a group does not have two copies";
	MDM_EACH(x->d.c.st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->maintenance || sds->leaving)
			what = "a server is in maintenance, or leaves";
	MDM_EACH(x->d.c.st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->leaving)
			what = "a device leaves";
	before = changes_proposed(&x->d);
	pass(x, 20000);
	proposed = changes_proposed(&x->d) - before;
	if (proposed)
		what = "something is still proposed";
	if (what)
		fail_msg("seed %llu: %s", (unsigned long long)seed, what);
}

static void run_seed(uint64_t seed)
{
	struct chaos *x = calloc(1, sizeof(*x));

	ash_prng_seed(&x->rng, seed);
	x->process = 1000;
	x->incarnation = 1;
	desk_fault_sets(&x->d, x->fault_set);
	for (unsigned i = SERVERS; i < DISKS; i++) {
		x->d.c.dev[i] = add_device(&x->d.c, x->d.c.sds[i - SERVERS], x->d.c.pool, 300 + i);
		desk_open_device(&x->d, &desk_servers[i - SERVERS], x->d.c.dev[i], 1);
	}
	if (below(x, 2))
		pass(x, 60000);
	for (uint64_t n = 5 + below(x, 15); n > 0; n--) {
		static const unsigned ms[] = {0, 200, 400, 1400, 6000, 20000, 70000};

		happen(x);
		pass(x, ms[below(x, 7)]);
	}
	heal(x);
	pass(x, REST_S * 1000);
	assert_rest(x, seed);
	desk_close(&x->d);
	free(x);
}

static void all_comes_to_rest(void **state)
{
	const char *from = getenv("SEED"), *count = getenv("SEEDS");
	uint64_t first = from ? strtoull(from, NULL, 10) : 1,
		 n = count ? strtoull(count, NULL, 10) : 30;

	for (uint64_t seed = first; seed < first + n; seed++)
		run_seed(seed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_comes_to_rest),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
