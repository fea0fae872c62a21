// SPDX-License-Identifier: MIT
/*
 * Raft messages between libraft's core and its network I/O: contact tracking, compatibility with
 * peers that run libraft 0.15, and protection from valid input that libraft 0.22.1 mishandles.
 * tests/unit/mdm_shell/test_raft_rules.c scripts such input.
 */
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/mdm.h"
#include "mdm/shell/raft/raft_int.h"

#define SNAPSHOT_RESEND_MS 1000

/* The record of member @id; the least recently used one is recycled. */
static struct raft_contact *contact_of(struct mdm_raft *r, raft_id id)
{
	struct raft_contact *oldest = &r->contact[0];

	for (struct raft_contact *c = r->contact; c < r->contact + RAFT_CONTACTS_MAX; c++) {
		if (c->id == id)
			return c;
		if (c->heard_ms < oldest->heard_ms)
			oldest = c;
	}
	*oldest = (struct raft_contact){.id = id};
	return oldest;
}

bool raft_heard_within(const struct mdm_raft *r, raft_id id, unsigned ms)
{
	for (const struct raft_contact *c = r->contact; c < r->contact + RAFT_CONTACTS_MAX; c++)
		if (c->id == id)
			return uv_now(&r->uv) - c->heard_ms < ms;
	return false;
}

/* ------------------------------------------------------------ receiving */

static void free_payload(struct raft_message *msg)
{
	if (msg->type == RAFT_APPEND_ENTRIES && msg->append_entries.n_entries) {
		raft_free(msg->append_entries.entries[0].batch);
		raft_free(msg->append_entries.entries);
	} else if (msg->type == RAFT_INSTALL_SNAPSHOT) {
		raft_configuration_close(&msg->install_snapshot.conf);
		raft_free(msg->install_snapshot.data.base);
	}
}

/* libraft lowers its commit index to the end of a retransmitted batch, and then aborts. */
static void deliver_append(struct mdm_raft *r, struct raft_message *msg)
{
	struct raft_append_entries *a = &msg->append_entries;

	if (a->leader_commit > a->prev_log_index + a->n_entries)
		a->leader_commit = a->prev_log_index + a->n_entries;
	r->recv(&r->io, msg);
}

/* A copy for libraft to own and free: the payloads share one allocation. */
static struct raft_entry *copy_entries(const struct raft_entry *from, unsigned n)
{
	struct raft_entry *to = ash_xcalloc(n, sizeof(*to));
	size_t bytes = 0;
	uint8_t *batch;

	for (unsigned i = 0; i < n; i++)
		bytes += from[i].buf.len;
	batch = ash_xcalloc(1, bytes + 1);
	bytes = 0;
	for (unsigned i = 0; i < n; i++) {
		to[i] = from[i];
		to[i].batch = batch;
		to[i].buf.base = memcpy(batch + bytes, from[i].buf.base, from[i].buf.len);
		bytes += from[i].buf.len;
	}
	return to;
}

/* Delivers entries [@first, @end) of @msg as a message of their own. */
static void deliver_slice(struct mdm_raft *r, const struct raft_message *msg, unsigned first,
			  unsigned end)
{
	const struct raft_entry *entries = msg->append_entries.entries;
	struct raft_message slice = *msg;
	struct raft_append_entries *a = &slice.append_entries;

	a->prev_log_index += first;
	if (first)
		a->prev_log_term = entries[first - 1].term;
	a->n_entries = end - first;
	a->entries = end > first ? copy_entries(entries + first, end - first) : NULL;
	deliver_append(r, &slice);
}

/*
 * libraft records a membership change under the first index of its batch. Unless the change is
 * first, it is never committed or rolled back, and snapshots keep the previous members. So every
 * change starts a message. The slice before it, even if empty, commits the preceding change.
 */
static void receive_append(struct mdm_raft *r, struct raft_message *msg)
{
	const struct raft_append_entries *a = &msg->append_entries;
	unsigned first = 0;
	bool split = false;

	for (unsigned i = 0; i < a->n_entries; i++) {
		if (a->entries[i].type != RAFT_CHANGE)
			continue;
		deliver_slice(r, msg, first, i);
		first = i;
		split = true;
	}
	if (!split) {
		deliver_append(r, msg);
		return;
	}
	deliver_slice(r, msg, first, a->n_entries);
	free_payload(msg);
}

/* A delayed rejection may describe a log shorter than what was acknowledged since; libraft aborts
 * on that. */
