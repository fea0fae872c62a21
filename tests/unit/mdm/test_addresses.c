// SPDX-License-Identifier: MIT
/* SDS addresses in the replicated state. */
#include "cmd.h"
#include "common/base/address.h"
#include "mdm/core/state/addresses.h"

#define EXTRA_PORT 9000

static uint64_t start(struct cluster *c)
{
	uint64_t sds;

	new_system(c);
	c->domain = add_domain(c, "pd");
	sds = add_sds(c, "sds1", c->domain, 0, 1);
	assert_int_equal(register_sds(c, 1, 1), 0);
	return sds;
}

static int add_extra(struct cluster *c, uint64_t sds, size_t ip_bytes)
{
	Pb__SdsAddress address = ash_sds_address_at(mdm_sds(c->st, sds), 0);
	COMMAND(cmd, body, SdsAddress, SDS_ADDRESS, CMD_SDS_ADDRESS, sds_address);

	address.ip.len = ip_bytes;
	address.port = EXTRA_PORT;
	body.sds = sds;
	body.address = ip_bytes ? &address : NULL;
	return run(c, &cmd);
}

static void refused_if_malformed_or_before_the_upgrade(void **state)
{
	struct cluster c = {0};
	uint64_t sds = start(&c);

	assert_int_equal(add_extra(&c, sds, 0), ASH_E_INVALID);
	assert_int_equal(add_extra(&c, sds, 4), ASH_E_INVALID);
	c.st->system->features = 0;
	assert_int_equal(add_extra(&c, sds, 16), ASH_E_UNSUPPORTED);
	assert_int_equal(ash_sds_address_count(mdm_sds(c.st, sds)), 1);
	free_cluster(&c);
}

static void survives_a_restart_and_can_become_primary(void **state)
{
	struct cluster c = {0};
	uint64_t sds = start(&c);

	assert_int_equal(add_extra(&c, sds, 16), 0);
	assert_int_equal(register_sds(&c, 1, 2), 0);
	assert_int_equal(ash_sds_address_count(mdm_sds(c.st, sds)), 2);
	assert_int_equal(ash_sds_address_at(mdm_sds(c.st, sds), 1).transports, 0);
	assert_int_equal(register_sds_at(&c, 1, 3, EXTRA_PORT), 0);
	assert_int_equal(ash_sds_address_count(mdm_sds(c.st, sds)), 1);
	free_cluster(&c);
}

static void a_new_sds_cannot_take_it(void **state)
{
	COMMAND(cmd, body, SdsAdd, SDS_ADD, CMD_SDS_ADD, sds_add);
	struct cluster c = {0};
	uint64_t sds = start(&c);
	char text[ASH_ADDRESS_TEXT];
	char name[] = "sds2";

	assert_int_equal(add_extra(&c, sds, 16), 0);
	ash_address_text(ash_sds_address_at(mdm_sds(c.st, sds), 1).ip.data, EXTRA_PORT, text);
	body.name = name;
	body.domain = c.domain;
	body.control_address = text;
	assert_int_equal(run(&c, &cmd), ASH_E_EXISTS);
	free_cluster(&c);
}

static void port_room_follows_the_neighbour(void **state)
{
	struct cluster c = {0};
	uint64_t id = start(&c), neighbour = add_sds(&c, "sds2", c.domain, 0, 2);
	const Pb__Sds *sds = mdm_sds(c.st, id);
	uint32_t port = sds->endpoints[0]->port;

	assert_int_equal(register_sds_at(&c, 2, 1, port + 1), 0);
	assert_int_equal(sds->port_room, 1);
	assert_int_equal(register_sds_at(&c, 2, 2, port + 4), 0);
	assert_int_equal(sds->port_room, 4);
	assert_int_equal(remove_object(&c, PB__KIND__KIND_SDS, neighbour, true), 0);
	assert_int_equal(sds->port_room, 0);
	assert_int_equal(sds->version, c.st->version);
	free_cluster(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(refused_if_malformed_or_before_the_upgrade),
		cmocka_unit_test(survives_a_restart_and_can_become_primary),
		cmocka_unit_test(a_new_sds_cannot_take_it),
		cmocka_unit_test(port_room_follows_the_neighbour),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
