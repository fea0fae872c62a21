// SPDX-License-Identifier: MIT
/* Both sides of an order: a command that an administrator gives for the peer's side of a group. */
#include "common/base/clean.h"
#include "sdr/shell/link.h"

#define ANSWER_MS 8000 /* the MDM waits a little longer */

void sdr_order_answer(struct sdr_daemon *d, uint64_t id, const struct ash_error *err,
		      uint64_t result)
{
	Pb__PeerAnswer answer = PB__PEER_ANSWER__INIT;

	answer.id = id;
	answer.code = err->code;
	answer.message = (char *)err->message;
	answer.result = result;
	d->answers = ash_xrealloc(d->answers, (d->answers_count + 1) * sizeof(*d->answers));
	d->answers[d->answers_count++] = ash_pb_clone(&answer);
}

static struct ash_error exchange(struct sdr_link *link, uint64_t *ret_result)
{
	Pb__LinkRequest request = PB__LINK_REQUEST__INIT;
	Pb__LinkReply *reply = NULL;
	struct ash_error err;

	request.r_case = PB__LINK_REQUEST__R_ORDER;
	request.order = link->task->order;
	sdr_link_set_timeout(link, ANSWER_MS);
	err = sdr_link_send(link, &request);
	if (!ash_failed(&err))
		reply = sdr_link_reply(link, &err);
	if (err.code == ASH_E_UNREACHABLE)
		ash_error_wrap(&err, "the peer has not answered, but may have made the change: ");
	if (reply) {
		*ret_result = reply->result;
		err = sdr_peer_update_view(link->task, reply->view);
	}
	ash_pb_free(reply);
	return err;
}

void sdr_send_order(struct sdr_task *task)
{
	struct sdr_link link;
	struct ash_error err;
	uint64_t result = 0;

	sdr_link_init(&link, task, -1);
	err = sdr_peer_connect(&link);
	if (!ash_failed(&err))
		err = exchange(&link, &result);
	sdr_link_done(&link);
	pthread_mutex_lock(&task->daemon->lock);
	sdr_order_answer(task->daemon, task->order->id, &err, result);
	pthread_mutex_unlock(&task->daemon->lock);
}

struct ash_error sdr_accept_order(struct sdr_link *link, const Pb__PeerOrder *order)
{
	Pb__CmdSdr *c = sdr_order_accept(order, link->task->peer);
	uint64_t result = 0;
	struct ash_error err = sdr_daemon_command_for_id(link->task->daemon, c, &result);

	ash_pb_free(c);
	return ash_failed(&err) ? err : sdr_peer_answer_view(link, result);
}
