// SPDX-License-Identifier: MIT
/*
 * A disk error ends the log; the next start reads what the disk has. libraft would retry silently
 * or abort, so it is never told: the request stays incomplete, and messages.c sends nothing more.
 */
#include <lz4frame.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "mdm/shell/raft/raft_int.h"

#define LEADER_HANG_NS 10000000000ull /* when another member can take over */
#define HANG_NS 60000000000ull
#define FOREIGN_SNAPSHOT "the snapshot's files have the contents of another snapshot"

/* @mine is what libraft's I/O knows; @theirs and @cb belong to who asked for it. */
struct append {
	struct ash_list link; /* r->appends, the oldest first */
	uint64_t since_ns;
	raft_index last;
	bool done, needs_mark;
	int status;
	struct raft_io_append mine, *theirs;
	raft_io_append_cb cb;
	struct mdm_raft *r;
};

struct put {
	struct raft_io_snapshot_put mine, *theirs;
	raft_io_snapshot_put_cb cb;
	struct mdm_raft *r;
	struct raft_snapshot snapshot;
	struct raft_buffer frame;
};

struct get {
	struct raft_io_snapshot_get mine, *theirs;
	raft_io_snapshot_get_cb cb;
	struct mdm_raft *r;
};

static void refused(struct mdm_raft *r, const char *what, int rv)
{
	raft_die(r, what, *r->io.errmsg ? r->io.errmsg : raft_strerror(rv));
}

static uint64_t running_ns(struct mdm_raft *r)
{
	return r->events && r->events->now_ns ? r->events->now_ns(r->arg) : uv_hrtime();
}

/* A failed append only leaves its error message. A segment or snapshot that cannot be created
 * leaves nothing, and looks like a hung disk. */
void raft_look_at_disk(struct mdm_raft *r)
{
	bool replaceable = raft_state(&r->raft) == RAFT_LEADER && r->raft.configuration.n > 1;
	uint64_t now = running_ns(r), waited;

	if (r->snapshot_since_ns && now - r->snapshot_since_ns > HANG_NS)
		raft_die(r, "the disk does not answer", "a snapshot was not written within 60 s");
	if (ash_list_empty(&r->appends))
		return;
	waited = now - ash_list_first(&r->appends, struct append, link)->since_ns;
	if (*r->io.errmsg)
		refused(r, "the disk refused entries", RAFT_IOERR);
	else if (replaceable && waited > LEADER_HANG_NS)
		raft_die(r, "the disk does not answer", "an entry was not written within 10 s");
	else if (waited > HANG_NS)
		raft_die(r, "the disk does not answer", "an entry was not written within 60 s");
}

/* ------------------------------------------------------------ entries */

static bool is_sole_voter(struct mdm_raft *r)
{
	const struct raft_configuration *c = &r->raft.configuration;

	for (unsigned i = 0; i < c->n; i++)
		if (c->servers[i].role == RAFT_VOTER && c->servers[i].id != r->id)
			return false;
	return raft_state(&r->raft) == RAFT_LEADER;
}

void raft_report_appends(struct mdm_raft *r)
{
	while (!ash_list_empty(&r->appends)) {
		struct append *a = ash_list_first(&r->appends, struct append, link);

		if (!a->done)
			return;
		if (a->needs_mark && r->closing)
			a->status = RAFT_CANCELED;
		else if (a->needs_mark && !r->dead && !raft_mark_cover(r, a->last, r->stored_alone))
			return;
		ash_list_remove(&a->link);
		if (!r->dead)
			a->cb(a->theirs, a->status);
		free(a);
	}
}

static void on_appended(struct raft_io_append *mine, int status)
{
	struct append *a = ash_container_of(mine, struct append, mine);
	struct mdm_raft *r = a->r;

	if (status && !r->closing)
		refused(r, "the disk refused entries", status);
	a->done = true;
	a->status = status ? RAFT_CANCELED : 0;
	a->needs_mark = !status && is_sole_voter(r);
	if (a->needs_mark)
		r->stored_alone = a->last;
	raft_report_appends(r);
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
		  unsigned n, raft_io_append_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	struct append *a;
	int rv;

	if (r->dead)
		return 0;
	a = ash_xcalloc(1, sizeof(*a));
	*a = (struct append){.since_ns = running_ns(r), .theirs = req, .cb = cb, .r = r};
	a->last = raft_last_index(&r->raft); /* libraft counts the entries before it writes them */
	if (ash_list_empty(&r->appends))
		io->errmsg[0] = '\0';
	ash_list_push_back(&r->appends, &a->link);
	rv = r->append_io(io, &a->mine, entries, n, on_appended);
	/* Its I/O may have kept the request and call back all the same: nothing is freed. */
	if (rv)
		refused(r, "the disk takes no entries", rv);
	return 0;
}

/* ------------------------------------------------------------ snapshots */

/* The LZ4 frame carries a snapshot's only checksum. libraft still reads and verifies frames, but
 * no longer writes them. */
