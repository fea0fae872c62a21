/* SPDX-License-Identifier: MIT */
/* The parts of ashlar-sdt. One reactor, on the main thread. */
#ifndef ASHLAR_SDT_SHELL_DAEMON_H
#define ASHLAR_SDT_SHELL_DAEMON_H

#include <ev.h>

#include "common/io/host/acceptor.h"
#include "sdc/lib/client.h"
#include "sdt/core/node/conn.h"

#define SDT_PORTALS_MAX 16

struct sdt_portal {
	struct ash_acceptor acceptor;
	struct sdt_daemon *daemon;
	const struct sdt_protocol *protocol;
	unsigned index; /* among those of its protocol */
	int fd;
	char host[SDT_HOST_BYTES]; /* as advertised */
	Pb__Portal pb;
};

struct sdt_daemon {
	struct sdt_node node;
	struct sdc_client client;
	struct ev_loop *loop;
	struct sdt_portal portals[SDT_PORTALS_MAX];
	unsigned portal_count;
	bool accepting;

	bool stopping;	  /* has asked the MDM to move its volumes */
	bool closing;	  /* closes those that it still has */
	bool step_wanted; /* a volume's state may have to change */
	uint32_t volume_count;

	bool heartbeat_in_flight, heartbeat_wanted;
	uint64_t answered_ms; /* the last heartbeat; 0: never */
	uint64_t answers;
	char refusal[ASH_ERROR_TEXT];
};

/* ---------------------------------------------------------------- portals.c */

/* Binds "ADDRESS[=ADVERTISED]" without accepting yet. */
struct ash_error sdt_portal_add(struct sdt_daemon *d, const struct sdt_protocol *protocol,
				const char *text, uint16_t default_port);
/* May be called again. */
void sdt_portals_start(struct sdt_daemon *d);
/* Closes the listeners; connections stay. */
void sdt_portals_close(struct sdt_daemon *d);
extern const struct sdt_transport sdt_sockets;

/* ---------------------------------------------------------------- volumes.c */

/* Opens, releases and closes volumes as the view requires. Call it after output was flushed. */
void sdt_volumes_step(struct sdt_daemon *d);
/* False if this node does not own @unit. */
bool sdt_volume_report(const struct sdt_unit *unit, Pb__UnitReport *ret_report);

/* ---------------------------------------------------------------- heartbeat.c */

/* Sends one now, or after the one in flight. */
void sdt_heartbeat(struct sdt_daemon *d);

#endif
