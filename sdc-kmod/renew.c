// SPDX-License-Identifier: GPL-2.0-only
/*
 * Planned replacement of an encrypted link, for new keys or a better path. A handshake needs the
 * agent, so the link keeps serving until its successor lacks only the proof. The SDS ignores a
 * connection until that proof, and then fences the earlier ones.
 */
#include "kmod_int.h"

#include <linux/jiffies.h>

#define RETRY_MS 1000u

static void set_due(struct ask_conn *c, u32 ms)
{
	c->renew_due = jiffies + msecs_to_jiffies(ms);
	ask_worker_timer(c->worker, c->renew_due);
}

void ask_renew_cancel(struct ask_conn *c)
{
	if (c->successor)
		ask_link_close(c->successor);
	c->successor = NULL;
	c->renew_failed = c->renew_lacks_agent = false;
}

static void postpone(struct ask_conn *c, enum ash_path_fault obstacle)
{
	bool lacks_agent = obstacle == ASH_FAULT_NO_AGENT;

	if (!c->renew_failed || lacks_agent != c->renew_lacks_agent)
		pr_warn_ratelimited("event=renewal_waits sds=%llu queue=%u why=\"%s\"\n", c->sds,
				    c->worker->queue,
				    obstacle ? ash_path_fault_text(obstacle) : "no new connection");
	ask_renew_cancel(c);
	c->renew_failed = true;
	c->renew_lacks_agent = lacks_agent;
	set_due(c, RETRY_MS);
}

static void fail(struct ask_conn *c, u32 path_id, int err)
{
	bool by_agent = err == ASK_NO_AGENT;

	if (!by_agent && err != -ENOMEM)
		ash_paths_failed(&c->paths, path_id, err, c->worker->now_ms);
	postpone(c, by_agent ? ASH_FAULT_NO_AGENT : ASH_FAULT_NONE);
}

void ask_renew_begin(struct ask_conn *c)
{
	const struct ash_path *path;
	enum ash_path_fault obstacle;
	int err;

	if (c->successor || (c->renew_failed && time_before(jiffies, c->renew_due)))
		return;
	path = ask_paths_choose(c);
	if (!path) {
		postpone(c, ASH_FAULT_NONE);
		return;
	}
	obstacle = ask_encrypt_foresee(c, path->transport);
	if (obstacle) {
		postpone(c, obstacle);
		return;
	}
	err = ask_link_open(c, path, false, &c->successor);
	if (err) {
		fail(c, path->id, err);
		return;
	}
	c->successor->standby = true;
	c->successor_path = 0;
	set_due(c, ASK_AGENT_MS);
}

/* Return: 0 only the proof is left; -EINPROGRESS; or a link failure. */
static int advance(struct ask_conn *c)
{
	struct ask_link *link = c->successor;
	int err = ask_link_poll(link);

	if (err || link->proof_due)
		return err;
	if (c->successor_path)
		return -EINPROGRESS;
	c->successor_path = c->path + 1;
	return ask_link_send_hello(link, c->worker->queue, c->successor_path) ?: -EINPROGRESS;
}

void ask_renew_poll(struct ask_conn *c)
{
	struct ask_link *link = c->successor;
	int err;

	if (!link)
		return;
	if (c->path == ASH_PATH_NUMBER_MAX) {
		ask_conn_drop(c, "the path numbers are exhausted", 0);
		return;
	}
	err = advance(c);
	if (err == -EINPROGRESS)
		return;
	if (err) {
		fail(c, link->path_id, err);
	} else if (c->successor_path != c->path + 1) {
		ask_renew_cancel(c); /* a relayed request has used that number */
		ask_renew_begin(c);
	} else {
		c->successor = NULL;
		link->standby = false;
		ask_conn_switch(c, link);
	}
}

void ask_renew_tick(struct ask_conn *c)
{
	struct ask_link *link = c->successor;

	if (link && ask_link_orphaned(link))
		fail(c, link->path_id, -ENODEV);
	else if (link && time_after_eq(jiffies, c->renew_due))
		fail(c, link->path_id, link->awaits_agent ? ASK_NO_AGENT : -ETIMEDOUT);
	else if (c->renew_failed)
		ask_renew_begin(c);
	if (c->successor || c->renew_failed)
		ask_worker_timer(c->worker, c->renew_due);
}
