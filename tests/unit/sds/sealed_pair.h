/* SPDX-License-Identifier: MIT */
/*
 * A primary and its secondary, each with a store, between which the test carries the messages. The
 * test also plays the shard holders and the sealing jobs. All of a block's bytes are equal.
 */
#ifndef ASHLAR_TESTS_UNIT_SDS_SEALED_PAIR_H
#define ASHLAR_TESTS_UNIT_SDS_SEALED_PAIR_H

#include "tests/unit/sds/side.h"

#define HEAD 30 /* a child of the root layer NODE */
#define VTREE 40
#define BASE 60 /* the handle of a snapshot of the root */
#define SEALS_MAX 16
#define SENT_MAX 1024
#define PENDING (-1000) /* no result yet */

/* What the primary is about to hear of, or to have delivered. */
enum pair_event { PAIR_DISK = 1, PAIR_REQUEST = 2, PAIR_REPLY = 4, PAIR_SHARDS = 8 };

struct pair {
	struct side *x, *y; /* the primary; the other replica */
	struct wire client, peer;
	void (*before)(struct pair *p, enum pair_event event); /* may be NULL */
	/* Between the replicas. */
	bool loses_reply;	       /* the connection ends instead of the next one */
	int deliveries;		       /* that are left; negative: no limit */
	uint16_t refusal;	       /* if not 0, the answer to the next request instead */
	struct ash_hdr sent[SENT_MAX]; /* the requests so far */
	unsigned sent_count;
	/* The holders. */
	uint8_t shards[SEALS_MAX][ASH_CHUNK_BLOCKS]; /* by seal ID */
	uint64_t seals;
	int shard_status;
	uint64_t lost; /* blocks 0 to 63: if not 0, @shard_status applies only to reads of these */
	bool may_return; /* as in a request */
	int read_status;
	struct shard_request *reading;
	unsigned verified, destroyed;		 /* positions */
	unsigned freed[SEALS_MAX], away;	 /* positions, for a verification */
	uint16_t emptied;			 /* a device that no longer has its shard */
	unsigned shard_reads, hinted[SEALS_MAX]; /* the latter: positions */
	/* The jobs. */
	struct sds_seal_task task;
	struct sds_seal_input input;
	struct sds_stub stub;
	int step_status;
	bool can_free, pressure, unscanned;
	unsigned heat;
	bool folds;	   /* merges into the root keep chunks sealed */
	int fold_refusal;  /* what starting a fold returns */
	uint64_t fold_top; /* of the fold that the merge has asked for; 0 = none */
	enum sds_merge_wait merge_wait;
	bool cancel_due; /* see pair_cancel_once() */
	enum sds_step_kind cancel_kind;
	enum sds_step_event cancel_event;
	/* The client. */
	struct ash_msg request;
	uint8_t *data;
	uint32_t crc[ASH_CHUNK_BLOCKS];
	uint8_t reply[ASH_CHUNK_BYTES];
	uint32_t reply_bytes;
};

/* cmocka fixtures; the state is a struct pair. */
int pair_setup(void **state);
int pair_teardown(void **state);

/* Runs both sides until nothing is left to do at this time. */
void pair_run(struct pair *p);
/* The same for @ticks ticks of the background work. */
void pair_pass(struct pair *p, unsigned ticks);
void pair_apply(struct pair *p, Pb__Map *pb);
/* Enables the newest cluster level. */
void pair_upgrade(struct pair *p);
/* The volume has a head on its root. Either a snapshot references the root, or they merge. */
void pair_set_layers(struct pair *p, bool merging);
/* Gives the other replica that state, in a new generation. */
void pair_set_other(struct pair *p, uint8_t state);
/* Sends @request to the other replica in the primary's name. Return: the status, or PENDING. */
int pair_ask_other(struct pair *p, struct ash_msg *request);
/* Answers the primary's outstanding request of that kind instead. NULL: the connection ends. */
void pair_reply(struct pair *p, uint8_t op, struct ash_msg *reply);
/* Return: how many requests of that kind have been sent for @node. */
unsigned pair_sent(const struct pair *p, uint8_t op, uint64_t node);

/* Client requests for bytes of CHUNK. Return: the status, or PENDING. */
int pair_request(struct pair *p, uint8_t op, uint32_t offset, uint32_t bytes, uint64_t base);
int pair_write_bytes(struct pair *p, uint32_t offset, uint32_t bytes, uint8_t with);
int pair_answer(struct pair *p);
/* Reads a block whose shards are lost, and grants the lease that the error waits for. */
int pair_read_lost(struct pair *p, unsigned block);
/* Of whole blocks, which must succeed. */
void pair_write(struct pair *p, unsigned first, unsigned blocks, uint8_t with);
void pair_discard(struct pair *p, unsigned first, unsigned blocks);
/* Reads from block 0 on, together and singly: a letter is a block of that byte, a dot of zeros. */
void pair_expect(struct pair *p, const char *blocks);

/* The steps of a job. Return: the status, or PENDING. */
void pair_open(struct pair *p, uint64_t layer);
int pair_step(struct pair *p, int started);
/* Opens, reads, and puts the shards of p->stub. */
void pair_prepare(struct pair *p, uint64_t layer);
/* The same for a fold of HEAD into the root. */
void pair_prepare_fold(struct pair *p);
int pair_commit(struct pair *p);
void pair_seal(struct pair *p, uint64_t layer);
/* Cancels the next such step of the primary that reaches @event. */
void pair_cancel_once(struct pair *p, enum sds_step_kind kind, enum sds_step_event event);

/* Changes one store behind its SDS's back. */
void side_store(struct side *x, struct sds_store_op op);
/* The same for any operation. Return: its status. */
int side_try_store(struct side *x, struct sds_store_op op);
bool side_has(const struct side *x, uint64_t node);
/* Both stores have the same stub and the same block states in the layer. */
void pair_expect_equal(const struct pair *p, uint64_t layer);
/* The pair bypasses the connection, which would note that the secondary has answered a write. */
void pair_note_unflushed(struct pair *p);
unsigned pair_position_of(const struct pair *p, uint8_t op, uint64_t node);

#endif
