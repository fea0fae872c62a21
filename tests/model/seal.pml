/* SPDX-License-Identifier: MIT */
/*
 * No replica that can be promoted names a freed shard. overlay.pml covers what the chunk reads as.
 *
 * One chunk on three replicas, and one shard of one seal on one holder; all other shards are
 * symmetric. Primaries seal, reseal, repair and drop the stub. The holder checks its shard at any
 * time, with any SDS that believes that it is the primary. Replicas fail, hand over, resync and lose
 * power, and a deposed primary carries on.
 */
#ifndef JOBS
#define JOBS 3
#endif
#ifndef GENS
#define GENS 3
#endif
#define BIT(r) (1 << (r))
#define ONE(set) (((set) & ((set) - 1)) == 0)

/* A stub. */
#define NONE 0
#define HERE 1	/* names the shard on our holder */
#define MOVED 2 /* the same seal, with the shard on another holder */
#define OTHER 3 /* another seal */

byte generation = 1, primary, insync = 7;
byte leads[3]; /* the generation in which an SDS believes that it is the primary */
byte unready;  /* secondaries that are not reconciled yet */
bool blocked;  /* the primary's own write failed; it waits to be removed */

byte stub[3];
byte dirty;  /* replicas whose entry has the dirty flag */
byte missed; /* absent replicas that a stamp covers */
#ifdef NO_STUB_DURABLE
byte on_disk[3];
#endif

/* The replicated change in flight, which holds the chunk's lock. */
byte change, change_to;

/* Each SDS's job: the stub that it will commit, and its put. A put outlives a cancelled job. */
byte job[3], job_gen[3], put_gen[3];
byte jobs;
bool sealed; /* seal IDs are never reused */

/* The holder. */
bool present;
byte shard_gen;
byte writing; /* the sender of the put in progress, plus one */
byte doubt;   /* the check that set it, plus one */
byte asked[2]; /* checks in flight: the generation sent, or DEAD */
#define DEAD 255

#ifdef NO_STUB_DIRTY
#define MARK(r) 0
#else
#define MARK(r) BIT(r)
#endif
#ifdef NO_SAME_GEN
#define SAME_GEN(r) leads[r]
#else
#define SAME_GEN(r) (leads[r] == job_gen[r])
#endif
#ifdef NO_CHECK_READY
#define READY(r) true
#else
#define READY(r) (r != primary || !unready)
#endif
#ifdef NO_NOT_BLOCKED
#define UNBLOCKED(r) true
#else
#define UNBLOCKED(r) (r != primary || !blocked)
#endif
#ifdef NO_CHECK_GEN
#define NEW_ENOUGH(r, c) true
#else
#define NEW_ENOUGH(r, c) (leads[r] >= asked[c])
#endif
#ifdef NO_CHECK_BUSY
#define NO_JOB(r) true
#else
#define NO_JOB(r) (!job[r])
#endif
#ifdef NO_CHECK_LOCK
#define UNLOCKED(r) true
#else
#define UNLOCKED(r) (r != primary || !change_to)
#endif
#ifdef NO_DOUBT_TAG
#define DOUBTED(c) doubt
#else
#define DOUBTED(c) (doubt == c + 1)
#endif
#ifdef NO_DOUBT_PUT
#define NO_PUT true
#else
#define NO_PUT (!writing)
#endif
#ifdef NO_DOUBT_RAISE
#define RAISED(gen) (gen)
#else
#define RAISED(gen) ((gen) > shard_gen -> (gen) : shard_gen)
#endif

#define SERVES(r) (r == primary && !unready && !blocked && !change_to)
#define MAY_START(r) (SERVES(r) && !job[r] && !put_gen[r] && jobs < JOBS)
#define MAY_COMMIT(r) (job[r] && !put_gen[r] && SAME_GEN(r))
#define IS_DEAD(r, c) (asked[c] && asked[c] != DEAD && leads[r] && READY(r) && UNBLOCKED(r) && \
	NEW_ENOUGH(r, c) && NO_JOB(r) && UNLOCKED(r) && stub[r] != HERE)

inline store(r, value)
{
	stub[r] = value;
	dirty = dirty | MARK(r);
	missed = 7 & ~insync
}

inline start(r, value)
{
	jobs++;
	job[r] = value;
	job_gen[r] = generation;
	put_gen[r] = (value == HERE -> generation : 0)
}

inline end_job(r)
{
	job[r] = 0;
	job_gen[r] = 0
}

inline next_generation()
{
	generation++;
	leads[primary] = generation;
	change_to = change_to & insync;
	change = (change_to -> change : 0);
	unready = unready & insync
}

/* A deposed primary that was busy never answers again; one that was idle does. */
inline depose(successor)
{
	leads[primary] = (change_to || unready || blocked -> 0 : leads[primary]);
	insync = insync & ~BIT(primary);
	primary = successor;
	blocked = 0;
	change_to = 0;
	unready = insync & ~BIT(primary);
	next_generation()
}

