/* SPDX-License-Identifier: MIT */
/*
 * What copies hold: writes that end halfway, copies that leave, come back, and are brought up to
 * date by stamps and marks. One block; one SDS serves at a time (serve.pml shows that).
 *
 * A row reaches everybody at once, for a write under a row that is no more is one done before. A
 * stamp is a generation; it matters only which of the absent copies left before it, so that set
 * stands for it, and the row may change any number of times.
 */
#ifndef COPIES
#define COPIES 3
#endif
#ifndef WRITES
#define WRITES 3
#endif
#ifndef START
#define START 3
#endif
#ifndef KEEP
#define KEEP 0 /* 1: a failover keeps every survivor in sync */
#endif
#define NOBODY COPIES
#define BIT(r) (1 << (r))
#define ALL (BIT(COPIES) - 1)

/* the row: sets have one bit for each copy */
byte primary, insync = START, building;
byte fresh = ALL & ~START; /* was never in sync: has nothing */
byte last;		   /* the last set in sync, while nobody serves */

/* the disks */
byte data[COPIES];   /* number of the write that the block holds */
byte missed[COPIES]; /* which absent copies lack a change, by this copy's stamp */
byte marked;	     /* may differ from others, by the copy's own mark */

/* the write under way; others wait for its range */
byte write, done, writes;
byte seen; /* the newest that a client was told of: acknowledged, or read */

/* the session that brings a copy up to date */
byte target = NOBODY;
#define OPEN 1	   /* it takes part in new writes */
#define READ 2	   /* both sides were read */
#define EQUAL 3	   /* what differed was sent */
#define PROMISED 4 /* it counts as if in sync */
byte stage, found;
#define NOTHING 0
#define VALID 1
#define LATE 2 /* decided at a generation that is no more */
byte proposal, joining;

/* The bits of missed[r] that can still be read. Keeping the others at zero merges equivalent states:
 * an in-sync replica's bit is cleared when it leaves, and a fresh replica is always copied whole. */
#define ABSENT(r) (ALL & ~(insync | fresh | BIT(r)))

/* whose marks say that the chunk has to be compared */
#ifdef NO_RESYNC_HOT
#define MINE 0
#else
#define MINE BIT(primary)
#endif
#ifdef NO_RESYNC_UNION
#define THEIRS 0
#else
#define THEIRS BIT(target)
#endif
#define LISTED ((missed[primary] | fresh) & BIT(target) || marked & (MINE | THEIRS))
#define TAKES (target != NOBODY -> BIT(target) : 0)
#ifdef NO_JOIN_PROMISE
#define COUNT insync
#else
#define COUNT (insync | (stage == PROMISED -> TAKES : 0))
#endif
#ifdef NO_ACK_NEEDS_PEER
#define NEEDED BIT(primary)
#else
#define NEEDED COUNT
#endif
#ifdef NO_MARK_STAMP
#define STAMP_SENT missed[primary]
#else
#define STAMP_SENT (marked & BIT(primary) && OTHERS_BEHIND -> ALL & ~insync : missed[primary])
#endif
#ifdef NO_READ_WAITS
#define READABLE true
#else
#define READABLE !write
#endif
#ifdef NO_EXPECT_GEN
#define DECIDABLE true
#else
#define DECIDABLE (proposal == VALID)
#endif
#ifdef NO_LAST_SET
#define WAS_LAST(r) true
#else
#define WAS_LAST(r) (last & BIT(r))
#endif
#define ONE(set) (((set) & ((set) - 1)) == 0)
/* Copies of the group that the marks of the primary still count for. */
#define OTHERS_BEHIND (ALL & ~(insync | BIT(target) | (fresh & ~building)))
#define AWAY(r) (((insync | building) & BIT(r)) == 0)

inline session_over()
{
	target = NOBODY;
	stage = 0;
	found = 0
}

/* Promises end by a newer generation. */
inline newer()
{
	stage = (stage == PROMISED -> EQUAL : stage);
#ifdef NO_RESEND
	done = (write -> done | (ALL & ~BIT(primary)) : 0); /* no other copy is waited for */
#endif
	proposal = (proposal -> LATE : NOTHING)
}

inline lead(r)
{
	primary = r;
	write = 0;
	done = 0;
	session_over()
}

inline clear_missed(set)
{
	missed[0] = missed[0] & ~(set);
	missed[1] = missed[1] & ~(set);
#if COPIES > 2
	missed[2] = missed[2] & ~(set);
#endif
#if COPIES > 3
	missed[3] = missed[3] & ~(set);
#endif
}

/* No stamp of before tells of what these copies miss from now on. */
inline leave(set)
{
	clear_missed(set);
	insync = insync & ~(set) /* last: the set may be made of it */
}

/* What failover.pml shows, in one step: survivors that differ get the new primary's data. */
inline reconcile(r)
{
	if
	:: insync & BIT(r) && data[r] != data[primary] ->
		data[r] = data[primary];
		marked = marked | BIT(r);
		missed[r] = ABSENT(r)
	:: else
	fi
}

