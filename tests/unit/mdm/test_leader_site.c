// SPDX-License-Identifier: MIT
/* The transfer of MDM leadership to the preferred site. */
#include "desk.h"
#include "proto/mgmt/commands.pb-c.h"

static bool west_answers;

static size_t peers(struct mdm_port *port, struct mdm_peer *ret, size_t room)
{
	static const char *const raft[] = {"127.0.0.1:9011", "127.0.0.2:9011", "127.0.0.3:9011"};

	for (unsigned i = 0; i < 3; i++)
		ret[i] = (struct mdm_peer){.id = i + 1,
					   .part = MDM_PART_VOTES,
					   .recent = i != 1 || west_answers,
					   .address = raft[i]};
	return 3;
}

static void set_site(struct desk *d, Pb__Kind kind, uint64_t id, const char *site)
{
	COMMAND(cmd, c, Site, SITE, CMD_SITE, site);
	c.kind = kind;
	c.id = id;
	c.site = (char *)site;
	must(&d->c, &cmd);
}

static void add_members(struct desk *d)
{
	static char *const names[] = {"mdm1", "mdm2", "tb1"}, *const sites[] = {"east", "west",
										"north"};
	static char *const client[] = {"127.0.0.1:6611", "127.0.0.2:6611", "127.0.0.3:6611"};
	Pb__MdmMember m[3], *list[] = {&m[0], &m[1], &m[2]};
	struct mdm_peer peer[3];

	COMMAND(cmd, c, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);
	peers(NULL, peer, 3);
	for (unsigned i = 0; i < 3; i++) {
		pb__mdm_member__init(&m[i]);
		m[i].id = i + 1;
		m[i].name = names[i];
		m[i].role = i < 2 ? PB__MDM_ROLE__MDM_MANAGER : PB__MDM_ROLE__MDM_TIE_BREAKER;
		m[i].client_address = client[i];
		m[i].raft_address = (char *)peer[i].address;
	}
	c.n_members = 3;
	c.members = list;
	must(&d->c, &cmd);
	for (unsigned i = 0; i < 3; i++)
		set_site(d, PB__KIND__KIND_MDM, i + 1, sites[i]);
}

static void add_stretched_pool(struct desk *d, const char *name, const char *preferred)
{
	char *sites[] = {"east", "west"};
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	COMMAND(cmd, c, PoolAdd, POOL_ADD, CMD_POOL_ADD, pool_add);
	layout.has_sites = layout.has_preferred_site = true;
	layout.n_sites = 2;
	layout.sites = sites;
	layout.preferred_site = (char *)preferred;
	c.name = (char *)name;
	c.domain = d->c.domain;
	c.pg_count = 16;
	c.layout = &layout;
	must(&d->c, &cmd);
}

/* The leader is mdm1, at east. */
static void open_sites(struct desk *d, const char *preferred)
{
	desk_open(d);
	d->c.domain = add_domain(&d->c, "pd1");
	west_answers = true;
	add_members(d);
	add_stretched_pool(d, "metro", preferred);
	d->port.peers = peers;
}

static void it_moves_after_thirty_stable_seconds_and_backs_off(void **state)
{
	struct desk d;

	open_sites(&d, "west");
	desk_pass(&d, 20000);
	west_answers = false;
	desk_pass(&d, 2000);
	west_answers = true;
	desk_pass(&d, 29000);
	assert_int_equal(d.transfers, 0);
	desk_pass(&d, 4000);
	assert_int_equal(d.transfers, 1);
	desk_pass(&d, 55000);
	assert_int_equal(d.transfers, 1);
	desk_pass(&d, 8000);
	assert_int_equal(d.transfers, 2);
	desk_close(&d);
}

static void it_stays_where_moving_gains_nothing(void **state)
{
	for (unsigned variant = 0; variant < 4; variant++) {
		struct desk d;

		open_sites(&d, variant == 0 ? "east" : variant == 1 ? "" : "west");
		if (variant == 2)
			add_stretched_pool(&d, "contrary", "east");
		if (variant == 3)
			set_site(&d, PB__KIND__KIND_MDM, 1, "south");
		desk_pass(&d, 70000);
		assert_int_equal(d.transfers, 0);
		desk_close(&d);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_moves_after_thirty_stable_seconds_and_backs_off),
		cmocka_unit_test(it_stays_where_moving_gains_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