proctype replica(byte r)
{
end:	do
	/* Seal, reseal, move the shard away, and bring it back or heal it in place. */
	:: d_step { MAY_START(r) && !sealed -> sealed = 1; start(r, HERE) }
	:: d_step { MAY_START(r) && stub[r] != OTHER -> start(r, OTHER) }
	:: d_step { MAY_START(r) && stub[r] == HERE -> start(r, MOVED) }
	:: d_step { MAY_START(r) && (stub[r] == MOVED || stub[r] == HERE) -> start(r, HERE) }
	:: d_step { job[r] -> end_job(r) }
	:: d_step { MAY_COMMIT(r) && SERVES(r) -> change = job[r]; change_to = insync; end_job(r) }
	/* The secondaries refuse a deposed primary's change, but its own disk takes it. */
	:: d_step { MAY_COMMIT(r) && r != primary ->
		stub[r] = job[r];
		dirty = dirty | MARK(r);
		leads[r] = 0;
		end_job(r)
	   }
	/* A discard, merge, prune or unseal drops the stub. */
	:: d_step { SERVES(r) && stub[r] -> end_job(r); change = NONE; change_to = insync }
	:: d_step { change_to & BIT(r) ->
		store(r, change);
		change_to = change_to & ~BIT(r);
		change = (change_to -> change : 0)
	   }
	:: d_step { r == primary && (change_to & BIT(r)) && !ONE(insync) ->
		blocked = 1; change = 0; change_to = 0
	   }
	:: d_step { unready & BIT(r) -> store(r, stub[primary]); unready = unready & ~BIT(r) }

	/* Its put reaches the holder. */
	:: d_step { put_gen[r] && !writing ->
		writing = r + 1;
#ifndef NO_DOUBT
		doubt = 0
#endif
	   }
	:: d_step { writing == r + 1 ->
		present = 1;
		shard_gen = RAISED(put_gen[r]);
		put_gen[r] = 0;
		writing = 0
	   }
	:: d_step { IS_DEAD(r, 0) -> asked[0] = DEAD }
	:: d_step { IS_DEAD(r, 1) -> asked[1] = DEAD }

	/* It is dropped, promoted, or handed the role. */
	:: d_step { generation < GENS && r != primary && (insync & BIT(r)) && !blocked ->
		insync = insync & ~BIT(r);
		next_generation()
	   }
	:: d_step { generation < GENS && r != primary && (insync & BIT(r)) -> depose(r) }
	:: d_step { generation < GENS && r != primary && (insync & BIT(r)) && SERVES(primary) ->
		leads[primary] = 0;
		primary = r;
		next_generation()
	   }
	/* All lose power, and this member of the last in-sync set returns first. */
	:: d_step { generation < GENS && (insync & BIT(r)) ->
#ifdef NO_STUB_DURABLE
		stub[0] = on_disk[0]; stub[1] = on_disk[1]; stub[2] = on_disk[2];
#endif
		end_job(0); end_job(1); end_job(2);
		leads[0] = 0; leads[1] = 0; leads[2] = 0;
		primary = r; insync = BIT(r); blocked = 0; change_to = 0;
		next_generation()
	   }
#ifdef NO_STUB_DURABLE
	:: d_step { on_disk[r] != stub[r] -> on_disk[r] = stub[r] }
#endif
	/* Resync looks only at stamped and dirty entries, and at those that one side lacks. */
	:: d_step { generation < GENS && !(insync & BIT(r)) && SERVES(primary) ->
		if
		:: (missed & BIT(r)) || (dirty & (BIT(r) | BIT(primary))) || !stub[r] || !stub[primary] ->
			stub[r] = stub[primary]
		:: else
		fi;
		missed = missed & ~BIT(r);
		leads[r] = 0;
		insync = insync | BIT(r);
		next_generation()
	   }
	od
}

proctype check(byte c)
{
end:	do
	:: d_step { present && !doubt && !asked[c] && NO_PUT -> doubt = c + 1; asked[c] = shard_gen }
	:: d_step { asked[c] == DEAD ->
		if
		:: DOUBTED(c) -> present = 0; shard_gen = 0; doubt = 0
		:: else
		fi;
		asked[c] = 0
	   }
	/* Any other answer, a timeout, or a restart of the holder. */
	:: d_step { asked[c] -> asked[c] = 0; doubt = (doubt == c + 1 -> 0 : doubt) }
	od
}

#define DANGLES(r) ((insync & BIT(r)) && stub[r] == HERE && !present)

init
{
	atomic {
		leads[0] = 1;
		if
		:: skip
		:: stub[0] = MOVED; stub[1] = MOVED; stub[2] = MOVED; sealed = 1
		fi;
		run replica(0); run replica(1); run replica(2);
		run check(0); run check(1)
	}
end:	do
	:: d_step { dirty && insync == 7 && SERVES(primary) -> dirty = 0 }
	:: DANGLES(0) || DANGLES(1) || DANGLES(2) -> assert(false)
	od
}