static int compress(const struct raft_snapshot *snapshot, struct raft_buffer *ret_frame)
{
	const struct raft_buffer *plain = &snapshot->bufs[0];
	const LZ4F_preferences_t prefs = {
		.frameInfo = {.contentChecksumFlag = LZ4F_contentChecksumEnabled,
			      .contentSize = plain->len,
			      .dictID = raft_snapshot_tag(snapshot)}};
	size_t room = LZ4F_compressFrameBound(plain->len, &prefs);

	ret_frame->base = ash_xcalloc(1, room);
	ret_frame->len = LZ4F_compressFrame(ret_frame->base, room, plain->base, plain->len, &prefs);
	return LZ4F_isError(ret_frame->len) ? RAFT_NOMEM : 0;
}

static void on_put(struct raft_io_snapshot_put *mine, int status)
{
	struct put *p = ash_container_of(mine, struct put, mine);
	struct mdm_raft *r = p->r;

	r->snapshot_since_ns = 0;
	if (status && !r->closing)
		refused(r, "the disk refused a snapshot", status);
	if (!r->dead)
		p->cb(p->theirs, status ? RAFT_CANCELED : 0);
	free(p->frame.base);
	free(p);
}

/* A snapshot has one buffer, whether it was taken here or received. */
static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	struct put *p = ash_xcalloc(1, sizeof(*p));
	int rv;

	*p = (struct put){.theirs = req, .cb = cb, .r = r, .snapshot = *snapshot};
	p->snapshot.bufs = &p->frame;
	r->snapshot_since_ns = running_ns(r);
	raft_pause_note_snapshot(r, snapshot);
	rv = compress(snapshot, &p->frame);
	if (!rv)
		rv = r->put_io(io, trailing, &p->mine, &p->snapshot, on_put);
	if (rv)
		on_put(&p->mine, rv);
	return 0;
}

static void free_loaded(struct raft_snapshot *snapshot, struct raft_entry *entries, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (i + 1 == count || entries[i].batch != entries[i + 1].batch)
			raft_free(entries[i].batch);
	raft_free(entries);
	if (!snapshot)
		return;
	raft_configuration_close(&snapshot->configuration);
	raft_free(snapshot->bufs[0].base);
	raft_free(snapshot->bufs);
	raft_free(snapshot);
}

static void on_got(struct raft_io_snapshot_get *mine, struct raft_snapshot *snapshot, int status)
{
	struct get *g = ash_container_of(mine, struct get, mine);

	if (status) {
		refused(g->r, "the snapshot cannot be read", status);
	} else if (!raft_snapshot_matches(g->r->dir, snapshot)) {
		free_loaded(snapshot, NULL, 0);
		raft_die(g->r, "the snapshot cannot be read", FOREIGN_SNAPSHOT);
	} else {
		g->r->loaded_snapshot_term = snapshot->term;
		g->cb(g->theirs, snapshot, 0);
	}
	free(g);
}

static int get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	struct get *g = ash_xcalloc(1, sizeof(*g));
	int rv;

	*g = (struct get){.theirs = req, .cb = cb, .r = r};
	rv = r->get_io(io, &g->mine, on_got);
	if (rv)
		on_got(&g->mine, NULL, rv);
	return 0;
}

/* libraft falls back to an older snapshot if the newest is unreadable. After an installed snapshot
 * it would then read the entries at wrong indexes; fsm_restore() refuses that. */
static int load(struct raft_io *io, raft_term *term, raft_id *voted_for,
		struct raft_snapshot **snapshot, raft_index *start_index,
		struct raft_entry *entries[], size_t *n_entries)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	int rv = r->load_io(io, term, voted_for, snapshot, start_index, entries, n_entries);
	raft_index last;

	if (rv)
		return rv;
	r->skipped_snapshot = *snapshot && (*snapshot)->index < r->newest_snapshot;
	last = *start_index + *n_entries - 1;
	if (*snapshot)
		raft_pause_note_snapshot(r, *snapshot);
	if (*snapshot && !raft_snapshot_matches(r->dir, *snapshot))
		snprintf(io->errmsg, sizeof(io->errmsg), FOREIGN_SNAPSHOT);
	else if (last < r->mark.index && (!*snapshot || (*snapshot)->index < r->mark.index))
		snprintf(io->errmsg, sizeof(io->errmsg),
			 "committed entries %llu to %llu are missing", last + 1, r->mark.index);
	else
		return 0;
	free_loaded(*snapshot, *entries, *n_entries);
	return RAFT_CORRUPT;
}

/* ------------------------------------------------------------ term and vote */

static int set_term(struct raft_io *io, raft_term term)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	int rv = r->dead ? 0 : r->set_term_io(io, term);

	if (rv)
		refused(r, "the disk refused the term", rv);
	return 0;
}

static int set_vote(struct raft_io *io, raft_id id)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	int rv = r->dead ? 0 : r->set_vote_io(io, id);

	if (rv)
		refused(r, "the disk refused the vote", rv);
	return 0;
}

void raft_watch_disk(struct mdm_raft *r)
{
	ash_list_init(&r->appends);
	r->append_io = r->io.append;
	r->io.append = append;
	r->put_io = r->io.snapshot_put;
	r->io.snapshot_put = put;
	r->get_io = r->io.snapshot_get;
	r->io.snapshot_get = get;
	r->load_io = r->io.load;
	r->io.load = load;
	r->set_term_io = r->io.set_term;
	r->io.set_term = set_term;
	r->set_vote_io = r->io.set_vote;
	r->io.set_vote = set_vote;
}
