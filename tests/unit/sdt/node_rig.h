/* SPDX-License-Identifier: MIT */
/*
 * A target node without sockets, for protocol tests and fuzzers. The cluster has two nodes and one
 * publication, which this node owns and serves from a lu_rig. After node_rig_group(), that
 * publication only describes a host group, whose volumes are the members.
 */
#ifndef ASHLAR_TESTS_UNIT_SDT_NODE_RIG_H
#define ASHLAR_TESTS_UNIT_SDT_NODE_RIG_H

#include "sdt/core/node/conn.h"
#include "tests/unit/sdt/lu_rig.h"

#define NODE_RIG_INITIATORS 3
#define NODE_RIG_MEMBERS 3
#define NODE_RIG_PORT 4000

/* The initiator's end of a connection. */
struct node_rig_peer {
	struct node_rig *rig;
	struct sdt_conn *conn; /* NULL once the target has closed it */
	uint8_t *received;
	size_t received_bytes, read_bytes, room;
	bool stalled; /* takes nothing from the target */
};

struct node_rig_member {
	Pb__Publication pub;
	uint8_t uuid[16];
	struct lu_rig *lu;
	bool published;
};

/* Change @pub, @nodes, @initiators, @group or a member's @pub, then call node_rig_update(). */
struct node_rig {
	struct sdt_node node;
	struct lu_rig *lu;
	const struct sdt_protocol *protocol;
	uint64_t now_ms;
	unsigned drift_ms; /* added by each reading of the clock */
	char last_log[256];

	Pb__Publication pub;
	Pb__Initiator initiators[NODE_RIG_INITIATORS], *initiator_list[NODE_RIG_INITIATORS];
	Pb__TargetNode nodes[2]; /* this one, at 192.0.2.1, and another at 192.0.2.2 */
	Pb__Portal portals[2], *portal_list[2];
	Pb__HostGroup group; /* its id is 0 until node_rig_group() */
	struct node_rig_member members[NODE_RIG_MEMBERS];
};

/* The strings must stay valid. */
struct node_rig *node_rig_new(const struct sdt_protocol *protocol, const char *target_name,
			      const char *const initiators[NODE_RIG_INITIATORS],
			      uint64_t size_bytes);
/* After node_rig_hang_up() of every peer. Asserts that the protocol released every connection. */
void node_rig_free(struct node_rig *rig);
void node_rig_update(struct node_rig *rig);
struct sdt_unit *node_rig_unit(struct node_rig *rig);
struct sdt_target *node_rig_target(struct node_rig *rig);
/* Stops serving at once, without waiting for I/O that is held; or serves again. */
void node_rig_serve(struct node_rig *rig, bool served);
/* Runs the logical unit and the connections until nothing is left to do. */
void node_rig_run(struct node_rig *rig);
void node_rig_advance(struct node_rig *rig, uint64_t ms);

/* Before any connection. The group starts without volumes. */
void node_rig_group(struct node_rig *rig);
/* Publishes and serves a member. @reused: as in Publication. */
void node_rig_publish(struct node_rig *rig, unsigned member, unsigned number, bool reused);
void node_rig_unpublish(struct node_rig *rig, unsigned member);
/* Of a published member. */
struct sdt_unit *node_rig_member_unit(struct node_rig *rig, unsigned member);
/* As node_rig_serve(). */
void node_rig_serve_member(struct node_rig *rig, unsigned member, bool served);

void node_rig_connect(struct node_rig *rig, struct node_rig_peer *peer);
/* Closes the connection if it is open, and frees what was received. Accepts a zeroed peer. */
void node_rig_hang_up(struct node_rig_peer *peer);
/* Runs the rig while it sends. Return: how many bytes the target took. */
size_t node_rig_send(struct node_rig_peer *peer, const void *data, size_t bytes);
/* Return: the next @bytes from the target, valid until the rig runs; NULL if there are fewer. */
const uint8_t *node_rig_receive(struct node_rig_peer *peer, size_t bytes);

#endif
