// SPDX-License-Identifier: MIT
#include "sdt/core/lu/store.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/crc.h"
#include "proto/wire/types.h"

#define MAGIC 0x52505341u /* "ASPR" */
#define FORMAT 1
#define BLOCK_BYTES 4096u

#define ENTRY_HOLDER 1u
#define ENTRY_ALL_TARGET_PORTS 2u

struct entry {
	ash_le64 key;
	ash_le32 flags;
	char initiator[SDT_INITIATOR_BYTES];
};

/* Later formats keep the first four members, so that this version recognises and refuses them. */
struct record {
	ash_le32 magic;
	ash_le32 crc; /* crc32c from @bytes to the end of the record */
	ash_le32 bytes;
	ash_le32 format;
	ash_le64 sequence;
	ash_le32 generation;
	ash_le16 count;
	uint8_t type;
	uint8_t aptpl;
	struct entry entries[];
};

_Static_assert(sizeof(struct entry) == 256 && sizeof(struct record) == 32, "stored layout");

static uint32_t record_bytes(unsigned count)
{
	return sizeof(struct record) + count * sizeof(struct entry);
}

static uint32_t padded_bytes(unsigned count)
{
	return (record_bytes(count) + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

#define READ_BYTES padded_bytes(SDT_PR_MAX_REGISTRANTS)

static uint32_t checksum(const struct record *rec)
{
	return ash_crc32c(&rec->bytes, ash_get32(rec->bytes) - offsetof(struct record, bytes));
}

static void encode(struct record *rec, const struct sdt_pr_state *pr, uint64_t sequence)
{
	*rec = (struct record){
		.magic = ash_put32(MAGIC),
		.bytes = ash_put32(record_bytes(pr->count)),
		.format = ash_put32(FORMAT),
		.sequence = ash_put64(sequence),
		.generation = ash_put32(pr->generation),
		.count = ash_put16(pr->count),
		.type = pr->type,
		.aptpl = pr->aptpl,
	};
	for (unsigned i = 0; i < pr->count; i++) {
		const struct sdt_registrant *r = &pr->registrants[i];
		struct entry *e = &rec->entries[i];

		e->key = ash_put64(r->key);
		e->flags = ash_put32((r->holder ? ENTRY_HOLDER : 0) |
				     (r->all_target_ports ? ENTRY_ALL_TARGET_PORTS : 0));
		memcpy(e->initiator, r->initiator, sizeof(e->initiator));
	}
	rec->crc = ash_put32(checksum(rec));
}

static bool intact(const struct record *rec)
{
	uint32_t bytes = ash_get32(rec->bytes);

	return ash_get32(rec->magic) == MAGIC && bytes >= sizeof(*rec) && bytes <= READ_BYTES &&
	       ash_get32(rec->crc) == checksum(rec);
}

static int decode(const struct record *rec, struct sdt_pr_state *ret_pr)
{
	struct sdt_pr_state pr = {
		.generation = ash_get32(rec->generation),
		.type = rec->type,
		.aptpl = rec->aptpl,
		.count = ash_get16(rec->count),
	};

	if (ash_get32(rec->format) != FORMAT || pr.count > SDT_PR_MAX_REGISTRANTS ||
	    ash_get32(rec->bytes) != record_bytes(pr.count))
		return -EBADMSG;
	pr.registrants = calloc(pr.count + 1, sizeof(*pr.registrants));
	if (!pr.registrants)
		return -ENOMEM;
	for (unsigned i = 0; i < pr.count; i++) {
		const struct entry *e = &rec->entries[i];
		struct sdt_registrant *r = &pr.registrants[i];

		r->key = ash_get64(e->key);
		r->holder = ash_get32(e->flags) & ENTRY_HOLDER;
		r->all_target_ports = ash_get32(e->flags) & ENTRY_ALL_TARGET_PORTS;
		memcpy(r->initiator, e->initiator, sizeof(r->initiator) - 1);
	}
	if ((pr.type != SDT_PR_NONE) != (sdt_pr_holder(&pr) != NULL)) {
		sdt_pr_release(&pr);
		return -EBADMSG;
	}
	*ret_pr = pr;
	return 0;
}

/* ------------------------------------------------------------ I/O */

static int begin(struct sdt_store *store, uint32_t buffer_bytes)
{
	assert(!store->busy);
	store->buffer = calloc(1, buffer_bytes);
	if (!store->buffer)
		return -ENOMEM;
	store->busy = true;
	return 0;
}

static void end(struct sdt_store *store, int status)
{
	free(store->buffer);
	store->buffer = NULL;
	store->busy = false;
	store->done(store, status);
}

static void transfer(struct sdt_store *store, uint8_t kind, unsigned slot, uint8_t *data,
		     uint32_t bytes, void (*done)(struct sdc_request *req, int status))
{
	struct sdc_io *io = &store->req.io;

	*io = (struct sdc_io){
		.kind = kind,
		.fua = kind == SDC_WRITE,
		.offset = (uint64_t)slot * SDT_STORE_SLOT_BYTES,
		.bytes = bytes,
		.iov = &io->iov1,
		.iovcnt = 1,
		.iov1 = {data, bytes},
	};
	store->req.done = done;
	sdc_session_submit(&store->session, &store->req);
}

static struct sdt_store *store_of(struct sdc_request *req)
{
	return ash_container_of(req, struct sdt_store, req);
}

static void on_saved(struct sdc_request *req, int status)
{
	struct sdt_store *store = store_of(req);

	store->uncertain = status != 0;
	if (!status)
		store->next_slot ^= 1;
	end(store, status);
}

int sdt_store_save(struct sdt_store *store, const struct sdt_pr_state *pr)
{
	int r = begin(store, padded_bytes(pr->count));

	if (r < 0)
		return r;
	encode((struct record *)store->buffer, pr, ++store->sequence);
	transfer(store, SDC_WRITE, store->next_slot, store->buffer, padded_bytes(pr->count),
		 on_saved);
	return 0;
}

static void on_confirmed(struct sdc_request *req, int status)
{
	end(store_of(req), status);
}

int sdt_store_confirm(struct sdt_store *store, const struct sdt_pr_state *pr)
{
	int r;

	if (store->uncertain)
		return sdt_store_save(store, pr);
	r = begin(store, BLOCK_BYTES);
	if (r == 0)
		transfer(store, SDC_READ, 0, store->buffer, BLOCK_BYTES, on_confirmed);
	return r;
}

/* A full pool must not keep the volume from being served. */
static void on_formatted(struct sdc_request *req, int status)
{
	struct sdt_store *store = store_of(req);

	if (!status)
		store->next_slot = 1;
	end(store, status == -ENOSPC ? 0 : status);
}

/* The first record allocates the volume's extent, so that fencing still works in a full pool. */
static void format(struct sdt_store *store)
{
	memset(store->buffer, 0, BLOCK_BYTES);
	encode((struct record *)store->buffer, store->loading, ++store->sequence);
	transfer(store, SDC_WRITE, 0, store->buffer, BLOCK_BYTES, on_formatted);
}

static void on_second_slot(struct sdc_request *req, int status)
{
	struct sdt_store *store = store_of(req);
	const struct record *slots[2] = {(struct record *)store->buffer,
					 (struct record *)(store->buffer + READ_BYTES)};
	int newest = -1;

	if (status || !store->session.active) {
		end(store, status ? status : -ESHUTDOWN);
		return;
	}
	for (int i = 0; i < 2; i++) {
		if (intact(slots[i]) &&
		    (newest < 0 || ash_get64(slots[i]->sequence) > store->sequence)) {
			newest = i;
			store->sequence = ash_get64(slots[i]->sequence);
		}
	}
	if (newest >= 0) {
		store->next_slot = !newest;
		end(store, decode(slots[newest], store->loading));
	} else if (ash_get32(slots[1]->magic) == 0) {
		format(store); /* new, or the very first write was torn */
	} else {
		end(store, -EBADMSG);
	}
}

static void on_first_slot(struct sdc_request *req, int status)
{
	struct sdt_store *store = store_of(req);

	if (status || !store->session.active)
		end(store, status ? status : -ESHUTDOWN);
	else
		transfer(store, SDC_READ, 1, store->buffer + READ_BYTES, READ_BYTES,
			 on_second_slot);
}

int sdt_store_load(struct sdt_store *store, struct sdt_pr_state *pr)
{
	int r = begin(store, 2 * READ_BYTES);

	if (r < 0)
		return r;
	store->loading = pr;
	store->sequence = 0;
	store->next_slot = 0;
	store->uncertain = false;
	transfer(store, SDC_READ, 0, store->buffer, READ_BYTES, on_first_slot);
	return 0;
}
