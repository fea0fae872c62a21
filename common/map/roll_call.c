// SPDX-License-Identifier: MIT
#include "common/map/roll_call.h"

#include <stdio.h>

#include "common/base/pb.h"

#define ANSWER_MS                                                                                  \
	400U /* the last reply must arrive before the deadline, since it has the names             \
	      */

static struct ash_error overdue(const Pb__RollCallReply *r)
{
	char names[ASH_ERROR_TEXT] = "every server";
	uint32_t more = r->more_missing;
	size_t at = 0;

	for (size_t i = 0; i < r->n_missing; i++)
		if (at < sizeof(names) / 2)
			at += (size_t)snprintf(names + at, sizeof(names) - at, "%s%.128s",
					       i ? ", " : "", r->missing[i]);
		else
			more++;
	if (more)
		snprintf(names + at, sizeof(names) - at, " and %u more", more);
	return ash_error_make(ASH_E_UNREACHABLE,
			      "the time ran out while waiting for fresh reports from %s", names);
}

struct ash_error ash_roll_call(ash_ask_fn *ask, uint32_t (*left_ms)(void *arg), void *arg,
			       uint64_t *number)
{
	Pb__RollCall body = PB__ROLL_CALL__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err = ash_error_ok();
	bool done = false;

	req.r_case = PB__REQUEST__R_ROLL_CALL;
	req.roll_call = &body;
	while (!done && !ash_failed(&err)) {
		uint32_t left = left_ms(arg);
		Pb__Reply *reply;

		body.number = *number;
		body.wait_ms = left > ANSWER_MS ? left - ANSWER_MS : 0;
		reply = ask(arg, &req, &err);
		if (reply && reply->r_case != PB__REPLY__R_ROLL_CALL) {
			err = ash_error_make(ASH_E_INTERNAL, "incomplete reply to a roll call");
		} else if (reply) {
			*number = reply->roll_call->number;
			done = reply->roll_call->done;
			if (!done && left_ms(arg) <= ANSWER_MS)
				err = overdue(reply->roll_call);
		} else if (err.code == ASH_E_UNSUPPORTED) {
			err = ash_error_make(
				ASH_E_UNSUPPORTED,
				"the MDM leader is older than 0.7.0 and cannot collect "
				"fresh reports; upgrade the MDMs first");
		}
		ash_pb_free(reply);
	}
	return err;
}
