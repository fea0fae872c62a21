// SPDX-License-Identifier: MIT
#include "sdr/core/slice.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/pb.h"

#define OP(name) PB__SDR_OP__SDR_##name
#define SLICE_MIN_MS 250U
#define SLICE_MAX_MS 10000U

static Pb__CmdSdr *new_slice(const Pb__ReplicationGroup *g, uint64_t point, uint64_t key)
{
	Pb__CmdSdr c = PB__CMD_SDR__INIT;

	c.op = OP(COMPARE);
	c.group = g->id;
	c.point = point;
	c.key = key;
	return ash_pb_clone(&c);
}

/* Return: it was added, or joined to the last of at most @max ranges. */
static bool add_range(Pb__Difference ***list, size_t *count, size_t max, uint64_t key,
		      uint64_t offset, uint64_t bytes)
{
	Pb__Difference *last = *count ? (*list)[*count - 1] : NULL, range = PB__DIFFERENCE__INIT;

	if (last && last->key == key && last->offset + last->bytes == offset) {
		last->bytes += bytes;
		return true;
	}
	if (*count >= max)
		return false;
	range.key = key;
	range.offset = offset;
	range.bytes = bytes;
	*list = ash_xrealloc(*list, (*count + 1) * sizeof(**list));
	(*list)[(*count)++] = ash_pb_clone(&range);
	return true;
}

uint64_t sdr_slice_reader(const Pb__CmdSdr *slice, const Pb__ReplicationGroup *g)
{
	const Pb__PointVolume *v =
		g ? ash_point_volume(ash_group_point(g, slice->point), slice->key) : NULL;

	return v && g->reader && g->reader->base_volume == v->snapshot ? g->reader->volume : 0;
}

/* ---------------------------------------------------------------- the source */

/* If only passed volumes remain, an empty slice at the end of the last one completes the pass. */
static const Pb__PointVolume *next_volume(const Pb__ReplicationGroup *g)
{
	const Pb__RecoveryPoint *point = ash_group_point(g, g->common);
	const Pb__PointVolume *next, *last = NULL;

	if (!point || !g->verification)
		return NULL;
	next = ash_verify_next(g, g->verification, point);
	for (size_t i = 0; i < point->n_volumes; i++)
		if (ash_verify_covers(g, point->volumes[i]) &&
		    (!last || point->volumes[i]->key > last->key))
			last = point->volumes[i];
	return next ? next : last;
}

/* A pass on an older point would leave out an added volume, without anybody knowing. */
static bool has_every_member(const Pb__ReplicationGroup *g, const Pb__RecoveryPoint *point)
{
	return point->n_volumes >= g->n_members;
}

bool sdr_slice_is_possible(const Pb__ReplicationGroup *g, const Pb__PeerView *peer)
{
	const Pb__GroupView *view = peer ? ASH_PB_FIND(peer, groups, uid, g->uid) : NULL;
	const Pb__RecoveryPoint *point = ash_group_newest(g);

	if (!view || !peer->verification || !ash_group_is_source(g) || !next_volume(g))
		return false;
	if (g->paused || g->failover || g->conflict || g->claim || view->paused || view->diverged ||
	    view->role == g->role || ash_group_pending(g) || !has_every_member(g, point))
		return false;
	/* What is known to be wrong is replaced first. */
	return !ash_point_is_damaged(point) && view->damaged_point != point->id &&
	       !ASH_PB_FIND(point, volumes, resend, true) && !ash_repair_is_due(g);
}

bool sdr_slice_is_next(const Pb__ReplicationGroup *g, const Pb__PeerView *peer,
		       const struct sdr_step *step)
{
	if (!sdr_slice_is_possible(g, peer))
		return false;
	return step->action == SDR_IDLE ||
	       (step->command.op == OP(TAKE) && g->verification->point != g->common);
}

uint32_t sdr_slice_ms(const Pb__ReplicationGroup *g)
{
	return (uint32_t)MIN(MAX(g->rpo_s * 1000ULL / 8, SLICE_MIN_MS), SLICE_MAX_MS);
}

Pb__CmdSdr *sdr_slice_begin(const Pb__ReplicationGroup *g)
{
	const Pb__PointVolume *v = next_volume(g);
	Pb__CmdSdr *slice;

	if (!v)
		return NULL;
	slice = new_slice(g, g->common, v->key);
	slice->verification = ash_pb_clone(g->verification);
	slice->verification->point = g->common;
	slice->verification->key = v->key;
	slice->verification->offset = ash_verified_bytes(g->verification, v);
	return slice;
}

