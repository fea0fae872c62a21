/* SPDX-License-Identifier: MIT */
/*
 * Test builds only (ASHLAR_TEST_SWITCHES): leave one rule out, so that the simulator or the store's
 * crash test can show that it notices. In other builds ASH_RULE(x) is the constant true.
 *
 *     if (ASH_RULE(SEAL)) wait_for_seal();
 */
#ifndef ASHLAR_COMMON_BASE_SWITCHES_H
#define ASHLAR_COMMON_BASE_SWITCHES_H

#include <stdbool.h>

/* X(name, what the rule demands) */
#define ASH_RULES(X)                                                                               \
	X(JOIN_PROMISE,                                                                            \
	  "from before the join proposal, the joining copy's acknowledges are needed")             \
	X(LEASE_BOUND,                                                                             \
	  "a lease counts only if the holder has the granter's rows, which come along")            \
	X(LEASE_WAIT, "a new primary waits for the leases that it granted")                        \
	X(LEASE_READ, "a primary with an in-sync peer serves reads only under a lease")            \
	X(READ_CONFIRM,                                                                            \
	  "where the clock may stand still, a read needs a lease asked for after it came")         \
	X(HAND_STOP, "a primary that hands over has stopped before it says so")                    \
	X(HAND_DRAIN, "a primary hands over when the changes that it began have ended")            \
	X(FAILOVER_WAIT, "a new primary beside in-sync peers tells a failover from a handover")    \
	X(KEEP_SURVIVORS, "a failover in a three-replica pool keeps every survivor in sync")       \
	X(RECONCILE, "after a failover the survivors are made equal")                              \
	X(RECONCILE_WAIT, "a new primary serves only after it has made the survivors equal")       \
	X(LOG_OURS, "reconciliation covers changes that only the new primary has")                 \
	X(LOG_THEIRS, "reconciliation covers changes that only a secondary has")                   \
	X(LOG_DRAIN, "a change log is read after the old primary's changes have completed")        \
	X(LOG_STABLE, "a change stays in the log while it is in flight")                           \
	X(LOG_FAILED, "a primary that has given up a change sends no watermark")                   \
	X(SITE_SPREAD, "a rebuild leaves a place for a replica at every site")                     \
	X(SITE_KEEP, "a move keeps the last in-sync replica at a site")                            \
	X(SITE_SPLIT, "when the MDM hears both sides of a site split, one whole site yields")      \
	X(SIDELINE_TWO, "a slow replica is dropped only while two others are in sync")             \
	X(SIDELINE_SITE, "a slow replica stays if it is the last at its site")                     \
	X(SIDELINE_DAMAGED, "a replica with bad blocks does not stand in for a slow one")          \
	X(SIDELINE_HEARD, "a replica on a silent SDS does not stand in for a slow one")            \
	X(SIDELINE_RECALL, "a sidelined replica is resynchronized as soon as its PG needs it")     \
	X(SIDELINE_ONE_UNIT, "only one fault unit of a pool is sidelined at a time")               \
	X(VERDICT_SURVIVORS, "a silent SDS is failed only once the survivors have answered")       \
	X(EXIT_SESSION, "an exit report counts only for the process that it names")                \
	X(EXIT_LEASE, "an exit report ends only the leases of that process")                       \
	X(START_WAIT, "a starting device waits for leases it may have granted before")             \
	X(FENCE_BEGIN, "generation, epoch and path are checked when an operation begins")          \
	X(UNMAP_PRIMARIES, "a fence waits for a failed SDS while a PG has no primary")             \
	X(UNMAP_PEERS, "a fence waits for a failed SDS until its peers know of the failure")       \
	X(FENCE_PATH, "an operation from an older path is refused")                                \
	X(LEASE_REPEATED, "a lease request whose number has been seen before is refused")          \
	X(FENCE_EPOCH, "an operation from an older open is refused")                               \
	X(RANGE_LOCK, "an operation keeps its range lock until its device I/O has ended")          \
	X(HOLD_OVERLAP, "a client never has two overlapping writes in flight")                     \
	X(RESEND, "what a primary has begun is finished on every in-sync copy after a new gen")    \
	X(READ_WAITS, "a read waits for an overlapping write in flight")                           \
	X(ACK_NEEDS_PEER, "no acknowledge without the in-sync peer until the MDM removed it")      \
	X(MAPPING_CHECK, "an SDS refuses a client that has no mapping")                            \
	X(EXPECT_GEN, "apply refuses a PG change with another generation")                         \
	X(INCARNATION, "a device that was opened again holds nothing in sync")                     \
	X(LAST_SET, "a whole-set outage ends only with a member of the last in-sync set")          \
	X(DROP_GONE, "a returning copy drops what was deleted meanwhile")                          \
	X(AL_COVER, "every change of valid blocks is covered by an activity-log entry")            \
	X(AL_RECOVER_U, "recovery marks every hot chunk unsettled")                                \
	X(EVICT_U, "eviction from the activity log journals the unsettled mark")                   \
	X(REGION_COVER, "a further region of a hot chunk is journalled before it changes")         \
	X(REGION_SINCE, "a rebuilt replica compares stamped chunks whole")                         \
	X(RESYNC_UNION, "the resync set has the returner's unsettled chunks too")                  \
	X(RESYNC_HOT, "the resync set has the survivor's unsettled chunks")                        \
	X(STAMP, "changes while a copy is away are stamped")                                       \
	X(RESYNC_LOCK, "resync holds the range lock from read until the target is durable")        \
	X(EQUAL_SINCE,                                                                             \
	  "a chunk counts as equal only if it was not changed since both sides took their marks")  \
	X(PACE, "a step of a resync begins only when the policy of the pool lets it")              \
	X(SHARDS_MARGIN, "a device goes only if every sealed chunk stays readable without it")     \
	X(SHARDS_DRAIN, "a leaving device is deleted only after its last shard has left")          \
	X(SHARDS_CURRENT,                                                                          \
	  "a seal report counts only if it is newer than the holders' last change")                \
	X(SHARDS_COVERAGE,                                                                         \
	  "a seal report counts only for the PGs that the device led at the time")                 \
	X(CUT_PREPARE, "a cut switches only after every SDS has the new heads")                    \
	X(CUT_ALL_HOLD, "a cut is released only after every SDS holds its writes")                 \
	X(CUT_PRIMARIES, "a cut needs the same primary in every PG from switch to publish")        \
	X(RETIRE_DRAINED, "merged layers are retired only after every SDS has emptied them")       \
	X(LAYER_GONE, "a change fails if a replica no longer has its layer")                       \
	X(RETIRE_IN_SYNC, "a merged layer is kept while a stale replica may have data in it")      \
	X(SPLICE_EMPTY, "a layer leaves a run only after every SDS has reported it empty")         \
	X(PRUNE_ALL_PATHS, "a fork drops a chunk only if it is hidden from every reader")          \
	X(PRUNE_FLUSH, "the blocks that hide a fork's chunk are durable before it is dropped")     \
	X(UNDO_MARKS, "a write that is refused for space puts the zero marks back")                \
	X(MARK_TABLE_ZERO, "a mark table is durably zeroed before the journal names it")           \
	X(MARK_MOVE, "an entry moves to or from a mark table within one journal block")            \
	X(SEAL_LABEL, "the label refuses older releases before the first stub or shard")           \
	X(STUB_DIRTY, "every change of a stub leaves it unsettled")                                \
	X(STRIP_COVERED, "a strip needs a stub that shows all of the chunk's data")                \
	X(SHARD_FUA, "a shard is durable before the journal names it")                             \
	X(SHARD_REUSE, "a shard's blocks are reused only after its free record is durable")        \
	X(SHARD_READERS, "a shard's blocks are reused only after its reads have ended")            \
	X(SHARD_VERIFY, "a read of a whole shard is checked against its checksum")                 \
	X(SHARD_GEN_KEPT, "a put never lowers a shard's generation")                               \
	X(DOUBT_RESET, "a put clears the doubt about its shard")                                   \
	X(DOUBT_PUT, "a shard is not doubted while it is being put")                               \
	X(COMPACT_CANCEL, "the compactor gives up a shard that was freed or replaced meanwhile")   \
	X(CELL_ROLLBACK, "recovery rolls back unsealed writes to cells whose data is missing")     \
	X(CELL_DIRTY, "a small chunk that recovery rolls back becomes dirty")                      \
	X(CELL_REUSE, "a cell is reused only after the write that replaced it is sealed")          \
	X(CELL_RETAIN, "a cell is reused only after a label covers the record that freed it")      \
	X(CELL_VERIFY, "a cell that fails the checksum in its entry is never returned")            \
	X(CELL_LABEL, "the label's feature bit is durable before the first small chunk")           \
	X(MOVE_FLUSH, "a relocated chunk's data is durable before its new entry")                  \
	X(MOVE_PAUSE, "no operation on a chunk runs during its relocation")                        \
	X(MOVE_STATE, "a relocation keeps the chunk's stamp and dirty flag")                       \
	X(MOVE_VERIFIED, "a relocation never gives an unverified block a trusted checksum")        \
	X(SEAL, "a first-written block is overwritten only after its seal is durable")             \
	X(FORM_RECORD, "an overwrite has a record in an extent if the primary has cells")          \
	X(FORM_ANCHOR, "an overwrite is anchored if only this replica's journal can undo it")      \
	X(SEAL_ANCHOR, "that seal and its record are not in the journal's last block")             \
	X(SEAL_FUA, "only first writes with FUA are sealed without a flush")                       \
	X(SEAL_PROMPT, "a first write that was reported durable is sealed within milliseconds")    \
	X(ROLLBACK, "recovery rolls back unsealed first writes whose data is missing")             \
	X(REUSE, "a freed extent is reused only after its free record is durable")                 \
	X(ORDER_FLUSH, "metadata is ordered by flush on disks with a volatile cache")              \
	X(TAIL_MOVE, "the journal tail moves only after flushed table writes")                     \
	X(TAIL_SEAL, "the journal tail moves only past sealed first writes")                       \
	X(AL_CARRY, "live activity-log entries are carried forward before the tail moves")         \
	X(ZONE_COVER, "recovery treats every chunk of an open zone as hot")                        \
	X(ZONE_TAIL, "a zone covers no write once the tail is about to pass its record")           \
	X(ZONE_ENTRY, "a zone covers only chunks whose entry is durable")                          \
	X(ZONE_LEAVE, "a zone covers no chunk that is leaving the activity log")                   \
	X(ZONE_STAMP, "a write waits for its stamp if a replica is absent")                        \
	X(ZONE_LABEL, "the label's feature bit is durable before the first zone")                  \
	X(TABLE_WAL, "a table block is written only after the journal records behind it")          \
	X(JOURNAL_PREFIX, "a journal record counts only when all before it are durable")           \
	X(LEAVE_CSUM, "a chunk leaves the activity log only with its checksum page durable")       \
	X(CSUM_DISTRUST, "after a crash the stored checksums of hot chunks may be out of date")    \
	X(CSUM_CURRENT, "a checksum page is not trusted if the disk has lost a later write of it") \
	X(CSUM_CORRUPT, "a block that was found corrupt stays corrupt after a crash")              \
	X(CSUM_REWRITE, "a write of contents that were corrupt waits for its checksums")           \
	X(BAD_EVIDENCE,                                                                            \
	  "an unverified block is not served against another replica's bad mark or checksum")      \
	X(STALE_SOURCE, "a stale replica supplies blocks that match the primary's checksums")      \
	X(CSUM_JOURNAL, "the checksums of a write are in the journal within a second")             \
	X(TAIL_CSUM, "the tail passes journalled checksums only after their page is written")      \
	X(TABLE_DIGEST, "an open compares the tables with the digest in the journal")              \
	X(JOURNAL_BOUND, "the journal must reach the block that the label names")                  \
	X(WITNESS, "after an outage, the other last replicas vouch for bad or unverified blocks")  \
	X(RETURN_REQUIRED, "replicas that are back when a PG restarts receive every change")       \
	X(RETURN_EQUALIZE, "a range is made equal on returned replicas before its first use")      \
	X(RETURN_CATCH_UP, "a late replica is promotable only once it has the ranges in use")      \
	X(CURRENT_UNTIL,                                                                           \
	  "a promotable replica is stale since its departure, not since the outage")               \
	X(MINIMUM_PARK, "a change does not begin in a PG that is below its write minimum")         \
	X(MINIMUM_ACK, "a change is not acknowledged if its PG fell below the minimum meanwhile")  \
	X(MINIMUM_REBUILD, "a PG below its write minimum is rebuilt without a grace period")       \
	X(CRASH_WAIT, "a replica that has crashed waits for a second one that may be starting")    \
	X(RETURN_WARM, "a replica that alone has lost its cache is not promotable")                \
	X(REDO, "a primary redoes the changes that only a returned replica has journalled")        \
	X(SCRUB_VOTE, "in a scrub, a majority of the replicas overrules the primary")              \
	X(SCRUB_SAVE, "a scrub saves a losing version before it overwrites it")                    \
	X(WITNESS_CHANGED, "a witness is not asked for blocks that have changed since it left")    \
	X(STAMP_DEFERRED, "a last replica's first writes leave the evidence for other blocks")     \
	X(ACK_EVIDENCE, "a last replica acknowledges no write that a crash could hide")            \
	X(WITNESS_SERVED, "an unverified block that was served is not replaced from a witness")    \
	X(WITNESS_AWAITED, "a read that needs a witness waits for one that starts late")           \
	X(WITNESS_WARM, "a witness that lost its cache does not overrule a primary that kept it")  \
	X(CSUM_VERIFY, "a read is checked against its stored checksum")                            \
	X(CSUM_TAG, "a stored checksum tells apart blocks that have the same CRC32C")              \
	X(CSUM_PERSIST, "checksums restored after a crash are written back")                       \
	X(CSUM_COMPARE, "an unverified block is compared with its mirror before it is used")       \
	X(CACHE_DATA_FIRST, "a cache line is durable before the table lists it")                   \
	X(CACHE_COMMIT, "a change of the cache's table is durable before it counts")               \
	X(CACHE_UPDATE, "a write that bypasses the cache updates its dirty lines")                 \
	X(CACHE_INVALIDATE, "a write that bypasses the cache drops its clean lines")               \
	X(CACHE_DRAIN_FIRST, "a block is durable on the disk before its line is clean")            \
	X(CACHE_BIND, "lines become dirty only after the label names the cache")                   \
	X(CACHE_UNBIND, "the label names the cache until the last line is clean")                  \
	X(CACHE_PAGES, "checksum pages are written through a write-back cache")                    \
	X(CACHE_VERSIONS, "an outdated block of a cache's table is refused")                       \
	X(CACHE_WARM_IDLE, "clean lines are listed after the last fill and write-back has ended")  \
	X(CACHE_WARM_DIRTY, "the list of clean lines overwrites no dirty line")                    \
	X(CACHE_WARM_FLUSH, "disk and SSD are flushed before the header names the list")           \
	X(CACHE_WARM_LABEL, "the list counts only with the label that the same stop has written")  \
	X(CACHE_WARM_COPIES, "the list counts only if both copies of the label agree")             \
	X(CACHE_WARM_ONCE, "the header forgets the list before any line is written again")         \
	X(CACHE_WARM_TAG, "a block of the list counts only for the stop that wrote it")            \
	X(CACHE_WARM_VERIFY, "a kept line is checked against its listed checksum")                 \
	X(SCRUB_MEDIUM, "scrub and resync read the disk, not the clean lines of its caches")       \
	X(AL_IDLE, "idle chunks leave the activity log, so their checksums survive a crash")       \
	X(PAGE_BOUNDARY, "a disk with zeros across its checksum pages and data is refused")        \
	X(JOIN_LABEL, "the label that ends a resync is replicated before the join")                \
	X(DESCENT, "a disk that was opened in a copy of the cluster is refused")                   \
	X(PEDIGREE_END, "a disk takes no change while its durable label has a pedigree")           \
	X(DISSENT, "a newer map that a possible clone brings does not stop the MDM")               \
	X(LABEL_SEQ, "a device whose label is behind the last reported one is refused")            \
	X(CUT_HOLD, "an SDS holds new writes from the switch until the release")                   \
	X(CUT_EXPIRY, "an expired hold fails the cut")                                             \
	X(CUT_DRAIN, "a cut is confirmed after earlier writes have drained")                       \
	X(CUT_FLUSH, "a cut is confirmed after a flush of all replicas")                           \
	X(LAYER_DISCARD, "a discard writes zero marks over inherited data")                        \
	X(LAYER_INVENTORY, "a resync covers all layers")                                           \
	X(MERGE_LOCK, "a merge excludes client I/O from its chunk")                                \
	X(MERGE_DURABLE, "merged blocks are durable before their sources are dropped")             \
	X(MERGE_ORDER, "merged layers drop their blocks oldest first")                             \
	X(MERGE_ZEROS, "a merge copies zero marks")                                                \
	X(MERGE_ROUTE, "writes bypass a merging head, so that it stays empty")                     \
	X(MERGE_SHADOW, "a write never goes below a layer that has one of its blocks")             \
	X(DOUBT, "a holder frees a dead shard only if it was not put again since the question")    \
	X(SHARD_PUT_ALL, "a put ends when all its shards are durable")                             \
	X(SHARD_RETRY, "a read fails for good only when too many shards are destroyed")            \
	X(SHARD_SPREAD, "a new holder respects the limits together with the holders that stay")    \
	X(MOVE_SPREAD, "each step of a move of several shards respects the placement limits")      \
	X(SHARDS_PENDING, "status and waits count chunks that are underprotected")                 \
	X(SHARD_LEAVING, "a device that is being drained refuses shards")                          \
	X(SHARD_TOMBSTONE, "no shard of a deleted layer is written behind its tombstone")          \
	X(SAME_GEN, "a stub is committed only in the generation in which its job began")           \
	X(SEAL_CHANGES, "a commit leaves the blocks that have changed since its read in place")    \
	X(SEAL_DISCARDS, "a new stub lacks the blocks that were discarded since its read")         \
	X(RESEAL_PERSISTS, "writes cancel no repair, recode or fold")                              \
	X(SHARD_STRIPES, "damaged shards still supply their intact blocks")                        \
	X(SHARD_DOUBT, "recent shards are verified when their holder has restarted")               \
	X(SHARD_SALVAGE, "the readable blocks of a damaged chunk regain their redundancy")         \
	X(STUB_FIRST, "an overlay is stripped only after every replica has the stub")              \
	X(TWIN_FIRST, "a stub's blocks are cleared before the blocks that hide them")              \
	X(UNSEAL_FLUSH, "the blocks that hide a stub are durable before it is dropped")            \
	X(STUB_SHADOW, "a write never goes below a stub that has one of its blocks")               \
	X(STUB_MARKS, "a merge keeps the zero marks that hide the target's stub")                  \
	X(STUB_DRAINED, "a merged layer is empty only when its stubs are gone")                    \
	X(STUB_LIST, "a listing covers sealed chunks")                                             \
	X(STUB_LEASE, "a sealed read fails only under a lease requested after the failure")        \
	X(STUB_LOG, "stubs and strips enter the change log")                                       \
	X(STUB_INVENTORY, "a resync covers stubs")                                                 \
	X(STUB_ORDER, "a resync sends stubs first, and drops stubs last")                          \
	X(MERGE_POSTPONE, "a merge waits for unavailable shards")                                  \
	X(MERGE_CERTAIN, "a merge gives up no block whose read errors may be temporary")           \
	X(MERGE_PRUNE, "a merge first frees the stubs that its run hides")                         \
	X(PRUNE_WITNESS, "nothing is freed as hidden while a witness may revoke what hides it")    \
	X(MERGE_FOLD, "a merge keeps sealed blocks sealed")                                        \
	X(FOLD_CHANGES, "a fold leaves later changes of its sources in place")                     \
	X(FOLD_MARKS, "a fold leaves the zero marks and bad blocks of its sources in place")       \
	X(FOLD_ORDER, "a fold clears superseded blocks oldest first")                              \
	X(COMMIT_GOAL, "a stub is committed only if it suits the pool's current settings")         \
	X(SCAN_COMMITS, "a seal report counts the commits that older maps have allowed")           \
	X(CHECK_READY, "only a ready, reconciled primary calls a shard dead")                      \
	X(NOT_BLOCKED, "a primary whose own change has failed calls no shard dead")                \
	X(CHECK_GEN, "a primary calls no shard of a later generation dead")                        \
	X(CHECK_BUSY, "no shard of a chunk with a running job is called dead")                     \
	X(CHECK_LOCK, "no shard of a chunk with a change in flight is called dead")                \
	X(LAYOUT_FENCE, "a row counts only with the map in which its PG has these chunks")         \
	X(LAYOUT_OPS, "operations in flight follow their chunks into another PG")                  \
	X(LAYOUT_DIRTY, "a client's unflushed writes follow their chunks into another PG")         \
	X(FOLD_EQUAL, "a migration ends only when its PGs have the replicas of the target's")      \
	X(REPLICA_EXCLUSIVE, "only a volume's only client reads from secondaries")                 \
	X(REPLICA_PERMIT, "a permit waits for the changes of other opens")                         \
	X(REPLICA_MAPPING, "a permit ends when its mapping changes")                               \
	X(REPLICA_NEWEST, "no secondary is read while a reply is newer than the map")              \
	X(REPLICA_OVERLAP, "a read of an unfinished write goes to the primary")                    \
	X(REPLICA_OVERTAKEN, "a secondary's reply is void if a write began meanwhile")             \
	X(REPLICA_MAP, "a secondary serves reads only with its writers' map")                      \
	X(REPLICA_SEALED, "a secondary leaves sealed blocks to the primary")                       \
	X(REPLICA_TARGET, "a replication target is read only at its primaries")                    \
	X(REPLICA_DEPARTED, "a new open's write waits for a dropped secondary's lease")            \
	X(REPLICA_BUILDING, "a secondary also needs the lease of a replica being built")           \
	X(REPLICA_JOIN, "a join waits for secondaries that have not heard of the build")           \
	X(SPARE_ONCE, "a spare that a rebuild has used is not reserved again")                     \
	X(FLUSH_PEERS, "a flush reaches every copy")                                               \
	X(SCOPE_LOCAL, "a scoped flush reaches the local devices that its volume has changed")     \
	X(SCOPE_REMOTE, "a scoped flush reaches the secondaries that its volume has changed")      \
	X(SCOPE_VTREE, "a scoped flush covers background changes of its vtree")                    \
	X(SCOPE_OVERTAKEN, "a change that completes during a device's round needs the next one")   \
	X(SCOPE_ROWS, "a full flush follows each new row of a primary")                            \
	X(SCOPE_JOIN, "a full flush follows the promise to a joining replica")                     \
	X(SCOPE_LAYOUT, "a full flush follows a split, fork or fold")                              \
	X(SCOPE_STARTUP, "flushes are full while a new primary starts")                            \
	X(SCOPE_SKIPPED, "flushes are full until one has reached every disk that counts")          \
	X(SCOPE_INCARNATION, "a reopened device refuses a scoped flush of its earlier opening")    \
	X(SCOPE_AHEAD, "a scoped flush becomes full if a secondary has newer rows")                \
	X(FLUSH_WHOLE, "a client that shares a volume flushes what others have written, too")      \
	X(RELAY_PATH, "what was sent by way of another SDS is sent again only with a higher path") \
	X(PLAINTEXT_REFUSED, "an SDS that requires encryption refuses a sender that cannot")       \
	X(POLICY_SESSIONS, "an SDS closes the incoming connections that a new policy rules out")   \
	X(POLICY_CLIENT, "a client closes the connections that new keys or policies rule out")     \
	X(RELAY_FIRST_HOP, "an SDS that requires encryption checks a relayed request's first hop") \
	X(RELAY_SECOND_HOP, "a request that arrives encrypted is relayed encrypted")               \
	X(SHARE_TOLD, "a client that had a volume alone is told when a second one gets it")        \
	X(COLD_FLUSH, "a flush fails where every cache that held unflushed writes was lost")       \
	X(CLIENTS_WORD,                                                                            \
	  "of two servers that do not hear each other, the one leaves that fewer clients reach")   \
	X(RECOVER_ALL, "an MDM goes on alone only when nobody knows of changes that it lacks")

enum ash_rule {
#define ASH_RULE_ENUM(name, text) ASH_RULE_##name,
	ASH_RULES(ASH_RULE_ENUM)
#undef ASH_RULE_ENUM
		ASH_RULE_COUNT
};

#ifdef ASHLAR_TEST_SWITCHES
/* Set by the test before anything starts; process-wide. */
extern bool ash_rule_left_out[ASH_RULE_COUNT];
#define ASH_RULE(name) (!ash_rule_left_out[ASH_RULE_##name])
#else
#define ASH_RULE(name) true
#endif

/* Text of a rule, and look-up by name (-1 unknown); in every build. */
const char *ash_rule_name(int rule);
const char *ash_rule_text(int rule);
int ash_rule_find(const char *name);

#endif
