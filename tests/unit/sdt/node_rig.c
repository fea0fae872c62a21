// SPDX-License-Identifier: MIT
#include "tests/unit/sdt/node_rig.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"

#define SELF 1
#define GROUP_ID 5
#define IOVS 16

static struct node_rig *rig_of(struct sdt_node *node)
{
	return ash_container_of(node, struct node_rig, node);
}

static uint64_t now_ms(struct sdt_node *node)
{
	return rig_of(node)->now_ms += rig_of(node)->drift_ms;
}

static void random_bytes(struct sdt_node *node, void *out, size_t bytes)
{
	struct ash_port *port = &rig_of(node)->lu->port;

	port->random_bytes(port, out, bytes);
}

static void keep_log(struct sdt_node *node, int level, const char *line)
{
	snprintf(rig_of(node)->last_log, sizeof(rig_of(node)->last_log), "%s", line);
}

/* ------------------------------------------------------------ transport */

static void append(struct node_rig_peer *peer, const struct iovec *iov)
{
	if (peer->read_bytes == peer->received_bytes)
		peer->read_bytes = peer->received_bytes = 0;
	if (peer->received_bytes + iov->iov_len > peer->room) {
		peer->room = 2 * (peer->received_bytes + iov->iov_len);
		peer->received = ash_xrealloc(peer->received, peer->room);
	}
	memcpy(peer->received + peer->received_bytes, iov->iov_base, iov->iov_len);
	peer->received_bytes += iov->iov_len;
}

static void transmit(struct sdt_conn *conn)
{
	struct node_rig_peer *peer = conn->shell;
	struct iovec iov[IOVS];
	unsigned count;

	while (!peer->stalled && (count = sdt_conn_output(conn, iov, IOVS))) {
		size_t bytes = 0;

		for (unsigned i = 0; i < count; i++) {
			append(peer, &iov[i]);
			bytes += iov[i].iov_len;
		}
		sdt_conn_sent(conn, bytes);
	}
}

static void disconnect(struct sdt_conn *conn)
{
	((struct node_rig_peer *)conn->shell)->conn = NULL;
}

void node_rig_run(struct node_rig *rig)
{
	static const struct sdt_transport transport = {transmit, disconnect};

	do {
		sdt_node_flush(&rig->node, &transport);
		lu_rig_run(rig->lu);
		for (unsigned i = 0; rig->group.id && i < NODE_RIG_MEMBERS; i++)
			lu_rig_run(rig->members[i].lu);
	} while (!ash_list_empty(&rig->node.dirty));
}

void node_rig_connect(struct node_rig *rig, struct node_rig_peer *peer)
{
	const struct sdt_conn_address address = {
		.local_host = "192.0.2.1", .peer_host = "192.0.2.9", .local_port = NODE_RIG_PORT};

	*peer = (struct node_rig_peer){.rig = rig};
	peer->conn = sdt_conn_new(&rig->node, rig->protocol, &address);
	peer->conn->shell = peer;
	node_rig_run(rig);
}

void node_rig_hang_up(struct node_rig_peer *peer)
{
	if (peer->conn) {
		sdt_conn_close(peer->conn);
		node_rig_run(peer->rig);
	}
	free(peer->received);
	*peer = (struct node_rig_peer){0};
}

size_t node_rig_send(struct node_rig_peer *peer, const void *data, size_t bytes)
{
	struct iovec iov[2];
	size_t taken = 0;
	unsigned count;

	while (taken < bytes && peer->conn && (count = sdt_conn_input(peer->conn, iov))) {
		size_t before = taken;

		for (unsigned i = 0; i < count; i++) {
			size_t part = MIN(iov[i].iov_len, bytes - taken);

			memcpy(iov[i].iov_base, (const uint8_t *)data + taken, part);
			taken += part;
		}
		sdt_conn_received(peer->conn, taken - before);
		node_rig_run(peer->rig);
	}
	return taken;
}

const uint8_t *node_rig_receive(struct node_rig_peer *peer, size_t bytes)
{
	if (!peer->received || peer->received_bytes - peer->read_bytes < bytes)
		return NULL;
	peer->read_bytes += bytes;
	return peer->received + peer->read_bytes - bytes;
}

/* ------------------------------------------------------------ the cluster */

void node_rig_advance(struct node_rig *rig, uint64_t ms)
{
	for (uint64_t end = rig->now_ms + ms; rig->now_ms < end;) {
		rig->now_ms += SDT_TICK_MS;
		sdt_node_tick(&rig->node);
		node_rig_run(rig);
	}
}

/* @pubs has room for the members. Return: how many are published. */
static size_t describe_group(struct node_rig *rig, Pb__Publication **pubs)
{
	size_t count = 0;

	for (struct node_rig_member *m = rig->members; m < rig->members + NODE_RIG_MEMBERS; m++) {
		m->pub.owner = rig->pub.owner;
		if (m->published)
			pubs[count++] = &m->pub;
	}
	return count;
}

void node_rig_update(struct node_rig *rig)
{
	Pb__TargetNode *nodes[] = {&rig->nodes[0], &rig->nodes[1]};
	Pb__Publication *pubs[NODE_RIG_MEMBERS] = {&rig->pub};
	Pb__HostGroup *groups[] = {&rig->group};
	Pb__Targets view = PB__TARGETS__INIT;
	ash_auto_free uint8_t *packed = NULL;
	size_t bytes;

	view.nodes = nodes;
	view.n_nodes = 2;
	view.publications = pubs;
	view.n_publications = rig->group.id ? describe_group(rig, pubs) : 1;
	view.groups = groups;
	view.n_groups = rig->group.id != 0;
	packed = ash_xcalloc(1, pb__targets__get_packed_size(&view));
	bytes = pb__targets__pack(&view, packed);
	sdt_node_update(&rig->node, pb__targets__unpack(NULL, bytes, packed), SELF);
	node_rig_run(rig);
}