static void receive_result(struct mdm_raft *r, struct raft_message *msg)
{
	struct raft_append_entries_result *result = &msg->append_entries_result;
	raft_index match;

	if (result->rejected && result->term == raft_current_term(&r->raft) &&
	    !raft_match_index(&r->raft, msg->server_id, &match)) {
		if (result->rejected <= match)
			return;
		if (result->last_log_index < match)
			result->last_log_index = match;
	}
	contact_of(r, msg->server_id)->heard_ms = uv_now(&r->uv);
	r->recv(&r->io, msg);
}

static bool is_ignored(struct mdm_raft *r, const struct raft_message *msg)
{
	raft_term term = raft_current_term(&r->raft);

	/* MDMs that `mdm recover` left behind still know this address, but have another log. */
	if (r->dead || msg->server_id >> MDM_EPOCH_SHIFT != r->id >> MDM_EPOCH_SHIFT)
		return true;
	/* libraft crashes on a snapshot that arrives while it writes one. The leader resends it. */
	if (msg->type == RAFT_INSTALL_SNAPSHOT && r->snapshot_since_ns)
		return true;
	/* It answers these two with success and an uninitialised index, which would count if the
	 * sender has been re-elected. The sender learns the new term from its other messages. */
	if (msg->type == RAFT_INSTALL_SNAPSHOT)
		return msg->install_snapshot.term < term;
	return msg->type == RAFT_APPEND_ENTRIES && msg->append_entries.term < term &&
	       !msg->append_entries.prev_log_index;
}

static void on_recv(struct raft_io *io, struct raft_message *msg)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);

	if (is_ignored(r, msg))
		free_payload(msg);
	else if (msg->type == RAFT_APPEND_ENTRIES)
		receive_append(r, msg);
	else if (msg->type == RAFT_APPEND_ENTRIES_RESULT)
		receive_result(r, msg);
	else
		r->recv(io, msg);
}

/* ------------------------------------------------------------ sending */

/* libraft 0.15 reads the version as part of the type and disconnects. With version 0, 0.22 infers
 * the layout from the length. */
static void clear_version(struct raft_message *msg)
{
	switch (msg->type) {
	case RAFT_APPEND_ENTRIES:
		msg->append_entries.version = 0;
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		msg->append_entries_result.version = 0;
		break;
	case RAFT_REQUEST_VOTE:
		msg->request_vote.version = 0;
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		msg->request_vote_result.version = 0;
		break;
	case RAFT_INSTALL_SNAPSHOT:
		msg->install_snapshot.version = 0;
		break;
	case RAFT_TIMEOUT_NOW:
		msg->timeout_now.version = 0;
		break;
	}
}

/* Every heartbeat that overtakes a snapshot is rejected and makes libraft send it again. */
static bool snapshot_is_due(struct mdm_raft *r, raft_id to)
{
	struct raft_contact *c = contact_of(r, to);

	if (uv_now(&r->uv) < c->next_snapshot_ms)
		return false;
	c->next_snapshot_ms = uv_now(&r->uv) + SNAPSHOT_RESEND_MS;
	return true;
}

/* Never fails, because libraft would abort: a message that cannot be sent is lost. */
static int send_io(struct raft_io *io, struct raft_io_send *req, const struct raft_message *msg,
		   raft_io_send_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	bool snapshot = msg->type == RAFT_INSTALL_SNAPSHOT;
	struct raft_message out = *msg;

	/* After a disk error, the vote or acknowledgement in @msg may not be durable. */
	if (r->dead || r->closing || (snapshot && !snapshot_is_due(r, msg->server_id))) {
		cb(req, RAFT_CANCELED);
		return 0;
	}
	/* If a newer snapshot was loaded than libraft asked for, it updates only the index. */
	if (snapshot)
		out.install_snapshot.last_term = r->loaded_snapshot_term;
	if (msg->type == RAFT_REQUEST_VOTE && !msg->request_vote.pre_vote) {
		r->stood += r->stood_in != msg->request_vote.term;
		r->stood_in = msg->request_vote.term;
	}
	/* A reply goes to the address that its recipient has announced. */
	if (msg->type != RAFT_APPEND_ENTRIES_RESULT && msg->type != RAFT_REQUEST_VOTE_RESULT)
		out.server_address = raft_address_of(r, msg->server_id, msg->server_address);
	clear_version(&out);
	raft_paths_send(r, req, &out, cb);
	return 0;
}

static int start_io(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);

	r->recv = recv;
	return r->start_io(io, RAFT_TICK_MS, tick, on_recv);
}

void raft_wrap_messages(struct mdm_raft *r)
{
	r->start_io = r->io.start;
	r->io.start = start_io;
	r->send_io = r->io.send;
	r->io.send = send_io;
}
