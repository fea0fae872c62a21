// SPDX-License-Identifier: MIT
/* The transports that an SDS offers on its primary address, for each --listen and --advertise. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/gate.h"
#include "sds/core/layers_int.h"

/* The first byte of an IPv4 address. */
enum host { WILDCARD = 0, ADAPTER = 10, ETHERNET = 172, NAT = 192 };

static struct ash_endpoint endpoint_at(enum host host)
{
	return (struct ash_endpoint){.ip = {[10] = 0xff, 0xff, (uint8_t)host}, .port = 7072};
}

static int listen_at(struct ash_net *net, const struct ash_endpoint *at)
{
	if (at->ip[12] == NAT)
		return -EADDRNOTAVAIL;
	return at->ip[12] == ETHERNET ? ASH_TRANSPORT_TCP : ASH_TRANSPORTS_ALL;
}

static void no_trace(struct ash_port *port, int level, const char *line)
{
}

static void add_to_map(struct sds *s)
{
	uint8_t uuid[16] = {1};
	Pb__Endpoint endpoint = PB__ENDPOINT__INIT, *endpoints = &endpoint;
	Pb__Sds sds = PB__SDS__INIT, *sdss = &sds;
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map map = PB__MAP__INIT;

	endpoint.ip = (ProtobufCBinaryData){16, s->cfg.endpoint.ip};
	endpoint.port = s->cfg.endpoint.port;
	sds.id = s->self;
	sds.endpoints = &endpoints;
	system.uuid = (ProtobufCBinaryData){16, uuid};
	system.features = ASH_GATE_MULTIPATH;
	map.system = &system;
	map.sdss = &sdss;
	map.n_sdss = sds.n_endpoints = 1;
	map.version = system.version = sds.version = 1;
	assert_int_equal(ash_map_apply(s->map, &map, NULL), 0);
}

static int offered(enum host listen, enum host advertise)
{
	static const struct ash_net_ops ops = {.listen = listen_at};
	struct ash_net net = {.ops = &ops};
	struct ash_port port = {.net = &net, .trace = no_trace};
	struct sds *s = sds_alloc();
	int transports;

	s->port = &port;
	s->map = ash_map_new();
	s->self = 1;
	s->cfg.listen = endpoint_at(listen);
	s->cfg.endpoint = endpoint_at(advertise);
	add_to_map(s);
	addresses_tick(s, 1);
	transports = s->network->listener[0].result;
	ash_map_free(s->map);
	free(s);
	return transports;
}

static void rdma_needs_an_adapter_at_the_advertised_address(void **state)
{
	assert_int_equal(offered(ADAPTER, ADAPTER), ASH_TRANSPORTS_ALL);
	assert_int_equal(offered(WILDCARD, ADAPTER), ASH_TRANSPORTS_ALL);
	assert_int_equal(offered(ETHERNET, ETHERNET), ASH_TRANSPORT_TCP);
	assert_int_equal(offered(WILDCARD, ETHERNET), ASH_TRANSPORT_TCP);
	assert_int_equal(offered(WILDCARD, NAT), ASH_TRANSPORT_TCP);
	assert_int_equal(offered(ADAPTER, NAT), ASH_TRANSPORT_TCP);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rdma_needs_an_adapter_at_the_advertised_address),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
