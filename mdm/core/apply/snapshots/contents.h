/* SPDX-License-Identifier: MIT */
/* The feature "imports": replacing a volume's contents, and the flag of incomplete copies. */
#ifndef ASHLAR_MDM_CORE_APPLY_CONTENTS_H
#define ASHLAR_MDM_CORE_APPLY_CONTENTS_H

#include "mdm/core/apply/snapshots/vtree.h"

/* ---------------------------------------------------------------- apply_contents.c */

/* Lets a transfer fail before it has copied anything. */
struct ash_error mdm_check_replaceable(const struct mdm_state *st, const Pb__Volume *vol);
/* The size of the volume in @pool that the transfer @owner is replacing, or 0. */
uint64_t mdm_replaced_bytes(const struct mdm_state *st, uint64_t owner, uint64_t pool);
/* Checks the feature's fields of a revert whose volume and source exist. */
struct ash_error mdm_check_new_contents(const struct mdm_state *st, const Pb__CmdRevert *c);
/* Fails if a data loss was accepted while the temporary volume @vol was being filled. */
struct ash_error mdm_check_undamaged(const Pb__Volume *vol);
/* Makes a temporary volume an ordinary one. A clone then shares only its blocks with its source. */
void mdm_volume_publish(struct mdm_state *st, Pb__Volume *vol);
/* Moves @vol, whose layer is in the vtree of @source already. Its snapshots stay behind. */
void mdm_volume_join_vtree(struct mdm_state *st, Pb__Volume *vol, const Pb__Volume *source);

/* ---------------------------------------------------------------- apply_incomplete.c */

struct ash_error mdm_check_set_incomplete(const struct mdm_state *st, const Pb__Volume *vol,
					  Pb__Toggle value);
/* May @vol get incomplete contents? */
struct ash_error mdm_check_takes_incomplete(const struct mdm_state *st, const Pb__Volume *vol);
/* Call once a user's volume has new contents. Raises an event if they are incomplete. */
void mdm_report_if_incomplete(struct mdm_state *st, const Pb__Volume *vol);

#endif
