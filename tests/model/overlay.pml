/* SPDX-License-Identifier: MIT */
/*
 * Sealing, folding, unsealing and repairs never change what a volume reads. seal.pml covers the shards.
 *
 * One block in two layers and their twins, on two replicas, optionally above a parent. The client
 * writes, flushes and discards; the head is merged into the older layer. Power fails, and replicas
 * leave and resync one entry at a time.
 *
 * With FOLDS, the job that runs beside the client is a fold; without, a seal or a repair.
 */
#ifndef WRITES
#define WRITES 2
#endif
#ifndef FAULTS
#define FAULTS 1
#endif
#define BIT(n) (1 << (n))
#define ZERO 7 /* a zero mark, and what a hole reads as */

/* Entries, in the reverse of the order in which a read searches them. */
#define OLD_TWIN 0
#define OLD 1
#define HEAD_TWIN 2
#define HEAD 3
#define AT(r, e) (4 * (r) + (e))
#define MINE(e) block[AT(leader, e)]
byte block[8];	 /* 0: inherit */
byte on_disk[8]; /* as a power failure would leave it */
byte parent;

byte leader, faults;
bool absent; /* the other replica */
bool merging, retired;

#define OR(a, b) (a -> a : b)
#define BELOW_HEAD(r) OR(block[AT(r, OLD)], OR(block[AT(r, OLD_TWIN)], OR(parent, ZERO)))
#define VIEW(r) (retired -> BELOW_HEAD(r) : \
	OR(block[AT(r, HEAD)], OR(block[AT(r, HEAD_TWIN)], BELOW_HEAD(r))))

/* What the client may read: sets have one bit for each value. */
byte newest, current, pending;
byte unflushed; /* after a power failure */
byte stale;	/* from the absent replica, if an operator forces it into service */

/* The operation that holds the chunk's lock: up to four replicated changes, one after the other. */
#define VOLATILE 0
#define DURABLE 1
#define FLUSH_FIRST 2
typedef Change { byte entry; byte value; byte mode };
Change change[4];
byte changes, change_to[2]; /* per replica: the changes that it has applied */

#define SEAL 1
#define REPAIR 2
#define FOLD 3
byte job, job_layer, job_value;
bool job_changed; /* the block, since the job's read */

#define IDLE (!changes)
#define HAS(e) (MINE(e) || MINE(e - 1))
#ifdef NO_STUB_SHADOW
#define ROUTE (retired || (merging && !MINE(HEAD)) -> OLD : HEAD)
#else
#define ROUTE (retired || (merging && !HAS(HEAD)) -> OLD : HEAD)
#endif
#define INHERITS(e) (parent || e == HEAD)
#ifdef NO_STUB_MARKS
#define NEEDS_MARK(e) INHERITS(e)
#else
#define NEEDS_MARK(e) (INHERITS(e) || MINE(e - 1))
#endif
#ifdef NO_STUB_DRAINED
#define HEAD_EMPTY (!MINE(HEAD))
#else
#define HEAD_EMPTY (!HAS(HEAD))
#endif
#ifdef NO_TWIN_FIRST
#define FIRST(e) (e)
#define SECOND(e) (e - 1)
#else
#define FIRST(e) (e - 1)
#define SECOND(e) (e)
#endif
#ifdef NO_UNSEAL_FLUSH
#define DROP_HIDDEN DURABLE
#else
#define DROP_HIDDEN FLUSH_FIRST
#endif
/* A change starts once every required replica has the one before it. */
#define IN_STEP(r) (absent || change_to[1 - r] >= change_to[r])
#ifdef NO_STUB_FIRST
#define MAY_APPLY(r) (change_to[r] < changes)
#else
#define MAY_APPLY(r) (change_to[r] < changes && IN_STEP(r))
#endif
#define REQUIRED(r) (!absent || r == leader)
#define SAME(r, e) (block[AT(r, e)] == MINE(e))
#define SENT(r, e) (!MINE(e) || SAME(r, e))
#define SURPLUS(r, e) (block[AT(r, e)] && !MINE(e))
#ifdef NO_STUB_ORDER
#define MAY_FREE(r) true
#else
#define MAY_FREE(r) (SENT(r, 0) && SENT(r, 1) && SENT(r, 2) && SENT(r, 3))
#endif
#define RESYNCS(r) (absent && r != leader && IDLE)

inline end_job()
{
	job = 0; job_layer = 0; job_value = 0; job_changed = 0
}

