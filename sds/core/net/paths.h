/* SPDX-License-Identifier: MIT */
/* Multipath in the SDS: paths to peers (paths.c) and its own addresses (addresses.c). */
#ifndef ASHLAR_SDS_CORE_PATHS_H
#define ASHLAR_SDS_CORE_PATHS_H

#include "common/map/paths/path_monitor.h"
#include "sds/core/net/auth.h"

struct sds;
struct sds_peer;
struct sds_session;

struct sds_listener {
	struct ash_address address;
	int result; /* of ash_net_ops.listen */
};

struct sds_network {
	struct sds_port_probe {
		uint64_t until_ns, next_ns;
		uint64_t done_version; /* SDSs unchanged since this map need no probe */
		bool reached;	       /* another SDS has connected to this reactor */
	} probe;
	struct sds_listener listener[ASH_ADDRESSES_MAX];
	unsigned listeners;
	uint64_t version; /* of this SDS in the map, when the listeners were updated */
	uint64_t next_listen_ns, surveyed_ns, next_report_ns, reported_ns;
	uint64_t reconnected_ns; /* see lease_note_connection() */
	/* idle.c */
	uint64_t next_probe_ns; /* 0 unless peers are dormant */
	uint64_t survey_end_ns, next_round_ns;
	unsigned shared_peers;
	bool report_due;
	struct network_test *test; /* NULL unless one is running */
	struct sds_auth auth;
	struct ash_list unverified; /* sessions, oldest first */
	uint32_t unverified_count;
};

void paths_init_peer(struct sds_peer *peer);
void paths_check_stall(struct sds_peer *peer, uint64_t now);
/* A full-size message was lost: probes every peer, so that the MDM can tell which end is faulty. */
void paths_survey(struct sds *s);
/*
 * A request to @sds has timed out. Return: false while the cause may be our own link and the MDM
 * could not tell. Starts the probe that decides; repeat it with each tick.
 */
bool paths_may_report(struct sds *s, uint64_t sds);
bool paths_any_mtu_blocked(const struct sds *s);
void paths_fill_report(struct sds *s, Pb__PathReport *report);
/* Takes a message from a probe connection. */
void paths_answer_probe(struct sds_session *ses, struct ash_msg *msg);

/* port_probe.c */
#define PORT_PROBE_MS 3000U
void port_probe_start(struct sds *s); /* the map has news of an SDS */
void port_probe_tick(struct sds *s, uint64_t now);

void addresses_tick(struct sds *s, uint64_t now);
/* Sends a path report, unless it has yet to send its first. */
void addresses_report_now(struct sds *s, uint64_t now);

#endif
