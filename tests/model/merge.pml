/* SPDX-License-Identifier: MIT */
/*
 * A merge never changes what a volume reads, and retiring its layers loses nothing.
 *
 * One block in three layers on two replicas. Layers 1 and 2 (the head) merge into layer 0 while a
 * client makes durable writes of rising values. Power fails, replicas leave and resync, and the
 * primary learns of the merge late.
 *
 * The run is retired as a whole, or layer 1 is spliced out first. The search may start with one
 * replica already absent; the layers from `first_new` on were created after it left.
 */
#ifndef WRITES
#define WRITES 2
#endif
#define AT(r, layer) (3 * (r) + (layer))
byte block[6];	 /* 0: inherit */
byte on_disk[2]; /* layer 0 as a power failure would leave it */
byte floor[2];	 /* the newest acknowledged value that each replica has had */
byte newest;

byte leader;
bool absent; /* the other replica */
bool knows, reported, retired;
bool inner_reported, spliced; /* of layer 1 */
byte first_new = 3;

#define VIEW(r) (retired -> block[AT(r, 0)] : (block[AT(r, 2)] -> block[AT(r, 2)] : \
	(block[AT(r, 1)] && !spliced -> block[AT(r, 1)] : block[AT(r, 0)])))
#define TOP (block[AT(leader, 2)] -> 2 : (block[AT(leader, 1)] && !spliced -> 1 : 0))
#define REPLICAS (absent -> 1 << leader : 3)

/* The client's write, and the replicas that still lack it. */
bool writing;
byte write_layer, write_to;

#define COPY 1
#define DROP_FIRST 2
#define DROP_SECOND 3
byte step, step_to, copied;

#ifdef NO_MERGE_LOCK
#define UNLOCKED true
#else
#define UNLOCKED (!writing && !step)
#endif
#ifdef NO_MERGE_ORDER
#define DROPPED (4 - step)
#else
#define DROPPED (step - 1)
#endif
#ifdef NO_MERGE_SHADOW
#define ROUTE 0
#elif defined(NO_MERGE_ROUTE)
#define ROUTE (retired -> 0 : 2)
#else
#define ROUTE (retired -> 0 : TOP)
#endif
#ifdef NO_RETIRE_DRAINED
#define DRAINED true
#else
#define DRAINED (!step && !(writing && write_layer))
#endif
#ifdef NO_RETIRE_IN_SYNC
#define PINNED(layer) false
#else
#define PINNED(layer) (absent && (layer) < first_new)
#endif
#ifdef NO_SPLICE_EMPTY
#define INNER_EMPTY true
#else
#define INNER_EMPTY (!block[AT(leader, 1)] && (absent || !block[AT(1 - leader, 1)]) && \
	!(writing && write_layer == 1))
#endif

/* A new generation ends the operations in flight and outdates the report. */
inline serve_alone(r)
{
	leader = r; absent = 1; knows = 1; reported = 0; inner_reported = 0;
	writing = 0; write_layer = 0; write_to = 0; step = 0; step_to = 0; copied = 0
}

proctype replica(byte r)
{
end:	do
	:: d_step { write_to & (1 << r) ->
		write_to = write_to & ~(1 << r);
		block[AT(r, write_layer)] = newest;
		on_disk[r] = (write_layer -> on_disk[r] : newest)
	   }
	:: d_step { step == COPY && (step_to & (1 << r)) ->
		step_to = step_to & ~(1 << r);
		block[AT(r, 0)] = copied;
#ifndef NO_MERGE_DURABLE
		on_disk[r] = copied
#endif
	   }
	:: d_step { step > COPY && (step_to & (1 << r)) ->
		step_to = step_to & ~(1 << r);
		block[AT(r, DROPPED)] = 0
	   }
	/* The other replica fails; or all lose power, and this one returns first. */
	:: d_step { !absent -> serve_alone(r) }
	:: d_step { !absent || leader == r ->
		block[AT(0, 0)] = on_disk[0];
		block[AT(1, 0)] = on_disk[1];
		serve_alone(r)
	   }
	/* Resync; resync.pml has the details. */
	:: d_step { absent && leader != r && !writing && !step ->
		block[AT(r, 0)] = block[AT(leader, 0)];
		block[AT(r, 1)] = block[AT(leader, 1)];
		block[AT(r, 2)] = block[AT(leader, 2)];
		on_disk[r] = block[AT(r, 0)];
		on_disk[leader] = on_disk[r];
		floor[r] = floor[leader];
		absent = 0;
		first_new = 3;
		reported = 0;
		inner_reported = 0
	   }
	/* This includes an absent replica, which an operator may force into service. */
	:: d_step { assert(VIEW(r) >= floor[r]) }
	od
}

init
{
	atomic {
		block[0] = 1; block[3] = 1; on_disk[0] = 1; on_disk[1] = 1;
		if
		:: block[1] = 2; block[4] = 2
		:: skip
		fi;
		if
		:: block[2] = 3; block[5] = 3
		:: skip
		fi;
		if
		:: skip
		:: absent = 1; first_new = 2; block[5] = 0
		:: absent = 1; first_new = 1; block[5] = 0; block[4] = 0
		fi;
		floor[0] = VIEW(0); floor[1] = VIEW(1); newest = 3;
		run replica(0);
		run replica(1)
	}
end:	do
	:: d_step { !knows -> knows = 1 }
	:: d_step { !writing && UNLOCKED && newest < 3 + WRITES ->
		newest++;
		writing = 1;
		write_layer = (knows -> ROUTE : 2);
		write_to = REPLICAS
	   }
	:: d_step { writing && !write_to ->
		writing = 0;
		write_layer = 0;
		floor[leader] = newest;
		floor[1 - leader] = (absent -> floor[1 - leader] : newest)
	   }
	:: d_step { knows && !retired && !step && UNLOCKED && TOP ->
		step = COPY;
		copied = VIEW(leader);
		step_to = REPLICAS
	   }
	:: d_step { step && !step_to ->
		step = (step + 1) % 4;
		copied = 0;
		step_to = (step -> REPLICAS : 0)
	   }
	:: d_step { knows && !reported && !TOP && DRAINED -> reported = 1 }
	:: d_step { reported && !retired && !PINNED((spliced -> 2 : 1)) -> retired = 1 }
	:: d_step { knows && !inner_reported && INNER_EMPTY -> inner_reported = 1 }
	:: d_step { inner_reported && !spliced && !retired && !PINNED(1) -> spliced = 1 }
	od
}
