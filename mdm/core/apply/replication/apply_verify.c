// SPDX-License-Identifier: MIT
/*
 * Verification of a replication group. A pass compares the newest delivered point with the peer's
 * copy, in slices between the cycles. The ranges that differ are resent with the next point.
 */
#include <inttypes.h>
#include <sys/param.h>

#include "common/base/size.h"
#include "mdm/core/apply/replication/verification.h"

#define OP(name) PB__REPLICATION_OP__REPLICATION_##name
#define CHANGED ash_error_make(ASH_E_STALE, "the replication group has changed")

struct ash_error mdm_check_verify_interval(const struct mdm_state *st, uint32_t seconds)
{
	if (!seconds)
		return ash_error_ok();
	if (seconds != ASH_VERIFY_NEVER &&
	    (seconds < ASH_VERIFY_MIN_S || seconds > ASH_VERIFY_MAX_S))
		return ash_error_invalid("verify_interval_s",
					 "the verification interval must be %d s to 366 days",
					 ASH_VERIFY_MIN_S);
	return mdm_gate_require(st, ASH_GATE_VERIFICATION, "verification");
}

/* ---------------------------------------------------------------- passes */

static struct ash_error check_start(const Pb__ReplicationGroup *g)
{
	if (g->paused)
		return ash_error_make(ASH_E_STATE,
				      "replication group \"%s\" is paused; run `ashlar replication "
				      "resume %s`",
				      g->name, g->name);
	if (g->failover || g->conflict)
		return ash_error_make(
			ASH_E_STATE,
			"replication group \"%s\" %s; see `ashlar replication show %s`", g->name,
			g->conflict ? "has two sources" : "is failing over", g->name);
	if (g->n_members && !g->common)
		return ash_error_make(ASH_E_STATE,
				      "replication group \"%s\" has no recovery point to compare: "
				      "its initial copy is not complete",
				      g->name);
	return mdm_check_not_empty(g);
}

struct ash_error mdm_check_verify(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				  Pb__ReplicationOp op)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_VERIFICATION, "verification");

	if (!ash_failed(&err))
		err = mdm_check_source(st, g);
	if (ash_failed(&err))
		return err;
	if (op == OP(VERIFY))
		return check_start(g);
	if (!g->verification)
		return ash_error_make(ASH_E_STATE, "replication group \"%s\" is not being verified",
				      g->name);
	return err;
}

static void start_pass(const struct mdm_state *st, Pb__ReplicationGroup *g)
{
	Pb__Verification pass = PB__VERIFICATION__INIT;

	pass.number = ++g->verify_number;
	pass.started_unix_ms = st->unix_ms;
	g->verification = ash_pb_clone(&pass);
}

void mdm_verification_stop(Pb__ReplicationGroup *g)
{
	ash_pb_free(g->verification);
	g->verification = NULL;
}

uint64_t mdm_apply_verify(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationOp op)
{
	if (op == OP(CANCEL_VERIFY)) {
		/* A difference is a result, and is reported until a whole pass finds none. */
		if (g->verification->differing_bytes) {
			ash_pb_free(g->verified);
			g->verified = ash_pb_clone(g->verification);
			g->verified->finished_unix_ms = st->unix_ms;
		}
		mdm_verification_stop(g);
		g->verify_unix_ms = st->unix_ms;
		MDM_GROUP_EVENT(st, INFO, "REPLICATION_VERIFY_CANCELLED", g,
				"the verification of replication group \"%s\" was cancelled",
				g->name);
		return g->verify_number;
	}
	/* A scheduled pass may have read most of the data days ago. */
	if (g->verification && !g->verification->requested && !g->verification->differing_bytes)
		mdm_verification_stop(g);
	if (!g->verification)
		start_pass(st, g);
	g->verification->requested = true;
	return g->verify_number;
}

static void report_pass(struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	const Pb__Verification *pass = g->verified;
	char compared[24], differing[24], unreadable[24];

	ash_size_format(pass->compared_bytes, compared, sizeof(compared));
	ash_size_format(pass->differing_bytes, differing, sizeof(differing));
	ash_size_format(pass->unreadable_bytes, unreadable, sizeof(unreadable));
	if (pass->unreadable_bytes)
		MDM_GROUP_EVENT(st, WARNING, "REPLICATION_VERIFY_INCOMPLETE", g,
				"the verification of replication group \"%s\" skipped %s that the "
				"source cannot read; of the other %s, %s differed",
				g->name, unreadable, compared,
				pass->differing_bytes ? differing : "nothing");
	else
		MDM_GROUP_EVENT(st, INFO, "REPLICATION_VERIFIED", g,
				"the verification of replication group \"%s\" compared %s, and %s "
				"differed",
				g->name, compared, pass->differing_bytes ? differing : "nothing");
}

