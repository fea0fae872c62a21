/* SPDX-License-Identifier: MIT */
/*
 * One session with the MDM leader, on a thread of its own, for blocking calls from any thread.
 * While the session drains for a CA rotation, each new call opens a separate connection.
 */
#ifndef ASHLAR_COMMON_MGMT_THREADED_H
#define ASHLAR_COMMON_MGMT_THREADED_H

#include "common/mgmt/mgmt.h"

struct ash_mgmt_thread;

/* The session receives no maps, so only a reply tells it to enrol or to follow a CA rotation. */
struct ash_mgmt_trust_poll {
	const char *query;
	uint32_t interval_ms, timeout_ms;
	bool anonymous; /* poll without credentials too */
};

struct ash_mgmt_outcome {
	Pb__Reply *reply;     /* for ash_pb_free(); NULL exactly if @err is set */
	struct ash_error err; /* ASH_E_UNREACHABLE if the outcome is unknown */
	/*
	 * 0: the leader answered. -EBUSY: the call used a separate connection, and @err is that of
	 * ash_mgmt_call_sync(). Otherwise nobody answered, and @err is ASH_E_DENIED if every
	 * reachable MDM rejects the credentials; -ECONNRESET means that the session was lost.
	 */
	int result;
};

/* The strings in @opts and @poll must outlive the thread. @poll may be NULL. */
struct ash_mgmt_thread *ash_mgmt_thread_start(const struct ash_mgmt_opts *opts,
					      const struct ash_mgmt_trust_poll *poll,
					      struct ash_error *ret_err);
/* No call may be in flight. */
void ash_mgmt_thread_stop(struct ash_mgmt_thread *t);
/* Blocks, and never retries. */
struct ash_mgmt_outcome ash_mgmt_thread_call(struct ash_mgmt_thread *t, const Pb__Request *req,
					     uint32_t timeout_ms);
/* Changes with every reconnect. */
unsigned ash_mgmt_thread_session(struct ash_mgmt_thread *t);

#endif
