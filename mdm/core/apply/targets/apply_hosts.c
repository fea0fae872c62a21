// SPDX-License-Identifier: MIT
/* The list of initiators of a published volume or a host group. */
#include <string.h>
#include <strings.h>

#include "common/base/clean.h"
#include "common/map/targets/nvme_tls.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/gate.h"

/* Return: its index, or @target->n_initiators. */
static size_t find_initiator(const Pb__Publication *target, const char *name)
{
	int (*compare)(const char *, const char *) =
		target->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? strcasecmp : strcmp;
	size_t i = 0;

	while (i < target->n_initiators && compare(target->initiators[i]->name, name) != 0)
		i++;
	return i;
}

/* A new secret leaves a known initiator's other settings as they are. The result borrows. */
static Pb__Initiator with_kept_settings(const Pb__Publication *target,
					const struct mdm_hosts *hosts, size_t index)
{
	Pb__Initiator initiator = *hosts->initiators[index];
	size_t at = target ? find_initiator(target, initiator.name) : 0;

	if (!target || at == target->n_initiators || !initiator.secret.len || hosts->insecure ||
	    ash_host_uses_tls(hosts->protocol, &initiator))
		return initiator;
	if (!*initiator.user)
		initiator.user = target->initiators[at]->user;
	if (!*initiator.target_user)
		initiator.target_user = target->initiators[at]->target_user;
	if (!initiator.target_secret.len)
		initiator.target_secret = target->initiators[at]->target_secret;
	return initiator;
}

static bool changes_secret(Pb__TargetProtocol protocol, const Pb__Initiator *old,
			   const Pb__Initiator *next)
{
	return (next->secret.len || ash_host_uses_tls(protocol, old)) &&
	       (old->secret.len != next->secret.len ||
		memcmp(old->secret.data, next->secret.data, old->secret.len) != 0);
}

/* @old is NULL for a new host. */
static struct ash_error check_tls(const struct mdm_state *st, const struct mdm_hosts *hosts,
				  const Pb__Initiator *old, const Pb__Initiator *next)
{
	if (ash_host_uses_tls(hosts->protocol, next))
		return mdm_gate_require(st, ASH_GATE_ENCRYPTION, "a TLS key");
	if (!old || !ash_host_uses_tls(hosts->protocol, old) || hosts->insecure)
		return ash_error_ok();
	return ash_error_invalid("initiators",
				 "initiator %s has a TLS key; give it a new one, or let it connect "
				 "without encryption with --insecure",
				 next->name);
}

static bool is_among(const struct mdm_hosts *hosts, const char *name)
{
	for (size_t i = 0; i < hosts->count; i++)
		if (strcmp(hosts->initiators[i]->name, name) == 0)
			return true;
	return false;
}

/* The first host with TLS, or the first without, needs a node with that kind of portal. */
static struct ash_error check_portals(const struct mdm_state *st, const Pb__Publication *target,
				      const struct mdm_hosts *hosts)
{
	static const Pb__Publication none = PB__PUBLICATION__INIT;
	const Pb__Publication *old = target ? target : &none;
	ash_auto_free Pb__Initiator **list =
		ash_xcalloc(old->n_initiators + hosts->count, sizeof(void *));
	const Pb__HostGroup *group = mdm_host_group(st, old->volume);
	Pb__Publication next = none;
	bool adds_tls, adds_plain;

	next.protocol = hosts->protocol;
	next.initiators = list;
	for (size_t i = 0; i < old->n_initiators; i++)
		if (!is_among(hosts, old->initiators[i]->name))
			list[next.n_initiators++] = old->initiators[i];
	for (size_t i = 0; i < hosts->count; i++)
		list[next.n_initiators++] = hosts->initiators[i];
	adds_tls = ash_target_has_hosts(&next, true) && !ash_target_has_hosts(old, true);
	adds_plain = ash_target_has_hosts(&next, false) && !ash_target_has_hosts(old, false);
	/* Without any node, the outcome stays that of releases without TLS. */
	if ((!adds_tls && !(adds_plain && target && mdm_target_place(st, target, group))) ||
	    mdm_target_place(st, &next, group))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE, "no target node that is up has the portals for these hosts: a TLS key "
			     "needs a TLS portal, and other hosts need a plain one; see "
			     "`ashlar target list-nodes`");
}