/* The target gets only the result, so that the schedule continues there after a failover. */
static void finish_pass(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__Verification *pass)
{
	ash_pb_free(g->verified);
	g->verified = ash_pb_clone(pass);
	g->verified->started_unix_ms = g->verification ? g->verification->started_unix_ms : 0;
	g->verified->finished_unix_ms = g->verify_unix_ms = st->unix_ms;
	g->verify_number = MAX(g->verify_number, pass->number);
	mdm_verification_stop(g);
	report_pass(st, g);
}

/* The pass may have been cancelled or requested while the slice ran. */
static void advance_pass(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	Pb__Verification *old = g->verification;

	if (!old || old->number != c->verification->number)
		return;
	g->verification = ash_pb_clone(c->verification);
	g->verification->started_unix_ms = old->started_unix_ms;
	g->verification->requested = old->requested;
	ash_pb_free(old);
	if (c->complete)
		finish_pass(st, g, g->verification);
}

/* ---------------------------------------------------------------- differences */

static int by_offset(const void *left, const void *right)
{
	const Pb__Difference *a = *(Pb__Difference *const *)left;
	const Pb__Difference *b = *(Pb__Difference *const *)right;

	return (a->offset > b->offset) - (a->offset < b->offset);
}

void mdm_point_volume_drop_repairs(Pb__PointVolume *v)
{
	while (v->n_repairs)
		MDM_LIST_DROP(v, repairs, v->repairs[v->n_repairs - 1]);
}

static void add_repairs(Pb__PointVolume *v, const Pb__CmdSdr *c)
{
	for (size_t i = 0; i < c->n_differences; i++)
		MDM_LIST_ADD(v, repairs, c->differences[i]);
	qsort(v->repairs, v->n_repairs, sizeof(*v->repairs), by_offset);
	for (size_t i = 1; i < v->n_repairs;) {
		Pb__Difference *last = v->repairs[i - 1], *next = v->repairs[i];

		if (next->offset > last->offset + last->bytes) {
			i++;
			continue;
		}
		last->bytes = MAX(last->bytes, next->offset + next->bytes - last->offset);
		MDM_LIST_DROP(v, repairs, next);
	}
}

/* The difference may be as old as any point, so only the compared one remains a base. */
static void note_differences(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	const Pb__RecoveryPoint *point = ash_group_point(g, c->point);
	const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, c->key);
	Pb__PointVolume *compared = ash_point_volume(point, c->key);
	bool repairable = ash_group_is_source(g) && !c->flag && ash_point_volume_is_base(compared);

	if (!compared->differs)
		MDM_GROUP_EVENT(st, ERROR, "REPLICATION_DIFFERS", g,
				"volume \"%s\" differs from its copy at peer \"%s\" in recovery "
				"point %" PRIu64
				" of replication group \"%s\", first at offset %" PRIu64
				"; the next point repairs the target",
				mdm_name(st, PB__KIND__KIND_VOLUME, m ? m->volume : 0),
				mdm_group_peer_name(st, g), point->number, g->name,
				c->differences[0]->offset);
	if (repairable)
		add_repairs(compared, c);
	for (size_t i = 0; i < g->n_points; i++) {
		Pb__PointVolume *v = ash_point_volume(g->points[i], c->key);

		if (!v)
			continue;
		v->differs = true;
		if (v != compared || !repairable || v->n_repairs > ASH_REPAIRS_MAX)
			mdm_point_volume_drop_repairs(v);
	}
}

void mdm_group_note_repaired(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	const Pb__RecoveryPoint *old = ash_group_point(g, g->common);

	if (!ash_point_differs(old))
		return;
	for (size_t i = 0; i < old->n_volumes; i++)
		mdm_point_volume_drop_repairs(old->volumes[i]);
	if (g->took_over) {
		MDM_GROUP_EVENT(st, WARNING, "REPLICATION_COPY_UNREPAIRED", g,
				"replication group \"%s\" was promoted at a recovery point that "
				"differed from its source; peer \"%s\" has its former contents "
				"only in the snapshots VOLUME-diverged-N",
				g->name, mdm_group_peer_name(st, g));
		return;
	}
	MDM_GROUP_EVENT(st, INFO, "REPLICATION_REPAIRED", g,
			"recovery point %" PRIu64 " of replication group \"%s\" has repaired the "
			"differences",
			ash_group_newest(g)->number, g->name);
}

/* ---------------------------------------------------------------- unreadable full copies */

static Pb__PointVolume *base_of(const Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	return ash_point_volume(ash_group_point(g, g->common), c->key);
}

