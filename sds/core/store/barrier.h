/* SPDX-License-Identifier: MIT */
/* Device store: what a background job's discard waits for. See store_barrier.c. */
#ifndef ASHLAR_SDS_CORE_STORE_BARRIER_H
#define ASHLAR_SDS_CORE_STORE_BARRIER_H

#include <stdbool.h>
#include <stdint.h>

struct sds_page;
struct sds_span;
struct sds_store;
struct sds_store_op;

/* Whether @op removes data because earlier writes have replaced it, or is a flush that
 * includes checksums. */
bool sds_is_barrier(const struct sds_store_op *op);
/* Before and after its flush. Return: it has been queued, and begins again. */
bool sds_barrier_awaits_pages(struct sds_store *s, struct sds_store_op *op);
bool sds_barrier_awaits_seal(struct sds_store *s, struct sds_store_op *op);
/* The journal had no room for checksums of @page. */
void sds_barrier_note_unjournalled(struct sds_store *s, struct sds_page *page);
/* @page is being written as a part of @span. */
void sds_barrier_note_encoded(struct sds_page *page, struct sds_span *span);
/* That write has failed, and is repeated. */
void sds_barrier_note_unwritten(struct sds_store *s, struct sds_page *page,
				const struct sds_span *span);

#endif
