/* SPDX-License-Identifier: MIT */
/*
 * Who may serve a placement group? Rows, leases, joins, hand-overs, restarts; no data.
 *
 * There is no clock. A lease ends at any time, and what its granter has booked for it ends with it:
 * sooner than in any system whose clocks drift as allowed. A row reaches a server at any time, from
 * the MDM or from another server; rows in between may be missed. A server is declared failed at any
 * time, whether it is or not.
 */
#ifndef COPIES
#define COPIES 3 /* 2 or 3 */
#endif
#ifndef GENS
#define GENS 5 /* how often the row changes */
#endif
#ifndef CRASHES
#define CRASHES 0
#endif
#ifndef KEEP
#define KEEP 0 /* 1: a three-replica pool, whose failover keeps every survivor in sync */
#endif
#define NOBODY COPIES
#define BIT(r) (1 << (r))
#define ALL (BIT(COPIES) - 1)

typedef Row {
	byte gen;
	byte primary;
	byte handover;	   /* who shall be primary next */
	byte insync;	   /* sets have one bit for each copy */
	byte building;
	byte shrunk;	   /* gen at which a copy last ceased to be in sync; only with KEEP */
	byte left[COPIES]; /* gen at which a copy ceased to be in sync; 0 = it is, or never was */
}
Row mdm;	  /* as committed */
Row see[COPIES];  /* as each server knows it; gen 0 = not at all */
byte last;	  /* the last set in sync, while nobody serves */

bool up[COPIES];
bool known[COPIES]; /* to the MDM, with the present opening of its device */
byte crashes;

byte granted[COPIES]; /* who holds a lease of this server that counts */
byte noted[COPIES];   /* whose leases have to end before this server may lead */
byte waits[COPIES];   /* the same, now that it leads; not ready before it is empty */
bool ready[COPIES];
byte promised[COPIES]; /* the joining copy, which counts as in sync */
bool handed[COPIES];   /* the MDM was told that it has stopped */

byte join_gen, joining, hand_gen; /* proposals on their way, by their gen; 0 = none */

#define LEADS(r) (up[r] && see[r].primary == r)
#define BEGINS(r) (LEADS(r) && ready[r] && !handed[r])
/* Does r do without g, or have its lease, or its acknowledge? */
#define SPARES(r, g) (g == r || !((see[r].insync | promised[r]) & BIT(g)))
#define LEASED(r, g) (SPARES(r, g) || granted[g] & BIT(r))
#define ACKED(r, g) (SPARES(r, g) || (up[g] && see[g].gen == see[r].gen))
#if COPIES == 3
#define EACH(what, r) (what(r, 0) && what(r, 1) && what(r, 2))
#define LEFT(row, gen) (LEFT1(row, 0, gen) | LEFT1(row, 1, gen) | LEFT1(row, 2, gen))
#define TWO_SERVE (CLASH(0, 1) || CLASH(0, 2) || CLASH(1, 2))
#else
#define EACH(what, r) (what(r, 0) && what(r, 1))
#define LEFT(row, gen) (LEFT1(row, 0, gen) | LEFT1(row, 1, gen))
#define TWO_SERVE CLASH(0, 1)
#endif
#define LEFT1(row, r, since) (row.left[r] > since -> BIT(r) : 0)
#define ONE(set) (((set) & ((set) - 1)) == 0)
#define FIRST(set) ((set) & 1 -> 0 : ((set) & 2 -> 1 : 2))

#ifdef NO_LEASE_READ
#define READS(r) BEGINS(r)
#else
#define READS(r) (BEGINS(r) && EACH(LEASED, r))
#endif
#define WRITES(r) (BEGINS(r) && EACH(ACKED, r))
#define CLASH(a, b) ((READS(a) && (READS(b) || WRITES(b))) || (READS(b) && WRITES(a)))

/* A grant counts if the holder has every row that the granter acts on. */
#ifdef NO_LEASE_BOUND
#define BOUND(holder, granter) true
#else
#define BOUND(holder, granter) (see[holder].gen >= see[granter].gen)
#endif

#ifdef NO_START_WAIT
byte forgot[COPIES]; /* leases granted by an earlier process */
#define BOOKED(r) (granted[r] & ~forgot[r])
#else
#define BOOKED(r) granted[r]
#endif

/* ---------------------------------------------------------------- the MDM's row */

inline leave(set)
{
	mdm.left[0] = ((set) & 1 -> mdm.gen + 1 : mdm.left[0]);
	mdm.left[1] = ((set) & 2 -> mdm.gen + 1 : mdm.left[1]);
#if COPIES == 3
	mdm.left[2] = ((set) & 4 -> mdm.gen + 1 : mdm.left[2]);
#endif
	mdm.shrunk = (KEEP -> mdm.gen + 1 : 0);
	mdm.insync = mdm.insync & ~(set) /* last: the set may be made of it */
}

