/* SPDX-License-Identifier: MIT */
/*
 * Dropping a fork's chunk never changes what its children read, and neither does a refused write.
 *
 * One block of a fork with two children, on two replicas. The client writes to a child without
 * flushing, discards it, or is refused for space by the secondary. Power fails at any time.
 */
#ifndef WRITES
#define WRITES 3
#endif
#define ZERO 255 /* a zero mark; it is journalled, so it is durable at once */
#define AT(r, child) (2 * (r) + (child))
byte base[2];	 /* the fork's block; 0: dropped */
byte block[4];	 /* 0: inherit */
byte on_disk[4]; /* as a power failure would leave it */
bool zeroed[2];	 /* the child has been discarded, so it may read as zeros */
bool masked[2];	 /* an acknowledged discard hides the fork's block from the child for good */
byte writes, prune_to;
bool alone;

#define VIEW(r, child) (block[AT(r, child)] -> block[AT(r, child)] : (base[r] -> base[r] : ZERO))
#ifdef NO_PRUNE_ALL_PATHS
#define SHADOWED (block[0] || block[1])
#else
#define SHADOWED (block[0] && block[1])
#endif
#ifdef NO_MERGE_LOCK
#define UNLOCKED true
#else
#define UNLOCKED !refused
#endif
#ifdef NO_LAYER_DISCARD
#define DISCARDED 0
#else
#define DISCARDED (base[0] -> ZERO : 0)
#endif

/* The child whose write has reached only the primary, plus one, and the block's former state. */
byte refused, before;

proctype child(byte c)
{
end:	do
	:: d_step { !alone && !refused && !prune_to && writes < WRITES ->
		writes++;
		block[AT(0, c)] = 1 + writes;
		block[AT(1, c)] = 1 + writes
	   }
	:: d_step { !alone && !refused && !prune_to ->
		block[AT(0, c)] = DISCARDED;
		block[AT(1, c)] = block[AT(0, c)];
		on_disk[AT(0, c)] = block[AT(0, c)];
		on_disk[AT(1, c)] = block[AT(0, c)];
		zeroed[c] = 1;
		masked[c] = 1
	   }
	:: d_step { !alone && !refused && !prune_to && writes < WRITES &&
		    (!block[AT(0, c)] || block[AT(0, c)] == ZERO) ->
		writes++;
		before = block[AT(0, c)];
		block[AT(0, c)] = 1 + writes;
		refused = c + 1
	   }
	:: d_step { refused == c + 1 ->
#ifdef NO_UNDO_MARKS
		before = 0;
#endif
		block[AT(0, c)] = before;
		on_disk[AT(0, c)] = before;
		before = 0;
		refused = 0
	   }
	:: d_step {
		assert(zeroed[c] || (VIEW(0, c) != ZERO && VIEW(1, c) != ZERO));
		assert(!masked[c] || (VIEW(0, c) != 1 && VIEW(1, c) != 1))
	   }
	od
}

proctype replica(byte r)
{
end:	do
	:: d_step { prune_to & (1 << r) ->
		prune_to = prune_to & ~(1 << r);
#ifndef NO_PRUNE_FLUSH
		on_disk[AT(r, 0)] = block[AT(r, 0)];
		on_disk[AT(r, 1)] = block[AT(r, 1)];
#endif
		base[r] = 0
	   }
	/* Both lose power. Either may then serve alone, so the story ends here. */
	:: d_step { !alone ->
		block[0] = on_disk[0]; block[1] = on_disk[1];
		block[2] = on_disk[2]; block[3] = on_disk[3];
		alone = 1; prune_to = 0; refused = 0; before = 0
	   }
	od
}

init
{
	atomic {
		base[0] = 1; base[1] = 1;
		run child(0); run child(1);
		run replica(0); run replica(1)
	}
end:	do
	:: d_step { !alone && base[0] && !prune_to && UNLOCKED && SHADOWED -> prune_to = 3 }
	od
}
