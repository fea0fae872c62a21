/* SPDX-License-Identifier: MIT */
/*
 * A published snapshot is a prefix of dependent writes, includes those acknowledged before the cut,
 * and never changes.
 *
 * Two PGs, each on its own pair of SDSs with volatile caches. A client writes to PG 0 and, once that
 * is acknowledged, to PG 1. Maps arrive late, holds expire, a primary's disk rejects a write, primaries
 * fail over, and a pair that the MDM has declared down keeps serving.
 */
#define PREPARE 1
#define SWITCH 2
#define RELEASE 3
#define PUBLISHED 4
#define ABANDONED 5
byte phase;
byte required;	/* writes acknowledged before the cut */
bool changed;	/* some primary, since the switch */
bool snapshot[2];

/* Per PG. */
byte known[2], reported[2];
bool peer_prepared[2], holding[2], expired[2], down[2], alone[2], blocked[2];

/* The written block in the layer to be frozen. */
#define CACHED 1
#define DURABLE 2
byte primary[2], secondary[2];

/* The client's write goes to PG `acked`. */
byte acked;
bool in_flight, to_old, on_primary, on_secondary;

#define CONFIRMED(p) (reported[p] == phase || down[p])
#define PREPARED(p) (down[p] || (reported[p] == PREPARE && (peer_prepared[p] || alone[p])))
#define WRITING(p) (in_flight && acked == p)
#ifdef NO_CUT_PREPARE
#define MAY_SWITCH true
#else
#define MAY_SWITCH (PREPARED(0) && PREPARED(1))
#endif
#ifdef NO_CUT_ALL_HOLD
#define MAY_RELEASE true
#else
#define MAY_RELEASE (CONFIRMED(0) && CONFIRMED(1))
#endif
#ifdef NO_CUT_PRIMARIES
#define SAME_PRIMARIES true
#else
#define SAME_PRIMARIES (!changed && !down[0] && !down[1])
#endif
#ifdef NO_CUT_HOLD
#define HELD(p) false
#else
#define HELD(p) holding[p]
#endif
#ifdef NO_CUT_EXPIRY
#define LASTED(p) true
#else
#define LASTED(p) !expired[p]
#endif
#ifdef NO_CUT_DRAIN
#define DRAINED(p) true
#else
#define DRAINED(p) !(WRITING(p) && to_old)
#endif
#ifdef NO_CUT_AGREE
#define AGREE(p) true
#else
#define AGREE(p) !blocked[p]
#endif

inline end_write()
{
	in_flight = 0; to_old = 0; on_primary = 0; on_secondary = 0
}

proctype pg(byte p)
{
end:	do
	:: d_step { known[p] < phase -> known[p]++; holding[p] = known[p] == SWITCH }
	:: d_step { phase && !peer_prepared[p] -> peer_prepared[p] = 1 }
	:: d_step { holding[p] -> holding[p] = 0; expired[p] = 1 }
	:: d_step { known[p] < RELEASE && reported[p] < known[p] -> reported[p] = known[p] }
	:: d_step { known[p] == RELEASE && reported[p] < RELEASE && LASTED(p) && DRAINED(p) && AGREE(p) ->
#ifndef NO_CUT_FLUSH
		primary[p] = (primary[p] -> DURABLE : 0);
		secondary[p] = (secondary[p] -> DURABLE : 0);
#endif
		reported[p] = RELEASE
	   }
	/* A secondary that does not know the layer would block the write while the MDM is down. */
	:: d_step { acked == p && !in_flight && !HELD(p) && !blocked[p] ->
		in_flight = 1;
		to_old = known[p] < SWITCH;
		assert(to_old || peer_prepared[p] || alone[p] || down[p])
	   }
	:: d_step { WRITING(p) && !on_primary -> on_primary = 1; primary[p] = (to_old -> CACHED : primary[p]) }
	:: d_step { WRITING(p) && !on_secondary -> on_secondary = 1; secondary[p] = (to_old -> CACHED : secondary[p]) }
	:: d_step { WRITING(p) && on_primary && on_secondary -> acked++; end_write() }
	/* The primary's disk rejects the write. It asks to leave, and the client retries. */
	:: d_step { WRITING(p) && !on_primary && !alone[p] -> blocked[p] = 1; end_write() }
	:: d_step { !down[p] -> down[p] = 1 }
	/* Failover. The new primary first fetches the map that promoted it. */
	:: d_step { !alone[p] ->
		alone[p] = 1;
		blocked[p] = 0;
		primary[p] = secondary[p];
		changed = changed || phase >= SWITCH;
#ifdef NO_MAP_FIRST
		known[p] = peer_prepared[p];
#else
		known[p] = phase;
#endif
		holding[p] = known[p] == SWITCH;
		if
		:: WRITING(p) -> end_write()
		:: else
		fi
	   }
	/* Read the snapshot, as it is and as a power failure would leave it. */
	:: d_step { phase == PUBLISHED -> assert(primary[p] == (snapshot[p] -> DURABLE : 0)) }
	od
}

init
{
	atomic { run pg(0); run pg(1) }
end:	do
	:: d_step { !phase -> phase = PREPARE; required = acked }
	:: d_step { phase == PREPARE && MAY_SWITCH -> phase = SWITCH }
	:: d_step { phase == SWITCH && MAY_RELEASE -> phase = RELEASE }
	:: d_step { phase == SWITCH || phase == RELEASE -> phase = ABANDONED }
	:: d_step { phase == RELEASE && CONFIRMED(0) && CONFIRMED(1) && SAME_PRIMARIES ->
		phase = PUBLISHED;
		snapshot[0] = primary[0] != 0;
		snapshot[1] = primary[1] != 0;
		assert(snapshot[0] >= snapshot[1] && snapshot[0] + snapshot[1] >= required)
	   }
	od
}