inline lose(r)
{
	if
	:: mdm.insync == BIT(r) ->
		last = mdm.insync;
		leave(BIT(r));
		mdm.primary = NOBODY;
		mdm.handover = NOBODY
	:: mdm.insync & BIT(r) && mdm.insync != BIT(r) ->
		leave(BIT(r));
		if
		:: mdm.primary == r ->
			mdm.primary = FIRST(mdm.insync);
			mdm.handover = NOBODY;
			leave((KEEP -> 0 : mdm.insync & ~BIT(mdm.primary)))
		:: else -> mdm.handover = (mdm.handover == r -> NOBODY : mdm.handover)
		fi
	:: !(mdm.insync & BIT(r))
	fi;
	mdm.building = mdm.building & ~BIT(r);
	mdm.gen++
}

/* ---------------------------------------------------------------- a server's view of it */

/* Who may have led since the row that r has, and may still read under a lease of r? */
#ifdef NO_UNHEARD_WAIT
#define LED_SINCE(r, row) (see[r].insync & ~row.insync)
#else
#define LED_SINCE(r, row) ((see[r].insync | LEFT(row, see[r].gen)) & ~row.insync)
#endif
#ifdef NO_STOPPED_WAIT
#define LED(r) (see[r].primary == r)
#else
#define LED(r) (see[r].primary == r && !handed[r])
#endif

#ifdef NO_FAILOVER_WAIT
#define HANDED(r, row) (see[r].gen && !ONE(row.insync))
#else
#define HANDED(r, row) (see[r].gen && !ONE(row.insync) && row.shrunk == see[r].shrunk)
#endif

inline hear(r, row)
{
#ifndef NO_LEASE_WAIT
	noted[r] = noted[r] | (BOOKED(r) & (see[r].gen -> LED_SINCE(r, row) : ALL));
#endif
	if
	:: row.primary == r && !LED(r) ->
		waits[r] = (HANDED(r, row) -> 0 : noted[r]);
		ready[r] = waits[r] == 0
	:: row.primary != r ->
		waits[r] = 0;
		ready[r] = 0
	:: else
	fi;
	see[r].gen = row.gen;
	see[r].primary = row.primary;
	see[r].handover = row.handover;
	see[r].insync = row.insync;
	see[r].building = row.building;
	see[r].shrunk = row.shrunk;
	see[r].left[0] = row.left[0];
	see[r].left[1] = row.left[1];
#if COPIES == 3
	see[r].left[2] = row.left[2];
#endif
	promised[r] = 0;
	handed[r] = 0
}

inline lease_over(holder, granter)
{
	noted[granter] = noted[granter] & ~BIT(holder);
	waits[granter] = waits[granter] & ~BIT(holder);
	ready[granter] = ready[granter] || (LEADS(granter) && waits[granter] == 0)
}

/* What r and another server have to do with each other. */
#define HEARS_FROM(r, a) (up[r] && see[r].gen && up[a] && see[a].gen > see[r].gen)
/* Who has just started has no map, and grants nothing, before the MDM knows of it. */
#define GRANTS(r, a)                                                                               \
	(see[r].gen && LEADS(a) && BOUND(a, r) &&                                                       \
	 (!(granted[r] & BIT(a)) || (noted[r] | waits[r]) & BIT(a)))
#define PROPOSES(r, a)                                                                             \
	(BEGINS(r) && see[r].handover == NOBODY && !promised[r] && see[r].building & BIT(a) &&     \
	 up[a] && see[a].gen == see[r].gen)

inline grant(r, a)
{
	/* A new lease: what was noted for an older one runs out. */
	granted[r] = granted[r] | BIT(a);
	lease_over(a, r)
}

inline propose(r, a)
{
	join_gen = see[r].gen;
	joining = a;
#ifndef NO_JOIN_PROMISE
	promised[r] = BIT(a)
#endif
}

inline forget(r, a)
{
	granted[a] = granted[a] & ~BIT(r);
	lease_over(r, a)
}

#define MAY_CHANGE (mdm.gen < GENS)

