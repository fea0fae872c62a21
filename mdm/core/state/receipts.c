// SPDX-License-Identifier: MIT
#include "mdm/core/state/receipts.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/identity.h"
#include "mdm/core/state/clock.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/snapshots/vtree.h"

#define IDS_PER_WEIGHT 16

const Pb__Receipt *mdm_receipt(const struct mdm_state *st, uint64_t id)
{
	return ash_htab_get(&st->receipts, id);
}

const Pb__ReceiptStep *mdm_receipt_step(const Pb__Receipt *receipt, uint32_t step)
{
	for (size_t i = 0; receipt && i < receipt->n_steps; i++)
		if (receipt->steps[i]->step == step)
			return receipt->steps[i];
	return NULL;
}

struct ash_error mdm_receipt_match(const Pb__Receipt *receipt, uint64_t owner,
				   const ProtobufCBinaryData *fingerprint)
{
	if (!receipt ||
	    (receipt->owner == owner && mdm_bytes_equal(&receipt->fingerprint, fingerprint)))
		return ash_error_ok();
	return ash_error_make(ASH_E_KEY_REUSED,
			      "this idempotency key was used for a different request; send a new "
			      "key with each new request");
}

struct ash_error mdm_receipt_check(const struct mdm_state *st, const Pb__Receipt *proposed)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_IDEMPOTENCY, "an idempotency key");
	const Pb__Receipt *old = mdm_receipt(st, proposed->id);

	if (ash_failed(&err))
		return err;
	if (proposed->n_steps != 1 || proposed->fingerprint.len != ASH_REQUEST_HASH_BYTES)
		return ash_error_make(ASH_E_INVALID, "malformed idempotency key");
	err = mdm_receipt_match(old, proposed->owner, &proposed->fingerprint);
	if (ash_failed(&err) || !old)
		return err;
	if (mdm_receipt_step(old, proposed->steps[0]->step))
		return ash_error_make(ASH_E_UNREACHABLE,
				      "another attempt with this idempotency key has just made the "
				      "change; retry to get its outcome");
	if (old->n_steps >= MDM_RECEIPT_STEPS_MAX)
		return ash_error_make(ASH_E_INVALID,
				      "one idempotency key covers at most %d changes",
				      MDM_RECEIPT_STEPS_MAX);
	return err;
}

/* ---------------------------------------------------------------- retention */

static uint64_t step_weight(const Pb__ReceiptStep *step)
{
	return 1 + step->n_ids / IDS_PER_WEIGHT;
}

static uint64_t receipt_weight(const Pb__Receipt *receipt)
{
	uint64_t weight = 0;

	for (size_t i = 0; i < receipt->n_steps; i++)
		weight += step_weight(receipt->steps[i]);
	return weight;
}

static uint64_t now_ms(const struct mdm_state *st)
{
	return st->unix_ms - (uint64_t)mdm_clock(st)->shift_ms;
}

/* Drops the @count oldest receipts of a book, and with the last one the book. */
static void drop(struct mdm_state *st, size_t index, size_t count)
{
	Pb__Secrets *s = st->secrets;
	Pb__ReceiptBook *book = s->receipts[index];

	for (size_t i = 0; i < count; i++) {
		ASH_ASSERT_SLOW(mdm_receipt(st, book->receipts[i]->id) == book->receipts[i]);
		book->weight -= receipt_weight(book->receipts[i]);
		ash_htab_remove(&st->receipts, book->receipts[i]->id);
		ash_pb_free(book->receipts[i]);
	}
	book->n_receipts -= count;
	memmove(book->receipts, book->receipts + count, book->n_receipts * sizeof(void *));
	if (book->n_receipts)
		return;
	ash_pb_free(book);
	s->n_receipts--;
	memmove(s->receipts + index, s->receipts + index + 1,
		(s->n_receipts - index) * sizeof(void *));
}

