/* SPDX-License-Identifier: MIT */
/*
 * The paths from a user-space core to one SDS: follows the SDS's addresses in the map, runs the
 * probes that common/shared/client/path.h asks for, logs changes and fills status reports. It
 * reaches the world only through common/port. Context: the core's thread.
 */
#ifndef ASHLAR_COMMON_MAP_PATH_MONITOR_H
#define ASHLAR_COMMON_MAP_PATH_MONITOR_H

#include "common/base/list.h"
#include "common/map/map.h"
#include "common/map/paths/greeting.h"
#include "common/port/ctl.h"
#include "common/port/port.h"
#include "proto/mgmt/session.pb-c.h"

struct ash_monitor;

struct ash_monitor_ops {
	enum ash_address_role role;
	/* Fills in sender, session, queue and reactor. */
	void (*identify)(struct ash_monitor *monitor, struct ash_hello *hello);
	/* The sender's keys for the protection domain of the SDS. */
	void (*keys)(struct ash_monitor *monitor, struct ash_auth_keys *ret_keys);
	/* From a timer: queues may have to move. @news: a path's state or verdict changed. */
	void (*changed)(struct ash_monitor *monitor, bool news);
};

struct ash_monitor {
	struct ash_paths paths;
	uint64_t features;  /* of the SDS's last HELLO; set by the owner */
	uint64_t passed_ns; /* when a probe last succeeded */
	uint16_t reactor;   /* set by the owner; added to the port of each path when connecting */

	/* Private. */
	const struct ash_monitor_ops *ops;
	struct ash_port *port;
	const struct ash_map *map;
	uint64_t sds, version;
	enum ash_transport_mode mode;
	uint32_t spread;
	uint64_t used_ms, next_forced_ms;
	uint8_t rdma_class; /* at the last update */
	bool stopped;
	struct ash_timer timer;
	struct ash_list probes;
};

/* The path of one queue. */
struct ash_path_use {
	uint32_t id;
	uint32_t offset; /* queues with consecutive offsets prefer different paths */
	uint64_t sent_bytes, received_bytes; /* of its connection, already added to the path */
	struct ash_packet_counts packets;    /* of its connection, at observed_ms */
	uint64_t observed_ms;
	uint64_t watched;   /* by ash_monitor_watch(); 0 if a reply has arrived since */
	uint8_t rdma_class; /* in effect when it connected */
};

/* The payload of probes and their replies. Never written. */
extern uint8_t ash_probe_payload[ASH_PROBE_BYTES];

void ash_monitor_init(struct ash_monitor *monitor, const struct ash_monitor_ops *ops,
		      struct ash_port *port, const struct ash_map *map, uint64_t sds,
		      enum ash_transport_mode mode);
/* Closes the probe connections, and opens none until ash_monitor_resume(). */
void ash_monitor_stop(struct ash_monitor *monitor);
void ash_monitor_resume(struct ash_monitor *monitor);
bool ash_monitor_has_connections(const struct ash_monitor *monitor);
/* Frees without any I/O. */
void ash_monitor_done(struct ash_monitor *monitor);

/* Reads the addresses from the map. @endpoint, unless NULL or the SDS's primary address there,
 * replaces them: a row from an SDS can be ahead of the map. */
void ash_monitor_update(struct ash_monitor *monitor, const struct ash_endpoint *endpoint);

/* The sender, for ash_greeting_start(). */
struct ash_hello ash_monitor_identity(struct ash_monitor *monitor);

/* Connects to one address of the SDS, from the source address that a queue would use. */
struct ash_conn *ash_monitor_connect_to(struct ash_monitor *monitor, const struct ash_endpoint *to,
					const struct ash_conn_events *events, void *owner);
/* Connects a queue on the best path. The set must not be empty. */
struct ash_conn *ash_monitor_connect(struct ash_monitor *monitor, struct ash_path_use *use,
				     const struct ash_conn_events *events, void *owner);
/* Whether to reconnect: another path is better, or the RDMA traffic class has changed. */
bool ash_monitor_should_move(const struct ash_monitor *monitor, const struct ash_path_use *use);
/* The handshake of the connection that path reports describe has succeeded. */
void ash_monitor_greeted(struct ash_monitor *monitor, const struct ash_path_use *use,
			 const struct ash_conn *conn);
/* As ash_paths_heard(), ash_paths_failed() and ash_paths_suspect(). */
void ash_monitor_heard(struct ash_monitor *monitor, struct ash_path_use *use);
void ash_monitor_failed(struct ash_monitor *monitor, const struct ash_path_use *use, int error);
void ash_monitor_suspect(struct ash_monitor *monitor);
/*
 * Call repeatedly while @conn awaits a reply. On a saturated path a large message takes longer than
 * a probe may lag, so a path works as long as its transport moves data in either direction.
 * Return: whether it has since the previous call; false for the first call after a reply.
 */
bool ash_monitor_watch(struct ash_monitor *monitor, struct ash_path_use *use,
		       struct ash_conn *conn);
/* A reply with or for data arrived on @conn. Cheap enough to call for each. */
void ash_monitor_carried(struct ash_monitor *monitor, struct ash_path_use *use,
			 struct ash_conn *conn);
/* ash_monitor_suspect() for a decision that waits for the result: a sole path has no rate limit. */
void ash_monitor_probe_now(struct ash_monitor *monitor);
/* A full-size probe is in flight, or one was lost and the probe that decides is still to come. */
bool ash_monitor_awaits_echo(const struct ash_monitor *monitor);
/* Adds the traffic of @conn (may be NULL) to its path: before a report, and in on_down. */
void ash_monitor_count(struct ash_monitor *monitor, struct ash_path_use *use,
		       const struct ash_conn *conn);

/* path_report.c. A report is built, then sent, which frees it. */
Pb__PathReport *ash_path_report_new(void);
/* Merges the entries of several reactors for one path; the worst state wins. */
void ash_path_report_combine(Pb__PathReport *report);
/* @active: id of the path that carries data now, or ASH_PATH_NONE. */
void ash_path_report_add(Pb__PathReport *report, uint64_t sds, const struct ash_paths *paths,
			 uint32_t active);
/* @result: of ash_net_ops.listen. */
void ash_path_report_add_listener(Pb__PathReport *report, const struct ash_address *address,
				  int result);
/* Return: nanoseconds until the next routine report; longer for more paths. */
uint64_t ash_path_report_send(Pb__PathReport *report, struct ash_ctl *ctl);

#endif
