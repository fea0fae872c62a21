/* SPDX-License-Identifier: MIT */
/*
 * A published volume behaves as if one target served it, while the MDM moves it between two nodes
 * that may be slow, partitioned or restarted.
 *
 * Initiators increment a counter with compare-and-write, which the owner executes as a read and a
 * write under its own lock. One of them may be preempted. No acknowledged increment may be lost,
 * and nothing of a preempted initiator may be written after the preemption was acknowledged.
 *
 * One SDS stands for the primaries; session.pml covers fences across an SDS failover. It checks
 * the epoch when a request begins, and confirms a fence once older requests have ended.
 */
#ifndef CHANGES
#define CHANGES 3 /* moves and opens after the first open */
#endif
#ifndef INCREMENTS
#define INCREMENTS 2
#endif

/* The MDM. Every move and open raises the epoch, and fences all lower ones. */
byte epoch = 1, owner;
byte fenced = 1; /* confirmed: no request with a lower epoch is or will be executed */
byte known = 1;	 /* the SDS's epoch */

/* The volume and its companion. */
byte counter;
bool stored_preempt;

/* Each node's open, and the reservations that it loaded. */
byte open[2];
bool loaded[2], preempt[2], locked[2];

/* The epochs of the writes that the SDS has begun, by worker; 0 = none. */
byte begun[3];

byte acknowledged, started;
bool preempted;

#define OLDER(i) (begun[i] && begun[i] < known)
#define SERVING(n) (open[n] && loaded[n])

/* Heartbeats cannot tell a dead node from a slow one, so any move is possible at any time. */
proctype mdm()
{
end:	do
	:: d_step { epoch <= CHANGES -> epoch++; owner = 1 - owner }
	od
}

proctype sds()
{
end:	do
	:: d_step { known < epoch -> known = epoch }
#ifdef NO_FENCE_DRAIN
	:: d_step { fenced < known -> fenced = known }
#else
	:: d_step { fenced < known && !OLDER(0) && !OLDER(1) && !OLDER(2) ->
		fenced = known }
#endif
	od
}

/* A restart forgets the lock and the reservations, but its requests may still be in flight. */
proctype node(byte n)
{
	byte asked;

end:	do
	:: atomic { owner == n && epoch <= CHANGES ->
		open[n] = 0; locked[n] = false;
#ifndef NO_RESERVATIONS_RELOAD
		loaded[n] = false;
#endif
		epoch++; asked = epoch }
#if defined(NO_OPEN_FENCED)
		known >= asked;
#elif defined(NO_REOPEN_FENCED)
		known >= asked && (fenced >= asked - 1);
#else
		fenced >= asked;
#endif
		d_step {
			if
			:: known == asked -> open[n] = asked; preempt[n] = (loaded[n] -> preempt[n] : stored_preempt); loaded[n] = true
			:: else
			fi;
			asked = 0
		}
	od
}

/* Compare-and-write for the initiator that may be preempted. */
proctype increment(byte n; byte slot)
{
	byte mine, seen;

end:	do
	:: atomic {
#ifdef NO_COMPARE_LOCK
		SERVING(n) && !preempt[n] && started < INCREMENTS ->
#else
		SERVING(n) && !preempt[n] && !locked[n] && started < INCREMENTS ->
#endif
		started++; locked[n] = true; mine = open[n]; seen = counter }
		if
		:: d_step { mine >= known -> begun[slot] = mine }
			d_step {
				assert(!preempted);
				counter = seen + 1; acknowledged++; begun[slot] = 0;
				assert(counter == acknowledged)
			}
		:: mine < known
		fi;
		d_step { locked[n] = (open[n] == mine -> false : locked[n]); mine = 0; seen = 0 }
	od
}

proctype preemptor(byte n)
{
	byte mine;

end:	atomic { SERVING(n) -> mine = open[n] }
end_fenced:
#ifdef NO_RESERVATIONS_STORED
	d_step { mine >= known && open[n] == mine -> preempt[n] = true }
#else
	d_step { mine >= known && open[n] == mine -> stored_preempt = true; preempt[n] = true }
#endif
end_drain:
#ifdef NO_PREEMPT_DRAIN
	d_step { open[n] == mine -> preempted = true }
#else
	d_step { open[n] == mine && !locked[n] -> preempted = true }
#endif
}

init
{
	atomic {
		open[0] = 1; loaded[0] = true;
		run mdm(); run sds(); run node(0); run node(1);
		run increment(0, 0); run increment(0, 1); run increment(1, 2);
		run preemptor(0); run preemptor(1)
	}
}