static void drop_expired(struct mdm_state *st)
{
	for (size_t i = st->secrets->n_receipts; i-- > 0;) {
		const Pb__ReceiptBook *book = st->secrets->receipts[i];
		size_t count = 0;

		while (count < book->n_receipts &&
		       (int64_t)(now_ms(st) - book->receipts[count]->created_ms) >
			       MDM_RECEIPT_AGE_MS + MDM_CLOCK_TOLERANCE_MS)
			count++;
		if (count)
			drop(st, i, count);
	}
}

static void drop_excess(struct mdm_state *st)
{
	const Pb__Secrets *s = st->secrets;

	for (;;) {
		uint64_t total = 0;
		size_t heaviest = 0;

		for (size_t i = 0; i < s->n_receipts; i++) {
			total += s->receipts[i]->weight;
			if (s->receipts[i]->weight > s->receipts[heaviest]->weight)
				heaviest = i;
		}
		if (total <= MDM_RECEIPTS_WEIGHT)
			return;
		drop(st, heaviest, 1);
	}
}

/* ---------------------------------------------------------------- recording */

static Pb__ReceiptBook *book_of(struct mdm_state *st, uint64_t owner)
{
	Pb__Secrets *s = st->secrets;

	for (size_t i = 0; i < s->n_receipts; i++)
		if (s->receipts[i]->receipts[0]->owner == owner)
			return s->receipts[i];
	s->receipts = mdm_list_grow(s->receipts, s->n_receipts);
	return s->receipts[s->n_receipts++] =
		       ash_pb_clone(&(Pb__ReceiptBook)PB__RECEIPT_BOOK__INIT);
}

static void add_step(struct mdm_state *st, const Pb__Receipt *proposed, const Pb__ReceiptStep *step)
{
	Pb__Receipt *receipt = ash_htab_get(&st->receipts, proposed->id);
	Pb__ReceiptBook *book = book_of(st, proposed->owner);

	if (!receipt) {
		Pb__Receipt empty = *proposed;

		empty.n_steps = 0;
		empty.created_ms = now_ms(st);
		receipt = ash_pb_clone(&empty);
		book->receipts = mdm_list_grow(book->receipts, book->n_receipts);
		book->receipts[book->n_receipts++] = receipt;
		if (ash_htab_put(&st->receipts, receipt->id, receipt))
			abort();
	}
	receipt->steps = mdm_list_grow(receipt->steps, receipt->n_steps);
	receipt->steps[receipt->n_steps++] = ash_pb_clone(step);
	book->weight += step_weight(step);
}

void mdm_receipt_record(struct mdm_state *st, const Pb__Receipt *proposed,
			const struct mdm_result *res)
{
	static const uint8_t no_uuid[sizeof(res->uuid)];
	Pb__ReceiptStep step = *proposed->steps[0];
	uint64_t request = step.request;

	if (request && !mdm_request_done(st, request))
		return;
	step.request = 0;
	step.id = res->id;
	step.uuid.data = (uint8_t *)res->uuid;
	step.uuid.len = memcmp(res->uuid, no_uuid, sizeof(no_uuid)) ? sizeof(no_uuid) : 0;
	step.n_ids = 0;
	step.ids = request ? mdm_request_result(st, request, &step.id, &step.n_ids) : NULL;
	add_step(st, proposed, &step);
	free(step.ids);
	drop_expired(st);
	drop_excess(st);
}

const char *mdm_receipts_load(struct mdm_state *st)
{
	for (size_t i = 0; i < st->secrets->n_receipts; i++) {
		const Pb__ReceiptBook *book = st->secrets->receipts[i];
		uint64_t weight = 0;

		for (size_t k = 0; k < book->n_receipts; k++) {
			Pb__Receipt *receipt = book->receipts[k];

			if (!receipt->n_steps || receipt->owner != book->receipts[0]->owner ||
			    mdm_receipt(st, receipt->id))
				return "a receipt is malformed";
			if (ash_htab_put(&st->receipts, receipt->id, receipt))
				abort();
			weight += receipt_weight(receipt);
		}
		if (!weight || weight != book->weight)
			return "a book of receipts is malformed";
	}
	return NULL;
}