void sdr_slice_compare(Pb__CmdSdr *slice, uint64_t number, const struct sdr_chunk *own,
		       const struct sdr_chunk *theirs)
{
	Pb__Verification *pass = slice->verification;

	for (size_t i = 0; i < ASH_CHUNK_BLOCKS; i++) {
		uint64_t offset = number * ASH_CHUNK_BYTES + i * ASH_BLOCK_BYTES;

		/* The target's copy may be the only good one. */
		if (sdr_block_is_unreadable(own, i)) {
			pass->unreadable_bytes += ASH_BLOCK_BYTES;
			continue;
		}
		pass->compared_bytes += sdr_block_is_empty(own, i) ? 0 : ASH_BLOCK_BYTES;
		if (!memcmp(own->block[i], theirs->block[i], ASH_DIGEST_BYTES))
			continue;
		pass->differing_bytes += ASH_BLOCK_BYTES;
		add_range(&pass->differences, &pass->n_differences, ASH_DIFFERENCES_SHOWN,
			  slice->key, offset, ASH_BLOCK_BYTES);
		slice->flag |= !add_range(&slice->differences, &slice->n_differences,
					  ASH_REPAIRS_MAX, slice->key, offset, ASH_BLOCK_BYTES);
	}
	pass->offset = (number + 1) * ASH_CHUNK_BYTES;
}

Pb__ComparisonEnd sdr_slice_end(Pb__CmdSdr *slice, const Pb__ReplicationGroup *g,
				uint64_t link_bytes)
{
	Pb__ComparisonEnd end = PB__COMPARISON_END__INIT;

	slice->op = OP(COMPARED);
	slice->verification->link_bytes += link_bytes;
	slice->complete =
		!ash_verify_next(g, slice->verification, ash_group_point(g, slice->point));
	end.difference = slice->n_differences ? slice->differences[0] : NULL;
	end.complete = slice->complete ? slice->verification : NULL;
	return end;
}

/* ---------------------------------------------------------------- the target */

Pb__CmdSdr *sdr_slice_accept(const Pb__ReplicationGroup *g, const Pb__Comparison *request,
			     uint64_t peer, struct ash_error *ret_err)
{
	const Pb__PointVolume *v;
	Pb__CmdSdr *slice;

	if (!g || g->peer != peer) {
		*ret_err = ash_error_make(ASH_E_NOT_FOUND, "the replication group was deleted");
		return NULL;
	}
	v = ash_point_volume(ash_group_point(g, request->point), request->key);
	if ((v && v->size != request->size) || request->offset > request->size ||
	    request->offset % ASH_CHUNK_BYTES) {
		*ret_err = ash_error_make(ASH_E_INVALID,
					  "the comparison does not fit the recovery point");
		return NULL;
	}
	slice = new_slice(g, request->point, request->key);
	slice->flag = true;
	return slice;
}

/* Field by field, so that no unknown fields enter the MDM's state. */
static Pb__Verification *copy_result(const Pb__Verification *theirs)
{
	Pb__Verification head = PB__VERIFICATION__INIT, *pass;

	head.number = theirs->number;
	head.requested = theirs->requested;
	head.point = theirs->point;
	head.compared_bytes = theirs->compared_bytes;
	head.link_bytes = theirs->link_bytes;
	head.differing_bytes = theirs->differing_bytes;
	head.unreadable_bytes = theirs->unreadable_bytes;
	pass = ash_pb_clone(&head);
	for (size_t i = 0; i < theirs->n_differences; i++)
		add_range(&pass->differences, &pass->n_differences, ASH_DIFFERENCES_SHOWN,
			  theirs->differences[i]->key, theirs->differences[i]->offset,
			  theirs->differences[i]->bytes);
	return pass;
}

void sdr_slice_accept_end(Pb__CmdSdr *slice, const Pb__ComparisonEnd *end)
{
	slice->op = OP(COMPARED);
	slice->flag = false;
	if (end && end->difference)
		add_range(&slice->differences, &slice->n_differences, 1, slice->key,
			  end->difference->offset, end->difference->bytes);
	slice->complete = end && end->complete;
	if (slice->complete)
		slice->verification = copy_result(end->complete);
}
