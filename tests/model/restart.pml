/* SPDX-License-Identifier: MIT */
/*
 * After a total outage, the PG can continue from any promotable replica: no acknowledged write is
 * lost, and nothing that a client has read changes.
 *
 * One block in two layers, on disks with volatile caches. The primary derives each change from its
 * own layers, and a change reaches the replicas one by one. Replicas return late, fail, and go down
 * together again. An in-sync replica is modelled as a promotable one that is equal.
 */
#ifndef COPIES
#define COPIES 2
#endif
#ifndef WRITES
#define WRITES 2
#endif
#ifndef OUTAGES
#define OUTAGES 2
#endif
#define LOWER 0
#define UPPER 1
#define AT(r, layer) (2 * (r) + (layer))
#define BIT(n) (1 << (n))
#define ALL (BIT(COPIES) - 1)
#define NOBODY 255
#define VIEW(r) (block[AT(r, UPPER)] -> block[AT(r, UPPER)] : block[AT(r, LOWER)])

byte block[2 * COPIES], on_disk[2 * COPIES]; /* 0: inherit */
byte primary, writes, outages;
/* Sets of replicas. The first two include the primary. */
byte required = ALL, promotable = ALL, equal = ALL, awaited, cold, flushed;
bool used, loss_reported;
/* Sets of values: those that a read may return, now and after a reported loss of the caches. */
byte legal = BIT(1), legal_if_cold = BIT(1);

mtype = { IDLE, WRITE, MERGE, PRUNE };
mtype change = IDLE;
byte layer, value, pending;

#ifdef NO_RETURN_EQUALIZE
#define MAY_USE (primary != NOBODY && change == IDLE)
#else
#define MAY_USE (primary != NOBODY && change == IDLE && !(required & ~equal))
#endif
#ifdef NO_RETURN_WARM
#define INTACT(r) true
#else
#define INTACT(r) (!(cold & BIT(r)) || loss_reported)
#endif
#ifdef NO_RETURN_CATCH_UP
#define OWED(r) false
#else
#define OWED(r) (used && !(equal & BIT(r)))
#endif
#ifdef NO_RETURN_FLUSH
#define FLUSHED(r) true
#else
#define FLUSHED(r) (flushed & BIT(r))
#endif
#ifdef NO_RETURN_REQUIRED
#define TARGETS (outages -> BIT(primary) : required)
#else
#define TARGETS required
#endif
#define DIFFERS(r, l) (block[AT(r, l)] != block[AT(primary, l)])
#define LACKS(r, l) (DIFFERS(r, l) && block[AT(primary, l)])
#define COMPARING(r) (primary != NOBODY && change == IDLE && (required & ~equal & BIT(r)))

inline flush(r)
{
	on_disk[AT(r, LOWER)] = block[AT(r, LOWER)];
	on_disk[AT(r, UPPER)] = block[AT(r, UPPER)]
}

inline begin(kind, l, v)
{
	change = kind;
	layer = l;
	value = v;
	pending = TARGETS;
	used = true
}

inline end_change()
{
	change = IDLE;
	layer = 0;
	value = 0;
	pending = 0
}

inline begin_term(r)
{
	end_change();
	primary = r;
	required = promotable;
	equal = BIT(r);
	flushed = 0;
	used = false
}

inline transfer(r, l)
{
	flush(r);
	block[AT(r, l)] = block[AT(primary, l)];
	on_disk[AT(r, l)] = block[AT(r, l)]
}