inline plan(e, v, m)
{
	change[changes].entry = e;
	change[changes].value = v;
	change[changes].mode = m;
	changes++;
#ifndef NO_SEAL_CHANGES
	job_changed = job_changed || (job && job != REPAIR && job_layer == ((e) | 1));
#endif
#ifndef NO_FOLD_CHANGES
	job_changed = job_changed || job == FOLD;
#endif
}

/* A changed block stays where it is. The new stub has it only in place of the old stub's. */
inline commit_changed(twin)
{
#ifndef NO_SEAL_DISCARDS
	job_value = (!MINE(twin) -> 0 : job_value);
#endif
	plan(twin, job_value, DURABLE)
}

inline unlock()
{
	do
	:: changes ->
		changes--;
		change[changes].entry = 0; change[changes].value = 0; change[changes].mode = 0
	:: else -> break
	od;
	change_to[0] = 0; change_to[1] = 0; pending = 0
}

inline flush(r)
{
	on_disk[AT(r, OLD)] = block[AT(r, OLD)];
	on_disk[AT(r, HEAD)] = block[AT(r, HEAD)]
}

inline begin_write(value)
{
	pending = value;
	unflushed = unflushed | BIT(value);
	stale = (absent -> stale | BIT(value) : 0)
}

inline serve_alone(r)
{
	faults++;
	stale = (absent -> stale : unflushed);
	leader = r; absent = 1;
	current = VIEW(r);
	unlock();
	end_job()
}

inline resync(r, e)
{
	block[AT(r, e)] = MINE(e);
	on_disk[AT(r, e)] = MINE(e);
	flush(r);
	flush(leader)
}

#define NEXT change[change_to[r]]

proctype replica(byte r)
{
end:	do
	:: d_step { REQUIRED(r) && MAY_APPLY(r) ->
		if
		:: NEXT.mode == FLUSH_FIRST -> flush(r)
		:: else
		fi;
		block[AT(r, NEXT.entry)] = NEXT.value;
		on_disk[AT(r, NEXT.entry)] = (NEXT.mode -> NEXT.value : on_disk[AT(r, NEXT.entry)]);
		change_to[r]++
	   }
#ifdef NO_STUB_FIRST
	/* The strip overtakes the stub, which this replica has refused or not yet received. */
	:: d_step { REQUIRED(r) && changes == 2 && change[0].value && !(change[0].entry & 1) ->
		block[AT(r, change[1].entry)] = 0;
		on_disk[AT(r, change[1].entry)] = 0
	   }
#endif
	/* The other replica fails; or all lose power, and this one returns first. */
	:: d_step { faults < FAULTS && !absent -> serve_alone(r); assert(unflushed & BIT(current)) }
	:: d_step { faults < FAULTS && REQUIRED(r) ->
		block[AT(0, OLD)] = on_disk[AT(0, OLD)]; block[AT(0, HEAD)] = on_disk[AT(0, HEAD)];
		block[AT(1, OLD)] = on_disk[AT(1, OLD)]; block[AT(1, HEAD)] = on_disk[AT(1, HEAD)];
		serve_alone(r);
		assert(unflushed & BIT(current))
	   }
	/* Resync sends entries in any order. Then it frees surplus entries, oldest first. */
	:: d_step { RESYNCS(r) && !SENT(r, 0) -> resync(r, 0) }
	:: d_step { RESYNCS(r) && !SENT(r, 1) -> resync(r, 1) }
	:: d_step { RESYNCS(r) && !SENT(r, 2) -> resync(r, 2) }
	:: d_step { RESYNCS(r) && !SENT(r, 3) -> resync(r, 3) }
	:: d_step { RESYNCS(r) && MAY_FREE(r) ->
		if
		:: SURPLUS(r, 0) -> resync(r, 0)
		:: !SURPLUS(r, 0) && SURPLUS(r, 1) -> resync(r, 1)
		:: !SURPLUS(r, 0) && !SURPLUS(r, 1) && SURPLUS(r, 2) -> resync(r, 2)
		:: !SURPLUS(r, 0) && !SURPLUS(r, 1) && !SURPLUS(r, 2) && SURPLUS(r, 3) -> resync(r, 3)
		:: else
		fi
	   }
	:: d_step { RESYNCS(r) && SAME(r, 0) && SAME(r, 1) && SAME(r, 2) && SAME(r, 3) ->
		flush(0); flush(1); absent = 0; stale = 0
	   }
	:: REQUIRED(r) && VIEW(r) != current && VIEW(r) != pending -> assert(false)
	:: !REQUIRED(r) && !(stale & BIT(VIEW(r))) -> assert(false)
	od
}

