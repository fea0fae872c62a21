/* SPDX-License-Identifier: MIT */
/* The session with the MDM leader, shared by all request threads. */
#ifndef ASHLAR_GATEWAY_CLUSTER_LINK_H
#define ASHLAR_GATEWAY_CLUSTER_LINK_H

#include "common/base/pb.h"
#include "common/mgmt/mgmt.h"

#define GW_ADDRESS_BYTES 128

struct gw_link;

/* Starts the link's thread. @mdms and @state_dir are as in struct ash_mgmt_opts, and must
 * outlive the link. */
struct gw_link *gw_link_start(const char *mdms, const char *state_dir, struct ash_error *ret_err);
/* No call may be in flight. */
void gw_link_stop(struct gw_link *link);
/*
 * Blocks until the reply arrives; free it with ash_pb_free(). NULL on refusal or timeout. Reads are
 * retried after a failover; changes are not, because they may have been committed.
 */
Pb__Reply *gw_link_call(struct gw_link *link, const Pb__Request *req, struct ash_error *ret_err);
/* As gw_link_call(); reply->query is set. */
Pb__Reply *gw_link_query(struct gw_link *link, const char *what, uint32_t limit,
			 struct ash_error *ret_err);
/* Followers answer reads too, with stale data. This moves the link to the current leader. */
bool gw_link_confirm_leader(struct gw_link *link, struct ash_error *ret_err);
/* The same with a shorter wait, and without a retry. */
bool gw_link_has_leader(struct gw_link *link, uint32_t timeout_ms);
/*
 * As gw_link_call(), over a new connection to the MDM at @address, which need not lead. A NULL
 * @address means whichever answers first.
 */
Pb__Reply *gw_link_call_member(struct gw_link *link, const char *address, const Pb__Request *req,
			       struct ash_error *ret_err);
/* Changes with every reconnect. */
unsigned gw_link_session(struct gw_link *link);

#endif
