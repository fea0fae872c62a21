/* SPDX-License-Identifier: MIT */
/* The log commands of the targets feature, and what they share with other commands. */
#ifndef ASHLAR_MDM_CORE_APPLY_TARGETS_H
#define ASHLAR_MDM_CORE_APPLY_TARGETS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/state/targets/targets.h"

#define MDM_RESERVATIONS_PREFIX "ashlar-reservations-" /* and the id of a published volume */

MDM_VERB(target_node);
MDM_VERB(target_move);
MDM_VERB(target_state);
MDM_VERB(publish);
MDM_VERB(unpublish);
MDM_VERB(floating_portal);
MDM_VERB(floating_state);
MDM_VERB(host_group);
MDM_VERB(publication);

#define MDM_TARGET_EVENT(st, severity, code, target, ...)                                          \
	mdm_replication_event(st, PB__SEVERITY__SEV_##severity, code,                              \
			      (target)->reservations ? "volume" : "host-group",                    \
			      mdm_target_label(st, target), __VA_ARGS__)

/* apply_target.c */
/* For a command that changes nodes or publications. */
Pb__Targets *mdm_targets_edit(struct mdm_state *st);
/* Maps the units of @pub, unless suspended, to @sdc alone, and fences the former owner. */
void mdm_publication_assign(struct mdm_state *st, Pb__Publication *pub, uint64_t sdc);
/* The node for a new target; NULL if none is up. @group may be NULL. */
const Pb__TargetNode *mdm_target_place(const struct mdm_state *st, const Pb__Publication *target,
				       const Pb__HostGroup *group);
/* Refuses a voluntary move whose fence could not complete. */
struct ash_error mdm_check_movable(const struct mdm_state *st, const Pb__Publication *target);
struct ash_error mdm_no_such_target_node(const struct mdm_state *st, uint64_t sdc);

/* apply_publish.c */
struct ash_error mdm_not_published(const struct mdm_state *st, uint64_t volume);
/* Sets uuid and target_name from the system, the protocol and @pub->volume. */
void mdm_publication_set_identity(const struct mdm_state *st, Pb__Publication *pub);
/* Removes stale publications and orphan reservation volumes. */
void mdm_publications_sweep(struct mdm_state *st);

/* apply_publication.c */

/* apply_host_group.c */
struct ash_error mdm_no_such_host_group(uint64_t id);

/* apply_lun.c */
/* Whether @c->volume can join @group with the number that @c asks for. */
struct ash_error mdm_check_lun(const struct mdm_state *st, const Pb__HostGroup *group,
			       const Pb__CmdPublish *c);
/* Sets host_group, lun and reused of the new @pub. */
void mdm_lun_assign(const struct mdm_state *st, Pb__HostGroup *group, const Pb__CmdPublish *c,
		    Pb__Publication *pub);
/* @pub leaves its group. */
void mdm_lun_retire(const struct mdm_state *st, const Pb__Publication *pub);
/* Retires the next fresh number, which a publication that an MDM restore lost may have had. */
void mdm_lun_retire_next(const struct mdm_state *st, Pb__HostGroup *group);

/* apply_hosts.c */
/* Initiators to add to a target, or to replace there. */
struct mdm_hosts {
	Pb__TargetProtocol protocol;
	Pb__Initiator *const *initiators;
	size_t count;
	bool insecure;
};

/* @target is NULL if it has yet to be created. */
struct ash_error mdm_check_hosts(const struct mdm_state *st, const Pb__Publication *target,
				 const struct mdm_hosts *hosts);
void mdm_hosts_add(struct mdm_state *st, Pb__Publication *target, const struct mdm_hosts *hosts);
/* The first of @names that @target lacks, or NULL. */
const char *mdm_hosts_missing(const Pb__Publication *target, char *const *names, size_t count);
void mdm_hosts_remove(struct mdm_state *st, Pb__Publication *target, char *const *names,
		      size_t count);

/* apply_initiator.c */
/* Whether a valid @initiator needs the feature target-options. */
bool mdm_initiator_needs_options(const Pb__Initiator *initiator);
struct ash_error mdm_check_initiator(Pb__TargetProtocol protocol, const Pb__Initiator *initiator);

#endif
