/* SPDX-License-Identifier: MIT */
/*
 * An option that names an existing object also takes id:N, or the object's real name
 * (common/base/real_name.h). Both become the stored name before the verb runs.
 */
#ifndef ASHLAR_CLI_CORE_RESOLVE_H
#define ASHLAR_CLI_CORE_RESOLVE_H

#include "cli/core/cli.h"

/*
 * The kind of object that @o names, such as "volume"; "kind" if the verb's --kind decides. NULL for
 * a new name, or something without an id.
 */
const char *cli_referent(const struct cli_verb *verb, const struct cli_opt *o);
/* Whether @text is for cli_resolve() instead of the check of a name. */
bool cli_needs_resolving(const struct cli_verb *verb, const struct cli_opt *o, const char *text);
/* Asks the MDM only if an option needs it. */
struct ash_error cli_resolve(struct cli_args *a);
/* Looks up the objects that @option names. @ret_ids has room for one id per value. */
struct ash_error cli_resolve_ids(const struct cli_args *a, const char *option, uint64_t *ret_ids);
/* Has the MDM refuse changes unless volume @id is named @name, which must outlive @a. */
void cli_expect_volume(struct cli_args *a, char *name, uint64_t id);

#endif
