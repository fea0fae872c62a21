/* SPDX-License-Identifier: MIT */
/* The log commands of the attachments feature, and what they share with other commands. */
#ifndef ASHLAR_MDM_CORE_APPLY_ATTACHMENTS_H
#define ASHLAR_MDM_CORE_APPLY_ATTACHMENTS_H

#include "mdm/core/apply/apply.h"

#define MDM_LABEL_KEY_MAX 127
#define MDM_LABEL_VALUE_MAX 255
#define MDM_LABELS_MAX 16		   /* per volume */
#define MDM_LABELS_TOTAL_BYTES (16u << 20) /* of all volumes; the map must fit in one frame */

MDM_VERB(map_move);
MDM_VERB(volume_label);

/* apply_labels.c */
/* Checks the syntax and count, and that no key repeats. */
struct ash_error mdm_labels_check(const struct mdm_state *st, Pb__VolumeLabel *const *labels,
				  size_t count);
/* Adds or replaces labels. The caller touches @vol. Return: true if something changed. */
bool mdm_labels_set(Pb__Volume *vol, Pb__VolumeLabel *const *labels, size_t count);
/* An upper bound on their encoded size. */
size_t mdm_labels_bytes(Pb__VolumeLabel *const *labels, size_t count);

/* apply_map_mode.c: the fields read_only and exclusive of CmdMapSet */
struct ash_error mdm_map_mode_check(const struct mdm_state *st, const Pb__Mapping *m,
				    const Pb__CmdMapSet *c);
void mdm_map_mode_apply(struct mdm_state *st, Pb__Mapping *m, const Pb__CmdMapSet *c);

/* apply_map.c */
/* If @m was ever opened, has every SDS confirm that it knows this change and has drained its I/O.
 */
void mdm_mapping_fence(struct mdm_state *st, const Pb__Mapping *m);

#endif
