/* SPDX-License-Identifier: MIT */
/*
 * The attribute tables applied to commands and stored objects: the MDM's checks, defaults and
 * copying. A name is that of a row, or "rebuild.concurrent" for a member.
 */
#ifndef ASHLAR_COMMON_ATTR_SETTINGS_H
#define ASHLAR_COMMON_ATTR_SETTINGS_H

#include "common/attr/field.h"
#include "common/attr/tables.h"
#include "common/base/gate.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* In the order of pb.PolicyKind. */
#define ASH_POLICY_KINDS "unlimited|limit-concurrent|favor-app|dynamic|latency-target|share"

/* The tables that the MDM enforces. Ends with NULL. */
extern const struct ash_attr_table *const ash_enforced_tables[];

/*
 * Checks the numbers, choices and feature gates of every row that leads into @cmd. A 0 is left to
 * the command's own check. For the leader only: the result may differ between releases.
 */
struct ash_error ash_settings_check(const Pb__Command *cmd, struct ash_gate_set features);
/* The same for the rows whose path begins with a slash. */
struct ash_error ash_settings_check_request(const Pb__Request *req, struct ash_gate_set features);
/* Fails if a row of @table leads into a request, but the MDM does not enforce the table. */
struct ash_error ash_settings_verify(const struct ash_attr_table *table);
/* Sets the named ASH_ATTR_ALWAYS_SENT values of @cmd to their defaults. Ignores other names. */
void ash_settings_reset(Pb__Command *cmd, char *const *names, size_t count);

/*
 * The next two skip rows with ASH_ATTR_STORED_BY_CODE. Their results are part of the log's meaning,
 * so a released default must never change.
 */

/* Stores the defaults in a new object. A gated field stays 0, which stands for its default. */
void ash_settings_init(const struct ash_attr_table *table, void *stored);
/* Copies what is given in @body, the member @command of pb.Command, to the object. */
void ash_settings_store(const struct ash_attr_table *table, const char *command, const void *body,
			void *stored);

/* Sets the members of @message that apply to the choice with index @choice to their defaults. */
void ash_members_init(const struct ash_attr *members, uint64_t choice, void *message);

/* These return numbers in the unit of the field. An unknown name ends the process. */
const struct ash_attr *ash_setting_row(const struct ash_attr_table *table, const char *name);
uint64_t ash_setting_default(const struct ash_attr_table *table, const char *name);
/* The number in effect: the stored one, or the default. */
uint64_t ash_setting(const struct ash_attr_table *table, const char *name, const void *stored);

#endif