proctype server(byte r; byte a; byte b)
{
end:	do
	:: d_step { up[r] && known[r] && see[r].gen < mdm.gen -> hear(r, mdm) }
	:: d_step { HEARS_FROM(r, a) -> hear(r, see[a]) }
	:: d_step { GRANTS(r, a) -> grant(r, a) }
	:: d_step { granted[r] & BIT(a) -> granted[r] = granted[r] & ~BIT(a); lease_over(a, r) }
	:: d_step { PROPOSES(r, a) -> propose(r, a) }
#if COPIES == 3
	:: d_step { HEARS_FROM(r, b) -> hear(r, see[b]) }
	:: d_step { GRANTS(r, b) -> grant(r, b) }
	:: d_step { granted[r] & BIT(b) -> granted[r] = granted[r] & ~BIT(b); lease_over(b, r) }
	:: d_step { PROPOSES(r, b) -> propose(r, b) }
#endif
	/* It shall hand over, and nothing that it began is left. */
	:: d_step { BEGINS(r) && see[r].handover != NOBODY ->
		hand_gen = see[r].gen;
#ifndef NO_HAND_STOP
		handed[r] = 1
#endif
	   }
	/* Its process ends, and another begins. */
	:: d_step { up[r] && crashes < CRASHES ->
		crashes++;
		up[r] = 0;
		known[r] = 0;
		see[r].gen = 0;
		see[r].primary = NOBODY;
		see[r].handover = NOBODY;
		see[r].insync = 0;
		see[r].building = 0;
		see[r].shrunk = 0;
		promised[r] = 0;
		handed[r] = 0;
		ready[r] = 0;
		waits[r] = 0;
		noted[r] = 0;
		forget(r, a);
#if COPIES == 3
		forget(r, b)
#endif
	   }
	:: d_step { !up[r] ->
		up[r] = 1;
#ifdef NO_START_WAIT
		forgot[r] = granted[r];
#endif
		noted[r] = BOOKED(r)
	   }

	/* What the MDM makes of it. */
	:: d_step { MAY_CHANGE && up[r] && !known[r] -> known[r] = 1; lose(r) }
	:: d_step { MAY_CHANGE && (mdm.insync | mdm.building) & BIT(r) -> lose(r) }
	:: d_step { MAY_CHANGE && known[r] && mdm.primary == NOBODY && last & BIT(r) ->
		last = 0;
		mdm.primary = r;
		mdm.insync = BIT(r);
		mdm.left[r] = 0;
		mdm.building = mdm.building & ~BIT(r);
		mdm.gen++
	   }
	:: d_step { MAY_CHANGE && known[r] && mdm.primary != NOBODY &&
		    !((mdm.insync | mdm.building) & BIT(r)) ->
		mdm.building = mdm.building | BIT(r);
		mdm.gen++
	   }
#if COPIES == 3
	/* Two are enough: it is no part of the group any more, and would come back as a new one. */
	:: d_step { MAY_CHANGE && known[r] && mdm.primary != r && !(mdm.building & BIT(r)) &&
		    (mdm.left[r] || mdm.insync == ALL) && !ONE(mdm.insync) ->
		mdm.insync = mdm.insync & ~BIT(r);
		mdm.left[r] = 0;
		mdm.handover = (mdm.handover == r -> NOBODY : mdm.handover);
		mdm.gen++
	   }
#endif
	:: d_step { MAY_CHANGE && mdm.insync & BIT(r) && mdm.primary != r && mdm.handover != r ->
		mdm.handover = r;
		mdm.gen++
	   }
	od
}

/* Copy 1 leads, copy 0 is in sync, copy 2 is being built; with KEEP it is in sync too. */
#define START (KEEP -> ALL : 3)
inline begin(r)
{
	see[r].gen = 1;
	see[r].primary = 1;
	see[r].handover = NOBODY;
	see[r].insync = START;
	see[r].building = ALL & ~START;
	up[r] = 1;
	known[r] = 1
}

init
{
	d_step {
		begin(0);
		begin(1);
#if COPIES == 3
		begin(2);
#endif
		ready[1] = 1;
		mdm.gen = 1;
		mdm.primary = 1;
		mdm.handover = NOBODY;
		mdm.insync = START;
		mdm.building = ALL & ~START
	}
	atomic {
#if COPIES == 3
		run server(0, 1, 2);
		run server(1, 0, 2);
		run server(2, 0, 1)
#else
		run server(0, 1, 0);
		run server(1, 0, 0)
#endif
	}
end:	do
	:: TWO_SERVE -> assert(false)
	/* Proposals arrive, maybe late, and are decided on. */
	:: d_step { MAY_CHANGE && join_gen ->
		if
		:: join_gen == mdm.gen && mdm.building & BIT(joining) && known[joining] ->
			mdm.building = mdm.building & ~BIT(joining);
			mdm.insync = mdm.insync | BIT(joining);
			mdm.left[joining] = 0;
			mdm.gen++
		:: else
		fi;
		join_gen = 0;
		joining = 0
	   }
	:: d_step { MAY_CHANGE && hand_gen ->
		if
		:: hand_gen == mdm.gen && mdm.handover != NOBODY ->
			mdm.primary = mdm.handover;
			mdm.handover = NOBODY;
			mdm.gen++
		:: else
		fi;
		hand_gen = 0
	   }
	/* A promise without an answer is ended by a new generation. */
	:: d_step { MAY_CHANGE && mdm.primary != NOBODY && !join_gen && !hand_gen ->
		mdm.handover = NOBODY;
		mdm.gen++
	   }
	od
}
