// SPDX-License-Identifier: MIT
/*
 * A disk that refuses a write ends the log. libraft 0.15 goes on: a follower says nothing, counts
 * one entry too few from then on, and so never confirms the last change, though it looks well. What
 * it keeps in memory and what is on the disk are no longer the same either. Who starts anew reads
 * what the disk has, and promises that.
 */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "mdm/shell/raft/raft_int.h"

#define HANG_NS 10000000000ull

/* @mine is what libraft's I/O knows; @theirs and @cb belong to who asked for it. */
struct append {
	struct ash_list link; /* r->appends, the oldest first */
	uint64_t since_ns;
	struct raft_io_append mine, *theirs;
	raft_io_append_cb cb;
	struct mdm_raft *r;
};

struct put {
	struct raft_io_snapshot_put mine, *theirs;
	raft_io_snapshot_put_cb cb;
	struct mdm_raft *r;
};

static void refused(struct mdm_raft *r, const char *what, int rv)
{
	raft_die(r, what, *r->io.errmsg ? r->io.errmsg : raft_strerror(rv));
}

/* Once the log is over, libraft hears of no entry any more, also not of those behind the bad one.
 */
static void on_appended(struct raft_io_append *mine, int status)
{
	struct append *a = ash_container_of(mine, struct append, mine);
	struct mdm_raft *r = a->r;

	if (status && !r->closing)
		refused(r, "the disk refused entries", status);
	if (!r->dead)
		a->cb(a->theirs, status);
	ash_list_remove(&a->link);
	free(a);
}

/*
 * Heartbeats go on without the disk, but a leader decides nothing that its own disk has not: no
 * server that fails would be replaced. Another member can lead; alone there is nothing but to wait.
 */
void raft_look_at_disk(struct mdm_raft *r)
{
	const struct append *a = ash_list_first(&r->appends, struct append, link);

	if (ash_list_empty(&r->appends) || r->raft.state != RAFT_LEADER ||
	    r->raft.configuration.n < 2 || uv_hrtime() < a->since_ns + HANG_NS)
		return;
	raft_die(r, "the disk does not answer", "an entry has waited for ten seconds");
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
		  unsigned n, raft_io_append_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	struct append *a = ash_xcalloc(1, sizeof(*a));
	int rv;

	*a = (struct append){.since_ns = uv_hrtime(), .theirs = req, .cb = cb, .r = r};
	ash_list_push_back(&r->appends, &a->link);
	rv = r->append_io(io, &a->mine, entries, n, on_appended);
	/* Its I/O may have kept the request and call back all the same: nothing is freed. */
	if (rv)
		refused(r, "the disk takes no entries", rv);
	return rv;
}

/* Nor does it say that no snapshot can be written: it tries again at each entry, begins a new
 * segment of 8 MiB each time, and never cuts the log. */
static void on_put(struct raft_io_snapshot_put *mine, int status)
{
	struct put *p = ash_container_of(mine, struct put, mine);
	struct mdm_raft *r = p->r;

	r->snapshots--;
	if (status && !r->closing)
		refused(r, "the disk refused a snapshot", status);
	if (!r->dead)
		p->cb(p->theirs, status);
	free(p);
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	struct put *p = ash_xcalloc(1, sizeof(*p));
	int rv;

	*p = (struct put){.theirs = req, .cb = cb, .r = r};
	r->snapshots++;
	rv = r->put_io(io, trailing, &p->mine, snapshot, on_put);
	if (rv) {
		free(p); /* no memory: nothing has begun */
		r->snapshots--;
	}
	return rv;
}

/*
 * Another leader has other entries than those at our end, which were never committed. While a
 * snapshot is written libraft 0.15 may forget to cut them off on the disk: they would be read again
 * one day, and push what came after them to wrong places.
 */
static int truncate_log(struct raft_io *io, raft_index index)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);

	if (!r->snapshots)
		return r->truncate_io(io, index);
	raft_die(r, "the log has to be cut while a snapshot is written",
		 "the next start reads what the disk has");
	return RAFT_IOERR;
}

/* While the log is opened, who opens it hears of it. */
static int set_term(struct raft_io *io, raft_term term)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	int rv = r->set_term_io(io, term);

	if (rv && r->started)
		refused(r, "the disk refused the term", rv);
	return rv;
}

static int set_vote(struct raft_io *io, raft_id id)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	int rv = r->set_vote_io(io, id);

	if (rv && r->started)
		refused(r, "the disk refused the vote", rv);
	return rv;
}

void raft_watch_disk(struct mdm_raft *r)
{
	ash_list_init(&r->appends);
	r->append_io = r->io.append;
	r->io.append = append;
	r->put_io = r->io.snapshot_put;
	r->io.snapshot_put = put;
	r->truncate_io = r->io.truncate;
	r->io.truncate = truncate_log;
	r->set_term_io = r->io.set_term;
	r->io.set_term = set_term;
	r->set_vote_io = r->io.set_vote;
	r->io.set_vote = set_vote;
}
