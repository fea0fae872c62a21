/* SPDX-License-Identifier: MIT */
/*
 * A failover that keeps every survivor in sync: change logs and their reconciliation.
 *
 * One SDS serves at a time (serve.pml shows that), and replicas never return (resync.pml covers
 * that). There are two blocks, so that a write to one can pass a slow write to the other. A write
 * reaches each replica at any time while its primary leads. A secondary logs it, and forgets the
 * entries that the write's watermark declares complete.
 */
#ifndef COPIES
#define COPIES 3 /* 3 or 4 */
#endif
#ifndef WRITES
#define WRITES 3 /* at most 7 */
#endif
#define BIT(n) (1 << (n))
#define ALL (BIT(COPIES) - 1)
#define ONE(set) (((set) & ((set) - 1)) == 0)
#define FIRST(set) ((set) & 1 -> 0 : ((set) & 2 -> 1 : ((set) & 4 -> 2 : 3)))
#define DATA(r, b) data[2 * (r) + (b)]

byte primary, insync = ALL; /* sets of replicas have one bit for each */
bool ready = true;

byte data[2 * COPIES]; /* the number of the write that a block holds */
byte log[COPIES];	/* sets of writes have one bit for each */
byte rewritten[COPIES]; /* blocks with a logged rewrite */
byte writes, of_block[2];

/* Per block: the write in flight, which holds the range lock. */
byte write[2], done[2];
byte stable[2]; /* its watermark: the set of writes that had ended when it was sent */
byte seen[2];	/* the newest write that a client was told of: acknowledged, or read */
bool failed;	/* the primary has given up a write, and waits to be removed */

/* Reconciliation: secondaries whose log is not fetched yet, and blocks to rewrite. */
byte unasked, suspect;
byte copied[2]; /* replicas that have the rewrite of a block */

/* Writes before the oldest in flight. */
#define BELOW(w) ((w) -> BIT(w) - 1 : 255)
#ifdef NO_LOG_STABLE
#define ENDED (BIT(writes) - 1)
#else
#define ENDED (BELOW(write[0]) & BELOW(write[1]))
#endif
#ifdef NO_LOG_FAILED
#define WATERMARK ENDED
#else
#define WATERMARK (failed -> 0 : ENDED)
#endif

/* Writes that only one of the two has applied. Entries of a rewrite never match. */
#ifdef NO_LOG_THEIRS
#define UNMATCHED(r) (log[primary] & ~log[r])
#else
#ifdef NO_LOG_OURS
#define UNMATCHED(r) (log[r] & ~log[primary])
#else
#define UNMATCHED(r) (log[primary] ^ log[r])
#endif
#endif
#define BLOCKS(set) (((set) & of_block[0] -> 1 : 0) | ((set) & of_block[1] -> 2 : 0))

inline lead(r)
{
	primary = r;
	failed = false;
	write[0] = 0;
	write[1] = 0;
	done[0] = 0;
	done[1] = 0;
	stable[0] = 0;
	stable[1] = 0;
	copied[0] = 0;
	copied[1] = 0;
	suspect = 0
}

inline apply(r, b)
{
	DATA(r, b) = write[b];
	done[b] = done[b] | BIT(r);
	if
	:: r != primary ->
		log[r] = log[r] & ~stable[b] | BIT(write[b]);
		rewritten[r] = (stable[b] -> 0 : rewritten[r])
	:: else
	fi
}

inline rewrite(r, b)
{
	DATA(r, b) = DATA(primary, b);
	copied[b] = copied[b] | BIT(r);
#ifndef NO_LOG_REWRITE
	rewritten[r] = rewritten[r] | BIT(b)
#endif
}

#define TAKES(r, b) (write[b] && insync & BIT(r) & ~done[b])
#define LACKS(r, b) (suspect & BIT(b) && r != primary && insync & BIT(r) & ~copied[b])

proctype replica(byte r)
{
end:	do
	:: d_step { TAKES(r, 0) -> apply(r, 0) }
	:: d_step { TAKES(r, 1) -> apply(r, 1) }
	:: d_step { LACKS(r, 0) -> rewrite(r, 0) }
	:: d_step { LACKS(r, 1) -> rewrite(r, 1) }
	/* The new primary fetches its log. */
	:: d_step { unasked & BIT(r) ->
		suspect = suspect | BLOCKS(UNMATCHED(r)) | rewritten[r] | rewritten[primary];
		unasked = unasked & ~BIT(r)
	   }
	/* It fails. */
	:: d_step { insync & BIT(r) && !ONE(insync) ->
		insync = insync & ~BIT(r);
		unasked = unasked & insync;
		if
		:: primary == r ->
			lead(FIRST(insync));
#ifndef NO_RECONCILE
			unasked = insync & ~BIT(primary);
			ready = false
#endif
		:: else
		fi
	   }
	/* It is handed the role. */
#ifdef NO_RECONCILE_HAND
	:: d_step { insync & BIT(r) && primary != r && !failed && !write[0] && !write[1] ->
#else
	:: d_step { insync & BIT(r) && primary != r && !failed && !write[0] && !write[1] && ready ->
#endif
		lead(r);
		unasked = 0;
		ready = true
	   }
	od
}

#ifdef NO_RECONCILE_WAIT
#define SERVES (!failed)
#else
#define SERVES (ready && !failed)
#endif

proctype block(byte b)
{
end:	do
	:: d_step { SERVES && !write[b] && !(suspect & BIT(b)) && writes < WRITES ->
		writes++;
		write[b] = writes;
		of_block[b] = of_block[b] | BIT(writes);
		stable[b] = WATERMARK
	   }
	/* It is sent again, or its next step is. */
	:: d_step { write[b] && stable[b] != (WATERMARK & ~BIT(write[b])) ->
		stable[b] = WATERMARK & ~BIT(write[b])
	   }
	:: d_step { write[b] && (insync & ~done[b]) == 0 ->
		seen[b] = write[b];
		write[b] = 0;
		done[b] = 0;
		stable[b] = 0
	   }
	/* The primary's own disk fails it. */
	:: d_step { write[b] && !(done[b] & BIT(primary)) && !ONE(insync) ->
		failed = true;
		write[b] = 0;
		done[b] = 0;
		stable[b] = 0
	   }
	:: d_step { SERVES && !write[b] && DATA(primary, b) != seen[b] ->
		assert(DATA(primary, b) > seen[b]);
		seen[b] = DATA(primary, b)
	   }
	:: d_step { suspect & BIT(b) && (insync & ~copied[b]) == BIT(primary) ->
		suspect = suspect & ~BIT(b);
		copied[b] = 0
	   }
	od
}

/* A replica that could be promoted has what the primary would return. */
#define DIFFERS(r, b) (insync & BIT(r) && !write[b] && DATA(r, b) != DATA(primary, b))
#define DIVERGED(r) (DIFFERS(r, 0) || DIFFERS(r, 1))

init
{
	atomic {
		run replica(0);
		run replica(1);
		run replica(2);
#if COPIES > 3
		run replica(3);
#endif
		run block(0);
		run block(1)
	}
end:	do
	:: d_step { !ready && !unasked && !suspect -> ready = true; log[primary] = 0; rewritten[primary] = 0 }
	:: ready && !failed && (DIVERGED(0) || DIVERGED(1) || DIVERGED(2) || DIVERGED(COPIES - 1)) -> assert(false)
	od
}
