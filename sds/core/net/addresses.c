// SPDX-License-Identifier: MIT
/*
 * Listens on the addresses that the map gives this SDS, and reports listeners and paths to the MDM.
 * Listeners are polled, because an interface or RDMA device can appear at any time.
 */
#include <errno.h>

#include "common/base/address.h"
#include "common/base/gate.h"
#include "sds/core/net/net.h"

#define LISTEN_INTERVAL_MS 1000U
#define REPORT_GAP_MS 200U

static struct ash_endpoint endpoint_of(const struct ash_address *address)
{
	struct ash_endpoint endpoint = {.port = address->port, .transport = ASH_TRANSPORT_TCP};

	memcpy(endpoint.ip, address->ip, sizeof(endpoint.ip));
	return endpoint;
}

static bool is_at(const struct ash_address *address, const struct ash_endpoint *at)
{
	return address->port == at->port && memcmp(address->ip, at->ip, sizeof(at->ip)) == 0;
}

static int listen_at(struct sds *s, struct ash_endpoint at)
{
	if (at.port > UINT16_MAX - s->cfg.reactor)
		return -ERANGE;
	at.port += s->cfg.reactor;
	return s->port->net->ops->listen(s->port->net, &at);
}

static void close_removed(struct sds *s, const struct ash_map_sds *self)
{
	for (unsigned i = 1; i < s->network->listeners; i++) {
		const struct ash_address *address = &s->network->listener[i].address;
		struct ash_endpoint at = endpoint_of(address);
		bool kept = is_at(address, &s->cfg.listen);

		for (unsigned k = 0; k < self->addresses; k++)
			kept |= is_at(&self->address[k], &at);
		at.port += s->cfg.reactor;
		if (!kept)
			s->port->net->ops->unlisten(s->port->net, &at);
	}
}

static void log_listener(struct sds *s, const struct sds_listener *listener)
{
	char text[ASH_ADDRESS_TEXT];

	ash_address_text(listener->address.ip, listener->address.port + s->cfg.reactor, text);
	if (listener->result < 0)
		sds_trace(s, ASH_LOG_WARN, "event=listen_failed address=%s why=\"%s\"", text,
			  strerror(-listener->result));
	else
		sds_trace(s, ASH_LOG_NOTICE, "event=listening address=%s transports=%s", text,
			  ash_transport_text((unsigned)listener->result));
}

static bool wildcard_covers(const struct ash_endpoint *bound, const struct ash_endpoint *at)
{
	static const uint8_t any_v4[16] = {[10] = 0xff, [11] = 0xff};
	static const uint8_t any_v6[16];

	return bound->port == at->port &&
	       (memcmp(bound->ip, any_v6, sizeof(any_v6)) == 0 ||
		(memcmp(bound->ip, any_v4, sizeof(any_v4)) == 0 && ash_ip_is_v4(at->ip)));
}

/*
 * The primary address may be advertised for another one. It offers RDMA only if an adapter has the
 * advertised address: a wildcard listener opens on any host with an adapter, and NAT breaks RDMA.
 */
static int listen_primary(struct sds *s, const struct ash_address *address)
{
	struct ash_endpoint at = endpoint_of(address);
	int result = ASH_TRANSPORT_TCP;

	if (!s->cfg.listen.port || is_at(address, &s->cfg.listen))
		return listen_at(s, at);
	if (wildcard_covers(&s->cfg.listen, &at))
		result = listen_at(s, at);
	return result < 0 ? ASH_TRANSPORT_TCP : result;
}

static void update_listeners(struct sds *s, const struct ash_map_sds *self)
{
	struct sds_network *network = s->network;

	close_removed(s, self);
	for (unsigned i = 0; i < self->addresses; i++) {
		struct sds_listener *listener = &network->listener[i];
		struct ash_endpoint at = endpoint_of(&self->address[i]);
		int result = i ? listen_at(s, at) : listen_primary(s, &self->address[0]);

		if (i < network->listeners && is_at(&listener->address, &at) &&
		    listener->result == result)
			continue;
		*listener = (struct sds_listener){self->address[i], result};
		log_listener(s, listener);
		network->report_due = true;
	}
	network->listeners = self->addresses;
}

static void send_report(struct sds *s, uint64_t now)
{
	struct sds_network *network = s->network;
	Pb__PathReport *report = ash_path_report_new();

	for (unsigned i = 0; i < network->listeners; i++)
		ash_path_report_add_listener(report, &network->listener[i].address,
					     network->listener[i].result);
	paths_fill_report(s, report);
	network->report_due = false;
	network->reported_ns = now;
	network->next_report_ns = now + ash_path_report_send(report, s->ctl);
}

void addresses_report_now(struct sds *s, uint64_t now)
{
	if (s->network->next_report_ns)
		send_report(s, now);
}

void addresses_tick(struct sds *s, uint64_t now)
{
	const struct ash_map_sds *self = ash_map_sds(s->map, s->self);
	struct sds_network *network = s->network;

	if (!self || s->stopping || !(ash_map_features(s->map) & ASH_GATE_MULTIPATH))
		return;
	if (s->port->net->ops->listen && is_at(&self->address[0], &s->cfg.endpoint) &&
	    (self->version != network->version || now >= network->next_listen_ns)) {
		network->version = self->version;
		network->next_listen_ns = now + LISTEN_INTERVAL_MS * MS;
		update_listeners(s, self);
	}
	if (!s->registered)
		network->report_due = true;
	else if (now >= network->next_report_ns ||
		 (network->report_due && now >= network->reported_ns + REPORT_GAP_MS * MS))
		send_report(s, now);
}