proctype serve()
{
	byte r;
end:	do
	:: d_step { MAY_USE ->
		assert(legal & BIT(VIEW(primary)));
		legal = BIT(VIEW(primary));
#ifndef NO_RETURN_READS
		used = true
#endif
	   }
	:: atomic { MAY_USE && writes < WRITES ->
		writes++;
		legal = legal | BIT(1 + writes);
		legal_if_cold = legal_if_cold | legal;
		if
		:: begin(WRITE, UPPER, 1 + writes)
		:: !block[AT(primary, UPPER)] -> begin(WRITE, LOWER, 1 + writes) /* in a merge */
		fi
	   }
	:: d_step { MAY_USE && block[AT(primary, UPPER)] ->
		begin(MERGE, LOWER, block[AT(primary, UPPER)])
	   }
	:: d_step { MAY_USE && block[AT(primary, UPPER)] && block[AT(primary, LOWER)] ->
		begin(PRUNE, LOWER, 0)
	   }
	:: d_step { change != IDLE && !(pending & required) ->
		if
		:: change == WRITE -> legal = BIT(value); end_change()
		:: change == MERGE && layer == LOWER -> begin(MERGE, UPPER, 0)
		:: else -> end_change()
		fi
	   }
	:: d_step { primary != NOBODY && change == IDLE -> /* a flush waits for no comparison */
		for (r : 0 .. COPIES - 1) {
			if
			:: required & BIT(r) -> flush(r)
			:: else
			fi
		}
		r = 0;
		legal_if_cold = legal
	   }
	:: d_step { primary != NOBODY && outages < OUTAGES ->
		outages++;
		end_change();
		primary = NOBODY;
		awaited = promotable; /* the last in-sync set */
		required = 0;
		promotable = 0;
		equal = 0;
		flushed = 0;
		cold = 0
	   }
	od
}

proctype replica(byte me)
{
end:	do
	:: d_step { pending & required & BIT(me) ->
		pending = pending & ~BIT(me);
		if
		:: change == PRUNE -> flush(me)
		:: else
		fi;
		block[AT(me, layer)] = value;
		if
		:: change != WRITE -> on_disk[AT(me, layer)] = value
		:: else
		fi
	   }
	:: d_step { awaited & ~cold & BIT(me) -> /* its power fails */
		cold = cold | BIT(me);
		block[AT(me, LOWER)] = on_disk[AT(me, LOWER)];
		block[AT(me, UPPER)] = on_disk[AT(me, UPPER)]
	   }
	:: d_step { primary == NOBODY && (awaited & BIT(me)) -> /* the activation */
		awaited = awaited & ~BIT(me);
		promotable = BIT(me);
		loss_reported = (cold & BIT(me)) != 0;
		legal = (loss_reported -> legal_if_cold : legal);
		begin_term(me)
	   }
	:: d_step { primary != NOBODY && (awaited & BIT(me)) && INTACT(me) && change == IDLE ->
		awaited = awaited & ~BIT(me);
		required = required | BIT(me)
	   }
	:: d_step { required & ~promotable & ~flushed & BIT(me) ->
		flush(me);
		flushed = flushed | BIT(me)
	   }
	:: d_step { (required & ~promotable & BIT(me)) && !OWED(me) && FLUSHED(me) ->
		promotable = promotable | BIT(me);
		flushed = flushed & ~BIT(me)
	   }
	:: d_step { COMPARING(me) ->
		if
#ifdef NO_RETURN_ORDER
		:: DIFFERS(me, UPPER) -> transfer(me, UPPER)
#endif
		:: LACKS(me, UPPER) -> transfer(me, UPPER)
		:: LACKS(me, LOWER) -> transfer(me, LOWER)
		:: DIFFERS(me, LOWER) -> transfer(me, LOWER)
#ifndef NO_RETURN_LAYERS
		:: DIFFERS(me, UPPER) -> transfer(me, UPPER)
#endif
		:: else -> equal = equal | BIT(me)
		fi
	   }
	:: d_step { (required & BIT(me)) && primary != me -> /* it is dropped */
		required = required & ~BIT(me);
#ifndef NO_RETURN_DROP
		promotable = promotable & ~BIT(me);
#endif
		equal = equal & ~BIT(me);
		flushed = flushed & ~BIT(me)
	   }
	:: d_step { (promotable & BIT(me)) && primary != me -> /* the primary fails */
		promotable = promotable & ~BIT(primary);
#ifndef NO_RETURN_TERM
		awaited = 0;
#endif
		begin_term(me)
	   }
	od
}

init
{
	byte r;
	atomic {
		for (r : 0 .. COPIES - 1) {
			block[AT(r, LOWER)] = 1;
			flush(r);
			run replica(r)
		}
		run serve()
	}
}