static struct ash_error check_unreadable(const Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	const Pb__RecoveryPoint *pending = ash_group_pending(g);

	return pending && pending->id == c->point && ash_point_volume_is_resent(base_of(g, c))
		       ? ash_error_ok()
		       : CHANGED;
}

/* A pass has the same effect, except that the target keeps the blocks that the source has lost. */
static void verify_instead(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, c->key);

	base_of(g, c)->resend = false;
	g->full_withdrawn = true;
	if (g->verification && !g->verification->differing_bytes)
		mdm_verification_stop(g);
	mdm_apply_verify(st, g, OP(VERIFY));
	MDM_GROUP_EVENT(st, WARNING, "REPLICATION_FULL_COPY_WITHDRAWN", g,
			"the full copy of volume \"%s\" in replication group \"%s\" was withdrawn, "
			"because no replica can read some of its blocks; a verification now "
			"compares the rest, and resends what differs",
			mdm_name(st, PB__KIND__KIND_VOLUME, m ? m->volume : 0), g->name);
}

/* ---------------------------------------------------------------- slices */

static const Pb__PointVolume *entry_of(const Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	return ash_point_volume(ash_group_point(g, c->point), c->key);
}

static struct ash_error check_compare(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdSdr *c)
{
	const Pb__PointVolume *entry = entry_of(g, c);

	if (ash_group_is_source(g) == !!c->flag || g->paused || g->diverged)
		return CHANGED;
	if (!c->flag && (!g->verification || g->common != c->point || ash_group_pending(g)))
		return CHANGED;
	if (!entry || !mdm_volume(st, entry->snapshot))
		return ash_error_make(ASH_E_STALE,
				      "the recovery point is missing; verification continues with "
				      "the next one");
	return ash_error_ok();
}

static bool is_well_formed(const Pb__CmdSdr *c, uint64_t size)
{
	for (size_t i = 0; i < c->n_differences; i++) {
		const Pb__Difference *d = c->differences[i];

		if (!d->bytes || (d->offset | d->bytes) % ASH_BLOCK_BYTES || d->offset > size ||
		    d->bytes > size - d->offset)
			return false;
	}
	if (c->verification && (c->verification->offset % ASH_CHUNK_BYTES ||
				c->verification->n_differences > ASH_DIFFERENCES_SHOWN))
		return false;
	return c->n_differences <= ASH_REPAIRS_MAX && (c->verification || !c->complete);
}

/* Whatever makes a slice's result void, such as a data loss or a new role, drops its reader. */
static struct ash_error check_compared(const Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	const Pb__PointVolume *entry = entry_of(g, c);

	if (!g->reader || g->reader->volume != c->reader)
		return CHANGED;
	if (entry && (entry->snapshot != g->reader->base_volume || !is_well_formed(c, entry->size)))
		return ash_error_make(ASH_E_INVALID, "the result of the comparison is malformed");
	return ash_error_ok();
}

struct ash_error mdm_check_comparison(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdSdr *c)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_VERIFICATION, "verification");

	if (ash_failed(&err))
		return err;
	if (c->op == SDR_OP(VERIFY))
		return g->verification ? CHANGED : mdm_check_verify(st, g, OP(VERIFY));
	if (c->op == SDR_OP(UNREADABLE))
		return check_unreadable(g, c);
	return c->op == SDR_OP(COMPARE) ? check_compare(st, g, c) : check_compared(g, c);
}

void mdm_reader_drop(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	Pb__Volume *vol = g->reader ? mdm_volume(st, g->reader->volume) : NULL;

	if (vol)
		mdm_volume_delete(st, vol, true);
	ash_pb_free(g->reader);
	g->reader = NULL;
}

static void begin_slice(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	Pb__TransferVolume reader = PB__TRANSFER_VOLUME__INIT;

	mdm_reader_drop(st, g);
	reader.key = c->key;
	reader.base_volume = entry_of(g, c)->snapshot;
	reader.volume = mdm_reader_add(st, g, c->point, c->key);
	g->reader = ash_pb_clone(&reader);
}

static void end_slice(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	mdm_reader_drop(st, g);
	if (!entry_of(g, c))
		return;
	if (c->n_differences)
		note_differences(st, g, c);
	if (!c->verification)
		return;
	if (ash_group_is_source(g))
		advance_pass(st, g, c);
	else if (c->complete)
		finish_pass(st, g, c->verification);
}

void mdm_apply_comparison(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	if (c->op == SDR_OP(VERIFY))
		start_pass(st, g);
	else if (c->op == SDR_OP(UNREADABLE))
		verify_instead(st, g, c);
	else if (c->op == SDR_OP(COMPARE))
		begin_slice(st, g, c);
	else
		end_slice(st, g, c);
}