struct sdt_unit *node_rig_unit(struct node_rig *rig)
{
	return ash_list_first(&rig->node.units, struct sdt_unit, link);
}

struct sdt_target *node_rig_target(struct node_rig *rig)
{
	return ash_list_first(&rig->node.targets, struct sdt_target, link);
}

static void serve(struct node_rig *rig, struct sdt_unit *unit, struct lu_rig *lu, bool served)
{
	sdt_unit_serve(unit, NULL);
	if (lu->lu.state != SDT_LU_STOPPED)
		sdt_lu_stop(&lu->lu);
	if (served && lu_rig_restart(lu) == 0)
		sdt_unit_serve(unit, &lu->lu);
	node_rig_run(rig);
}

void node_rig_serve(struct node_rig *rig, bool served)
{
	serve(rig, node_rig_unit(rig), rig->lu, served);
}

void node_rig_group(struct node_rig *rig)
{
	node_rig_serve(rig, false);
	for (unsigned i = 0; i < NODE_RIG_MEMBERS; i++) {
		struct node_rig_member *m = &rig->members[i];

		m->lu = lu_rig_new(rig->pub.size);
		m->pub = rig->pub;
		m->pub.volume = 20 + i;
		m->pub.host_group = GROUP_ID;
		m->pub.n_initiators = 0;
		memset(m->uuid, 'a' + (int)i, sizeof(m->uuid));
		m->pub.uuid.data = m->uuid;
	}
	pb__host_group__init(&rig->group);
	rig->group.id = rig->pub.volume = GROUP_ID;
	rig->group.target = &rig->pub;
	node_rig_update(rig);
}

struct sdt_unit *node_rig_member_unit(struct node_rig *rig, unsigned member)
{
	return node_rig_target(rig)->units[rig->members[member].pub.lun];
}

void node_rig_serve_member(struct node_rig *rig, unsigned member, bool served)
{
	serve(rig, node_rig_member_unit(rig, member), rig->members[member].lu, served);
}

void node_rig_publish(struct node_rig *rig, unsigned member, unsigned number, bool reused)
{
	struct node_rig_member *m = &rig->members[member];

	lu_rig_stop(m->lu);
	memset(m->lu->companion.mem, 0, SDT_STORE_BYTES);
	m->published = true;
	m->pub.reservations++;
	m->pub.lun = number;
	m->pub.reused = m->lu->track_hosts = reused;
	node_rig_update(rig);
	node_rig_serve_member(rig, member, true);
}

void node_rig_unpublish(struct node_rig *rig, unsigned member)
{
	struct sdt_unit *unit = node_rig_member_unit(rig, member);

	rig->members[member].published = false;
	node_rig_update(rig);
	serve(rig, unit, rig->members[member].lu, false);
}

static void describe_nodes(struct node_rig *rig)
{
	for (unsigned i = 0; i < 2; i++) {
		pb__portal__init(&rig->portals[i]);
		rig->portals[i].protocol = rig->protocol->id;
		rig->portals[i].host = i ? "192.0.2.2" : "192.0.2.1";
		rig->portals[i].port = NODE_RIG_PORT;
		rig->portal_list[i] = &rig->portals[i];
		pb__target_node__init(&rig->nodes[i]);
		rig->nodes[i].sdc = rig->nodes[i].index = SELF + i;
		rig->nodes[i].up = true;
		rig->nodes[i].portals = &rig->portal_list[i];
		rig->nodes[i].n_portals = 1;
	}
}

struct node_rig *node_rig_new(const struct sdt_protocol *protocol, const char *target_name,
			      const char *const initiators[NODE_RIG_INITIATORS],
			      uint64_t size_bytes)
{
	static const struct sdt_node_ops ops = {now_ms, random_bytes, keep_log};
	struct node_rig *rig = ash_xcalloc(1, sizeof(*rig));
	Pb__Publication *pub = &rig->pub;

	rig->protocol = protocol;
	rig->lu = lu_rig_new(size_bytes);
	rig->now_ms = 1000;
	describe_nodes(rig);
	for (unsigned i = 0; i < NODE_RIG_INITIATORS; i++) {
		pb__initiator__init(&rig->initiators[i]);
		rig->initiators[i].name = (char *)initiators[i];
		rig->initiator_list[i] = &rig->initiators[i];
	}
	pb__publication__init(pub);
	pub->volume = 10;
	pub->reservations = 11;
	pub->protocol = protocol->id;
	pub->target_name = (char *)target_name;
	pub->volume_name = "rig";
	pub->uuid = (ProtobufCBinaryData){16, (uint8_t *)"0123456789abcdef"};
	pub->initiators = rig->initiator_list;
	pub->n_initiators = NODE_RIG_INITIATORS;
	pub->owner = SELF;
	pub->size = size_bytes;
	pub->fenced = pub->served = true;
	sdt_node_init(&rig->node, &ops);
	node_rig_update(rig);
	sdt_unit_serve(node_rig_unit(rig), &rig->lu->lu);
	return rig;
}

void node_rig_free(struct node_rig *rig)
{
	for (unsigned i = 0; rig->group.id && i < NODE_RIG_MEMBERS; i++)
		lu_rig_stop(rig->members[i].lu);
	lu_rig_stop(rig->lu);
	node_rig_run(rig);
	for (unsigned i = 0; rig->group.id && i < NODE_RIG_MEMBERS; i++)
		lu_rig_free(rig->members[i].lu);
	sdt_node_done(&rig->node);
	lu_rig_free(rig->lu);
	free(rig);
}
