// SPDX-License-Identifier: MIT
/* Both sides of an announcement, which tells the target a group's settings and members. */
#include "sdr/shell/link.h"

#define ANSWER_MS 30000

static void note_refusal(struct sdr_daemon *d, const Pb__ReplicationGroup *g)
{
	struct sdr_group *record;

	pthread_mutex_lock(&d->lock);
	record = sdr_group_record(d, g->uid);
	if (record)
		record->refused_version = g->version;
	pthread_mutex_unlock(&d->lock);
}

static struct ash_error exchange(struct sdr_link *link, const Pb__ReplicationGroup *g)
{
	Pb__LinkRequest request = PB__LINK_REQUEST__INIT;
	Pb__LinkReply *reply = NULL;
	struct ash_error err;

	request.r_case = PB__LINK_REQUEST__R_ANNOUNCEMENT;
	request.announcement = sdr_announcement_make(g);
	sdr_link_set_timeout(link, ANSWER_MS);
	err = sdr_link_send(link, &request);
	if (!ash_failed(&err))
		reply = sdr_link_reply(link, &err);
	if (reply)
		err = sdr_peer_update_view(link->task, reply->view);
	ash_pb_free(reply);
	ash_pb_free(request.announcement);
	return err;
}

/* Unlike a lost link or a leader change, repeating the announcement does not cure these. */
static bool is_refusal(int code)
{
	return code == ASH_E_DENIED || code == ASH_E_IN_USE || code == ASH_E_EXISTS ||
	       code == ASH_E_INVALID || code == ASH_E_CAPACITY;
}

void sdr_announce(struct sdr_task *task)
{
	Pb__ReplicationGroup *g = sdr_daemon_group(task->daemon, task->uid);
	struct ash_error err = ash_error_make(ASH_E_STALE, "the replication group has changed");
	struct sdr_link link;

	sdr_link_init(&link, task, -1);
	if (g && ash_group_is_source(g))
		err = sdr_peer_connect(&link);
	if (!ash_failed(&err))
		err = exchange(&link, g);
	sdr_link_done(&link);
	if (!task->cancelled)
		sdr_group_note(task->daemon, task->uid, &err);
	if (g && is_refusal(err.code))
		note_refusal(task->daemon, g);
	ash_pb_free(g);
}

struct ash_error sdr_accept_announcement(struct sdr_link *link, const Pb__Announcement *a)
{
	Pb__CmdSdr *c = sdr_announcement_accept(a, link->task->peer);
	struct ash_error err = c ? sdr_daemon_command(link->task->daemon, c)
				 : ash_error_make(ASH_E_INVALID, "the announcement is malformed");

	ash_pb_free(c);
	return ash_failed(&err) ? err : sdr_peer_answer_view(link, 0);
}