proctype layer(byte e)
{
end:	do
#ifdef FOLDS
	:: d_step { IDLE && !job && MINE(e) && MINE(e) != ZERO ->
		plan(e - 1, MINE(e), DURABLE);
		plan(e, 0, DURABLE)
	   }
#else
	:: d_step { IDLE && !job && HAS(e) ->
		job = SEAL; job_layer = e;
		job_value = (MINE(e) == ZERO -> 0 : OR(MINE(e), MINE(e - 1)))
	   }
	:: d_step { IDLE && job == SEAL && job_layer == e ->
		if
		:: job_changed -> commit_changed(e - 1)
		:: else ->
			plan(e - 1, job_value, DURABLE);
			plan(e, (MINE(e) == ZERO -> ZERO : 0), DURABLE)
		fi;
		end_job()
	   }
	:: d_step { IDLE && !job && MINE(e - 1) -> job = REPAIR; job_layer = e; job_value = MINE(e - 1) }
	:: d_step { IDLE && job == REPAIR && job_layer == e ->
#ifndef NO_REPAIR_REREAD
		job_value = MINE(e - 1);
#endif
		plan(e - 1, job_value, DURABLE);
		end_job()
	   }
#endif
	/* Unseal, or drop a hidden stub. */
	:: d_step { IDLE && MINE(e - 1) ->
		if
		:: !MINE(e) -> plan(e, MINE(e - 1), DURABLE)
		:: else
		fi;
		plan(e - 1, 0, DROP_HIDDEN)
	   }

	:: d_step { IDLE && ROUTE == e && newest < 3 + WRITES ->
		newest++;
		begin_write(newest);
		plan(e, newest, VOLATILE)
	   }
	/* A discard hides the stub with a zero mark, or clears it. */
	:: d_step { IDLE && ROUTE == e ->
		begin_write(ZERO);
		plan(e, (NEEDS_MARK(e) -> ZERO : 0), DURABLE)
	   }
	:: d_step { IDLE && ROUTE == e && !INHERITS(e) ->
		begin_write(ZERO);
		plan(FIRST(e), 0, DURABLE);
		plan(SECOND(e), 0, DURABLE)
	   }
	od
}

init
{
	atomic {
		if
		:: parent = 1
		:: skip
		fi;
		if
		:: block[OLD] = 2; block[AT(1, OLD)] = 2
		:: skip
		fi;
		if
		:: block[HEAD] = 3; block[AT(1, HEAD)] = 3
		:: skip
		fi;
		flush(0); flush(1);
		newest = 3; current = VIEW(0); unflushed = BIT(current);
		run replica(0); run replica(1);
		run layer(OLD); run layer(HEAD)
	}
end:	do
	:: d_step { changes && change_to[leader] == changes && (absent || change_to[1 - leader] == changes) ->
		current = OR(pending, current);
		unlock()
	   }
	:: d_step { IDLE && unflushed != BIT(current) ->
		flush(leader);
		if
		:: !absent -> flush(1 - leader)
		:: else
		fi;
		unflushed = BIT(current)
	   }
	:: d_step { !merging -> merging = 1 }
	:: d_step { IDLE && merging && HAS(HEAD) && !retired && job != FOLD ->
		plan(OLD, (current == ZERO && !NEEDS_MARK(OLD) -> 0 : current), DURABLE);
		plan(FIRST(HEAD), 0, DURABLE);
		plan(SECOND(HEAD), 0, DURABLE)
	   }
#ifdef FOLDS
	/* The merge first frees a stub that the run hides. */
	:: d_step { IDLE && merging && HAS(HEAD) && MINE(OLD_TWIN) -> plan(OLD_TWIN, 0, DROP_HIDDEN) }
	/* A fold seals the newest data into the older layer. Zero marks are left to the copy above. */
	:: d_step { IDLE && merging && !job && MINE(HEAD_TWIN) ->
		job = FOLD; job_layer = OLD;
		job_value = (MINE(HEAD) == ZERO -> 0 : OR(MINE(HEAD), MINE(HEAD_TWIN)))
	   }
	:: d_step { IDLE && job == FOLD ->
		if
		:: job_changed -> commit_changed(OLD_TWIN)
#ifndef NO_FOLD_MARKS
		:: !job_changed && !job_value -> plan(OLD_TWIN, 0, DURABLE)
#endif
		:: else ->
			plan(OLD_TWIN, job_value, DURABLE);
#ifndef NO_FOLD_ORDER
			plan(OLD, 0, DURABLE);
#endif
			plan(FIRST(HEAD), 0, DURABLE);
			plan(SECOND(HEAD), 0, DURABLE)
		fi;
		end_job()
	   }
#endif
	:: d_step { IDLE && merging && !retired && !absent && HEAD_EMPTY -> retired = 1 }
	od
}
