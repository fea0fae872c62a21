// SPDX-License-Identifier: MIT
/*
 * ashlar-agent --export-auth. A host's exports share one SDC, and may all be stopped for months.
 * This process enrols that SDC, and follows CA rotations and MDM replacements for it.
 */
#include "common/base/pb.h"
#include "common/io/host/daemon.h"
#include "common/mgmt/threaded.h"
#include "server/agent/agent.h"

#define POLL_S 3
#define CALL_MS 5000

struct follower {
	struct ash_mgmt_thread *mdm;
	uint64_t version;
	unsigned session;
};

/* The session acts on the map's trust epoch and members. It does not register as the SDC. */
static void poll_map(void *arg)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__GetMap body = PB__GET_MAP__INIT;
	struct follower *f = arg;
	unsigned session = ash_mgmt_thread_session(f->mdm);
	Pb__Reply *reply;

	body.have_version = session == f->session ? f->version : 0;
	req.r_case = PB__REQUEST__R_GET_MAP;
	req.get_map = &body;
	reply = ash_mgmt_thread_call(f->mdm, &req, CALL_MS).reply;
	if (reply && reply->r_case == PB__REPLY__R_MAP) {
		f->version = reply->map->version;
		f->session = session;
	}
	ash_pb_free(reply);
}

struct ash_error agent_serve_export_auth(const char *mdms, const char *state_dir)
{
	const struct ash_mgmt_opts opts = {.mdms = mdms,
					   .role = "cli",
					   .name = "ashlar-export-auth",
					   .kind = ASH_ID_SDC,
					   .state_dir = state_dir};
	struct ash_error err = ash_error_ok();
	struct follower f = {0};

	ash_daemon_block_signals();
	f.mdm = ash_mgmt_thread_start(&opts, NULL, &err);
	if (!f.mdm)
		return err;
	ash_daemon_serve(POLL_S, poll_map, &f);
	ash_mgmt_thread_stop(f.mdm);
	return ash_error_ok();
}