inline lose(r)
{
	newer();
	building = building & ~BIT(r);
	if
	:: target == r -> session_over()
	:: else
	fi;
	if
	:: insync == BIT(r) -> /* nobody serves */
		last = BIT(r);
		leave(BIT(r));
		lead(NOBODY)
	:: insync & BIT(r) && insync != BIT(r) ->
		leave(BIT(r));
		if
		:: primary == r ->
			lead((insync & 1 -> 0 : (insync & 2 -> 1 : (insync & 4 -> 2 : 3))));
#if KEEP
			reconcile(1);
			reconcile(2);
			reconcile(COPIES - 1)
#else
			leave(insync & ~BIT(primary))
#endif
		:: else
		fi
	:: !(insync & BIT(r))
	fi
}

proctype copy(byte r)
{
end:	do
	/* a write is made on its disk */
	:: d_step { write && !(done & BIT(r)) && (insync | TAKES) & BIT(r) ->
		data[r] = write;
		done = done | BIT(r);
		marked = marked | BIT(r);
#ifndef NO_STAMP
		missed[r] = ABSENT(r)
#endif
	   }
	/* it leaves: a crash, a partition, an error */
	:: d_step { (insync | building) & BIT(r) ->
		lose(r);
#ifdef NO_AL_RECOVER_U
		marked = marked & ~BIT(r)
#endif
	   }
	/* Two are enough: what it holds is of no use any more. */
	:: d_step { !ONE(insync & ~BIT(r)) && primary != r && !((building | fresh) & BIT(r)) ->
		newer();
		leave(insync & BIT(r));
		fresh = fresh | BIT(r);
		/* The next resync overwrites all of this before anything reads it. */
		clear_missed(BIT(r));
		data[r] = 0;
		missed[r] = 0;
		marked = marked & ~BIT(r)
	   }
	:: d_step { primary != NOBODY && AWAY(r) ->
		newer();
		building = building | BIT(r)
	   }
	:: d_step { primary == NOBODY && WAS_LAST(r) ->
		newer();
		last = 0;
		insync = BIT(r);
		building = building & ~BIT(r);
		lead(r)
	   }
	/* the primary opens a session with it: what was begun before has ended */
	:: d_step { building & BIT(r) && primary != NOBODY && target == NOBODY && !write ->
		target = r;
		stage = OPEN
	   }
	/* it is handed the role */
#ifdef NO_HAND_DRAIN
	:: d_step { insync & BIT(r) && primary != r -> newer(); lead(r) }
#else
	:: d_step { insync & BIT(r) && primary != r && !write -> newer(); lead(r) }
#endif
	od
}

init
{
	atomic {
		run copy(0);
		run copy(1);
#if COPIES > 2
		run copy(2);
#endif
#if COPIES > 3
		run copy(3)
#endif
	}
end:	do
	/* clients */
	:: d_step { primary != NOBODY && !write && writes < WRITES ->
		writes++;
		write = writes
	   }
	:: d_step { write && write > seen && (NEEDED & ~done) == 0 -> seen = write }
	:: d_step { write && seen >= write && ((insync | TAKES) & ~done) == 0 -> write = 0; done = 0 }
	:: d_step { primary != NOBODY && READABLE && data[primary] != seen ->
		assert(data[primary] > seen);
		seen = data[primary]
	   }
	/* the primary stamps what may differ from the copies that left */
#ifndef NO_STAMP
	:: d_step { primary != NOBODY && marked & BIT(primary) && missed[primary] != ABSENT(primary) ->
		missed[primary] = ABSENT(primary)
	   }
#endif
	/* the session fails: a connection ended, the target missed a write */
	:: d_step { target != NOBODY && !(stage == PROMISED && proposal == VALID) -> session_over() }
	/* under the range lock both sides are read, what differs is sent */
#ifdef NO_RESYNC_LOCK
	:: d_step { stage == OPEN -> stage = READ; found = data[primary] }
	:: d_step { stage == READ ->
#else
	:: d_step { stage == OPEN && !write -> found = data[primary];
#endif
		if
		:: LISTED ->
			data[target] = found;
#ifndef NO_STAMP
			missed[target] = STAMP_SENT & ABSENT(target);
#endif
			marked = marked & ~BIT(target);
			if
			:: OTHERS_BEHIND == 0 -> marked = marked & ~BIT(primary)
			:: else
			fi
		:: else
		fi;
		found = 0;
		stage = EQUAL
	   }
	:: d_step { stage == EQUAL && !proposal -> stage = PROMISED }
	:: d_step { stage == PROMISED && !proposal && !write -> proposal = VALID; joining = target }
	:: d_step { proposal ->
		if
		:: DECIDABLE && building & BIT(joining) ->
			newer();
			insync = insync | BIT(joining);
			building = building & ~BIT(joining);
			fresh = fresh & ~BIT(joining);
			clear_missed(BIT(joining));
			session_over()
		:: else
		fi;
		proposal = NOTHING;
		joining = 0
	   }
	od
}