struct ash_error mdm_check_hosts(const struct mdm_state *st, const Pb__Publication *target,
				 const struct mdm_hosts *hosts)
{
	size_t count = target ? target->n_initiators : 0;

	if (!hosts->count)
		return ash_error_invalid("initiators",
					 "name at least one initiator with --initiator");
	for (size_t i = 0; i < hosts->count; i++) {
		const Pb__Initiator merged = with_kept_settings(target, hosts, i),
				    *initiator = &merged;
		struct ash_error err = mdm_check_initiator(hosts->protocol, initiator);
		size_t at = target ? find_initiator(target, initiator->name) : 0;
		bool known = target && at < target->n_initiators;

		if (!ash_failed(&err) && mdm_initiator_needs_options(initiator))
			err = mdm_gate_require(st, ASH_GATE_TARGET_OPTIONS,
					       "a Unicode name or target CHAP name");
		if (!ash_failed(&err))
			err = check_tls(st, hosts, known ? target->initiators[at] : NULL,
					initiator);
		if (ash_failed(&err))
			return err;
		count += !known;
		if (initiator->secret.len || hosts->insecure)
			continue;
		if (st->system->security_mode == PB__SECURITY_MODE__SECURITY_ENFORCED)
			return ash_error_make(
				ASH_E_DENIED,
				"the cluster enforces security, but any host could claim "
				"to be %s; add --secret-file, or accept the risk with "
				"--insecure",
				initiator->name);
		if (known && target->initiators[at]->secret.len)
			return ash_error_invalid(
				"initiators",
				"initiator %s has a secret; add --secret-file, or remove "
				"the secret with --insecure",
				initiator->name);
	}
	if (count > MDM_INITIATORS_MAX)
		return ash_error_because(ASH_CAUSE_COUNT_LIMIT,
					 ash_error_make(ASH_E_CAPACITY,
							"a %s can have at most %d initiators",
							target ? mdm_target_noun(target) : "volume",
							MDM_INITIATORS_MAX));
	if (pb__targets__get_packed_size(mdm_targets(st)) > MDM_TARGETS_BYTES)
		return ash_error_because(
			ASH_CAUSE_COUNT_LIMIT,
			ash_error_make(ASH_E_CAPACITY,
				       "the initiator lists of all targets have reached %u MiB",
				       MDM_TARGETS_BYTES >> 20));
	return check_portals(st, target, hosts);
}

void mdm_hosts_add(struct mdm_state *st, Pb__Publication *target, const struct mdm_hosts *hosts)
{
	for (size_t i = 0; i < hosts->count; i++) {
		Pb__Initiator merged = with_kept_settings(target, hosts, i),
			      *copy = ash_pb_clone(&merged);
		size_t at = find_initiator(target, copy->name);

		if (at < target->n_initiators &&
		    changes_secret(target->protocol, target->initiators[at], copy))
			target->revoked = st->making;
		if (at < target->n_initiators)
			ash_pb_free(target->initiators[at]);
		else
			target->initiators =
				mdm_list_grow(target->initiators, target->n_initiators++);
		target->initiators[at] = copy;
	}
}

const char *mdm_hosts_missing(const Pb__Publication *target, char *const *names, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (find_initiator(target, names[i]) == target->n_initiators)
			return names[i];
	return NULL;
}

void mdm_hosts_remove(struct mdm_state *st, Pb__Publication *target, char *const *names,
		      size_t count)
{
	target->revoked = st->making;
	for (size_t i = 0; i < count; i++) {
		size_t at = find_initiator(target, names[i]);

		if (at == target->n_initiators) /* named twice */
			continue;
		ash_pb_free(target->initiators[at]);
		memmove(&target->initiators[at], &target->initiators[at + 1],
			(--target->n_initiators - at) * sizeof(void *));
	}
}
