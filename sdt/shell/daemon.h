/* SPDX-License-Identifier: MIT */
/* The parts of ashlar-sdt. One reactor, on the main thread. */
#ifndef ASHLAR_SDT_SHELL_DAEMON_H
#define ASHLAR_SDT_SHELL_DAEMON_H

#include <ev.h>

#include "common/io/host/acceptor.h"
#include "common/io/rdma/service.h"
#include "common/map/targets/floating.h"
#include "sdc/lib/client.h"
#include "sdt/core/lu/lu.h"
#include "sdt/core/node/conn.h"

#define SDT_PORTALS_MAX 16
#define SDT_WANTED_MAX 16 /* per heartbeat; each may take 64 KiB */

struct sdt_portal_kind {
	const char *option;
	const struct sdt_protocol *protocol;
	enum ash_portal_kind kind;
	uint16_t default_port;
};

struct sdt_portal {
	struct ash_acceptor acceptor;
	struct ash_rdma_service rdma;
	struct sdt_daemon *daemon;
	const struct sdt_protocol *protocol;
	enum ash_portal_kind kind;
	unsigned index; /* among those with its protocol and kind */
	int fd;		/* -1: RDMA, or a wildcard portal accepts its connections */
	struct ash_endpoint local;
	char host[SDT_HOST_BYTES]; /* as advertised */
	Pb__Portal pb;
	const char *link_problem; /* of an RDMA portal's interface; static, or NULL */
};

struct sdt_daemon {
	struct sdt_node node;
	struct sdc_client client;
	struct ev_loop *loop;
	struct sdt_portal portals[SDT_PORTALS_MAX];
	unsigned portal_count;
	bool accepting;
	uint8_t dscp; /* of the hosts' TCP connections */
	struct ash_list floating;
	bool upkeep_running; /* of their addresses */
	uint64_t upkeep_due_ms;
	bool survey_running; /* of the RDMA portals' interfaces */
	uint64_t survey_due_ms;

	bool stopping;	  /* has asked the MDM to move its volumes */
	bool closing;	  /* closes those that it still has */
	bool step_wanted; /* a volume's state may have to change */
	uint32_t volume_count;

	bool heartbeat_in_flight, heartbeat_wanted;
	uint64_t ticked_ms;   /* the last tick, or the last interim heartbeat in its place */
	uint64_t answered_ms; /* the last heartbeat; 0: never */
	uint64_t answers;
	uint64_t wanted[SDT_WANTED_MAX]; /* volumes whose reservations the MDM asked for */
	size_t wanted_count;
	char refusal[ASH_ERROR_TEXT];
};

/* ---------------------------------------------------------------- portals.c */

/* Binds "ADDRESS[=ADVERTISED]" without accepting yet. */
struct ash_error sdt_portal_add(struct sdt_daemon *d, const struct sdt_portal_kind *kind,
				const char *text);
/* May be called again. */
void sdt_portals_start(struct sdt_daemon *d);
/* Follows a change of the cluster's DSCP. */
void sdt_portals_mark(struct sdt_daemon *d);
/* Closes the listeners; connections stay. */
void sdt_portals_close(struct sdt_daemon *d);
/* Accepts at @ip, also before the host has that address. @portal->daemon is set on success. */
struct ash_error sdt_portal_open_floating(struct sdt_daemon *d, struct sdt_portal *portal,
					  const Pb__Portal *pb, bool tls, const uint8_t ip[16]);
void sdt_host_text(const struct ash_endpoint *ep, char text[SDT_HOST_BYTES]);
extern const struct sdt_transport sdt_sockets;

/* ---------------------------------------------------------------- rdma.c */

/* RDMA portals listen from the start, so that the first heartbeat has their state. */
void sdt_rdma_start(struct sdt_daemon *d);
/* Checks their interfaces once per second. */
void sdt_rdma_tick(struct sdt_daemon *d);
/* Any portal, with its current problem. Until sdt_portals_close(). */
Pb__Portal *sdt_portal_report(struct sdt_portal *portal);

/* ---------------------------------------------------------------- floating.c */

/* Takes and releases addresses as the view requires. Once closing, it empties @d->floating. */
void sdt_floating_step(struct sdt_daemon *d);
/* Return: how many. They are valid until the next step. */
size_t sdt_floating_report(struct sdt_daemon *d, Pb__FloatingReport *ret_list[ASH_FLOATING_MAX]);

/* ---------------------------------------------------------------- volumes.c */

/* Opens, releases and closes volumes as the view requires. Call it after output was flushed. */
void sdt_volumes_step(struct sdt_daemon *d);
/* False if this node does not own @unit. */
bool sdt_volume_report(const struct sdt_unit *unit, Pb__UnitReport *ret_report);
/* False unless @target is a host group that this node owns. */
bool sdt_group_report(const struct sdt_target *target, Pb__UnitReport *ret_report);
/* NULL unless this node serves @unit. */
const struct sdt_lu *sdt_volume_lu(const struct sdt_unit *unit);

/* ---------------------------------------------------------------- reservations.c */

/* Executes an operator's orders for one volume. Zeroed, it is idle. */
struct sdt_clearing {
	uint64_t id,
		done_id; /* of Publication.clear: the last that was started, and made durable */
	struct sdt_nexus nexus;
	struct sdt_cmd cmd;
	char initiator[SDT_INITIATOR_BYTES + 1];
};

/* Starts the order of @pub, if it has a new one. @lu is serving. */
void sdt_clearing_step(struct sdt_clearing *c, struct sdt_lu *lu, const Pb__Publication *pub);
uint64_t sdt_reservations_digest(const struct sdt_lu *lu);
/* Release the result with ash_pb_free(). */
Pb__ReservationState *sdt_reservations_describe(const struct sdt_lu *lu, uint64_t volume);

/* ---------------------------------------------------------------- heartbeat.c */

/* Sends one now, or after the one in flight. */
void sdt_heartbeat(struct sdt_daemon *d);
/*
 * Sends an interim one if the tick is overdue. One turn of the loop may open or release every
 * volume, so call this once per volume: a node that makes progress must not be taken for dead.
 */
void sdt_heartbeat_if_busy(struct sdt_daemon *d);

#endif
