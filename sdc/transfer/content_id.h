/* SPDX-License-Identifier: MIT */
/* The identity of a snapshot's contents, by which an increment finds its base in any cluster. */
#ifndef ASHLAR_SDC_TRANSFER_CONTENT_ID_H
#define ASHLAR_SDC_TRANSFER_CONTENT_ID_H

#include "sdc/transfer/transfer.h"

/* Whether it is a user's snapshot that still has the contents it was created with. */
bool ash_is_pristine(const Pb__Volume *v);
void ash_content_id(const Pb__Map *map, const Pb__Volume *v, char ret_id[ASH_STREAM_ID_BYTES]);

/* Whether the contents may lack data of their original. */
bool ash_content_is_incomplete(const char *id);
/* Turns @id into that of an incomplete copy. Copies that may differ need different @variants. */
void ash_content_mark_incomplete(char id[ASH_STREAM_ID_BYTES], uint64_t variant);
/* Whether both are, or are incomplete copies of, the same contents. */
bool ash_content_same_original(const char *a, const char *b);

#endif
