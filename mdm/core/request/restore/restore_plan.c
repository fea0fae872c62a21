// SPDX-License-Identifier: MIT
/*
 * Decides whether the reconciled state is safe. As in a forced quorum recovery (state/recover.h),
 * it is if every SDS has reported and neither a process nor a label knows of a newer map.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/request/restore/restore.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/recover.h"
#include "mdm/core/state/restore/automatic.h"
#include "mdm/core/state/returned.h"
#include "mdm/core/state/security/access.h"
#include "mdm/core/state/targets/targets.h"

#define SETTLE_MS 4000 /* SDSs and clients look for an MDM at least every 3 s */
#define LISTEN_MS 12000
#define FRESH_MS 3000		   /* an SDS that stopped reporting may have found another MDM */
#define EVENT_SEQ_GAP (1ull << 32) /* per epoch; skips the events that the backup lacks */

struct planner {
	struct mdm_restoration *r;
	const struct mdm_state *backup;
	struct restore_maps *maps;
	struct mdm_state *st;
	const Pb__Restore *asked;
	Pb__RestorePlan *plan;
	uint64_t now_ns;
	struct recover_lost lost_sds, lost_devices;
	struct ash_htab labels; /* device id: the Pb__FoundDevice with the newest map version */
	uint64_t newest;	/* that anybody knows of */
	bool incomplete;	/* changes of the map are or may be missing */
};

enum finding { WARNING, BLOCKER };

__attribute__((format(printf, 3, 4))) static void report(struct planner *p, enum finding finding,
							 const char *fmt, ...)
{
	char ***list = finding == BLOCKER ? &p->plan->blockers : &p->plan->warnings;
	size_t *count = finding == BLOCKER ? &p->plan->n_blockers : &p->plan->n_warnings;
	char text[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	*list = mdm_list_grow(*list, *count);
	(*list)[(*count)++] = ash_xstrdup(text);
}

static void resolve_lost(struct planner *p, int kind, char **names, size_t count,
			 struct recover_lost *ret_lost)
{
	ret_lost->id = ash_xcalloc(count + 1, sizeof(*ret_lost->id));
	for (size_t i = 0; i < count; i++) {
		const void *object = mdm_find_name(p->st, kind, names[i], 0, NULL);

		if (object)
			ret_lost->id[ret_lost->count++] = mdm_obj_id(object);
		else
			report(p, BLOCKER, "there is no %s \"%.63s\"", mdm_kind_info(kind)->noun,
			       names[i]);
	}
}

/* ---------------------------------------------------------------- evidence */

static bool is_fresh(const struct planner *p, const struct restore_witness *w)
{
	return w && p->now_ns - w->heard_ns < FRESH_MS * SVC_MS;
}

/* If the dissenter was a clone, the original has an older map, or one that records the dissent. */
static bool is_dissenter(const struct planner *p, const struct restore_witness *w)
{
	for (const struct restore_dissent *d = p->r->dissents;
	     d < p->r->dissents + p->r->dissent_count; d++)
		if (!memcmp(d->uuid, w->reg->uuid.data, 16) && w->seen >= d->version &&
		    w->seen >> MDM_EPOCH_SHIFT == d->version >> MDM_EPOCH_SHIFT &&
		    w->known_dissent < d->version)
			return true;
	return false;
}

/*
 * A reverted MDM goes on counting during a dissent, and the other SDSs save its maps. So the
 * highest version is not the one that knows which replicas are current.
 */
static void choose_maps(struct planner *p)
{
	p->maps = &p->r->maps;
	for (const struct restore_witness *w = p->r->witnesses;
	     w < p->r->witnesses + p->r->witness_count; w++)
		if (is_dissenter(p, w))
			p->maps = &p->r->undisputed;
	for (size_t i = 0; p->maps == &p->r->undisputed && i < p->maps->count; i++)
		p->maps->of[i].overrules = mdm_dissenter(p->backup, p->maps->of[i].domain) != NULL;
}

static uint64_t domain_version(const struct planner *p, uint64_t domain)
{
	for (size_t i = 0; i < p->maps->count; i++)
		if (p->maps->of[i].domain == domain && p->maps->of[i].used)
			return p->maps->of[i].version;
	return p->backup->version;
}

static void check_version(struct planner *p, const char *who, uint64_t seen, uint64_t have)
{
	if (seen <= have)
		return;
	p->incomplete = true;
	if (seen > p->newest)
		p->newest = seen;
	if (seen >> MDM_EPOCH_SHIFT > p->st->system->dr_epoch)
		report(p, BLOCKER,
		       "%s knows of a later recovery; start an SDS that saved its map since, or import a newer backup",
		       who);
	else
		report(p, p->asked->accept_loss ? WARNING : BLOCKER,
		       "%s has seen map version %" PRIu64 ", but the newest available is %" PRIu64
		       ": later writes, volumes and snapshots may be lost or damaged%s",
		       who, seen, have,
		       p->asked->accept_loss
			       ? ""
			       : "; start the other SDSs, import a newer backup, or pass --accept-data-loss");
}

/* A disk counts wherever it is found: its server may have been reinstalled. */
static void index_labels(struct planner *p, const struct restore_witness *w)
{
	for (size_t i = 0; i < w->reg->n_devices; i++) {
		Pb__FoundDevice *found = w->reg->devices[i];
		const Pb__Device *dev = mdm_find_device_uuid(p->st, &found->uuid);
		const Pb__FoundDevice *other = dev ? ash_htab_get(&p->labels, dev->id) : NULL;
		char who[300];

		if (!mdm_bytes_equal(&found->system, &p->st->system->uuid))
			continue;
		snprintf(who, sizeof(who), "the unknown disk %.255s", found->path);
		if (!dev)
			check_version(p, who, found->map_version, p->st->version);
		else if ((!other || other->map_version < found->map_version) &&
			 ash_htab_put(&p->labels, dev->id, found))
			abort();
	}
}

static uint64_t label_version(const struct planner *p, uint64_t device)
{
	const Pb__FoundDevice *found = ash_htab_get(&p->labels, device);

	return found ? found->map_version : 0;
}

static enum ash_descent label_descent(const struct planner *p, uint64_t device)
{
	const Pb__FoundDevice *found = ash_htab_get(&p->labels, device);

	return found ? rollback_descent(mdm_device(p->st, device), 0, found) : ASH_DESCENDS;
}

static bool lacks_label(const struct planner *p, const Pb__Device *dev)
{
	return (dev->state == PB__DEVICE_STATE__DEVICE_UP ||
		dev->state == PB__DEVICE_STATE__DEVICE_DOWN) &&
	       !ash_htab_get(&p->labels, dev->id) && !recover_is_lost(&p->lost_devices, dev->id);
}

static const char *judge_sds(struct planner *p, const Pb__Sds *sds, const struct restore_witness *w)
{
	bool restarted = is_fresh(p, w) && !w->reg->map_version;
	unsigned found = 0, missing = 0;

	if (recover_is_lost(&p->lost_sds, sds->id)) {
		if (is_fresh(p, w))
			report(p, BLOCKER, "SDS \"%s\" is reporting; remove it from --lost-sds",
			       sds->name);
		return "lost";
	}
	MDM_EACH(p->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->sds != sds->id)
			continue;
		found += ash_htab_get(&p->labels, dev->id) != NULL;
		missing += lacks_label(p, dev);
		if (restarted && lacks_label(p, dev))
			report(p, BLOCKER,
			       "device \"%s\" is missing from SDS \"%s\"; attach it, or pass --lost-device %s",
			       dev->name, sds->name, dev->name);
	}
	if (is_fresh(p, w))
		return w->reg->saved_version ? "reported" : "labels-only";
	if (!w && found && !missing) {
		report(p, WARNING,
		       "the disks of SDS \"%s\" are in a server with another identity; afterwards run `ashlar sds reinstall %s`",
		       sds->name, sds->name);
		return "labels-only";
	}
	if (mdm_new_ca(p->backup) && sds->uuid.len)
		report(p, BLOCKER,
		       "SDS \"%s\" is not reporting; let its server trust the new CA, or pass --lost-sds %s",
		       sds->name, sds->name);
	else if (restore_was_refused(p->r, ASH_ID_SDS, &sds->uuid))
		report(p, BLOCKER,
		       "SDS \"%s\" is running, but its certificate is from a CA that the backup lacks; import a newer backup, or this one with --without-keys",
		       sds->name);
	else if (sds->uuid.len)
		report(p, BLOCKER,
		       "SDS \"%s\" is not reporting; start it with this MDM in its --mdm list, or pass --lost-sds %s",
		       sds->name, sds->name);
	return "missing";
}

static void check_sds(struct planner *p, const Pb__Sds *sds)
{
	Pb__RestoreSource source = PB__RESTORE_SOURCE__INIT;
	const struct restore_witness *w = NULL;
	char who[80];

	for (size_t i = 0; i < p->r->witness_count; i++)
		if (mdm_bytes_equal(&p->r->witnesses[i].reg->uuid, &sds->uuid))
			w = &p->r->witnesses[i];
	source.name = sds->name;
	source.state = (char *)judge_sds(p, sds, w);
	source.saved_version = w ? w->reg->saved_version : 0;
	source.seen_version = w ? w->seen : 0;
	MDM_EACH(p->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && label_version(p, dev->id) > source.seen_version)
			source.seen_version = label_version(p, dev->id);
	snprintf(who, sizeof(who), "SDS \"%s\"", sds->name);
	if (w && is_dissenter(p, w))
		report(p, WARNING,
		       "%s dissents, so the MDM is taken to have been reverted, and its later changes are dropped; if that server is a clone, stop it and restart this MDM",
		       who);
	check_version(p, who, source.seen_version, domain_version(p, sds->domain));
	p->plan->sources = mdm_list_grow(p->plan->sources, p->plan->n_sources);
	p->plan->sources[p->plan->n_sources++] = ash_pb_clone(&source);
}

/* Without any report from a domain, nothing says how old the backup's view of it is. */
static void check_domain(struct planner *p, const Pb__Domain *domain)
{
	bool has_devices = false;

	MDM_EACH(p->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (mdm_pool(p->st, dev->pool)->domain != domain->id)
			continue;
		if (ash_htab_get(&p->labels, dev->id))
			return;
		has_devices |= dev->incarnation != 0;
	}
	p->incomplete |= has_devices;
	if (has_devices)
		report(p, p->asked->accept_loss ? WARNING : BLOCKER,
		       "no device of protection domain \"%s\" has reported, so its state cannot be verified%s",
		       domain->name,
		       p->asked->accept_loss ? "" : "; start its SDSs, or pass --accept-data-loss");
}

struct label_counts {
	unsigned descending, failing, diverged;
};

/* A label that has seen a newer map is a matter for check_version(). */
static struct label_counts count_labels(const struct planner *p, const Pb__Sds *sds)
{
	struct label_counts n = {0};

	MDM_EACH(p->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->sds != sds->id || !ash_htab_get(&p->labels, dev->id) ||
		    recover_is_lost(&p->lost_devices, dev->id) ||
		    label_version(p, dev->id) > domain_version(p, sds->domain))
			continue;
		n.descending += label_descent(p, dev->id) == ASH_DESCENDS;
		n.failing += label_descent(p, dev->id) != ASH_DESCENDS;
		n.diverged += label_descent(p, dev->id) == ASH_DIVERGED;
	}
	return n;
}

static void report_foreign_map(struct planner *p, const Pb__Sds *failing, unsigned count)
{
	uint64_t version = domain_version(p, failing->domain);
	char source[96] = "the backup", others[32] = "";

	for (size_t i = 0; i < p->plan->n_sources && version != p->backup->version; i++)
		if (p->plan->sources[i]->saved_version == version)
			snprintf(source, sizeof(source), "SDS \"%s\"", p->plan->sources[i]->name);
	if (count > 1)
		snprintf(others, sizeof(others), " and %u more", count - 1);
	report(p, p->asked->accept_loss ? WARNING : BLOCKER,
	       "the disks of SDS \"%s\"%s do not descend from the newest map, which is from %s, and would be refused: either may stem from a copy of the cluster%s",
	       failing->name, others, source,
	       p->asked->accept_loss
		       ? ""
		       : "; stop every clone and restart this MDM, import another backup, or pass --accept-data-loss");
}

/*
 * A copy of the cluster counts its own versions, so the newest map may be a clone's. Its old data
 * would then be served, and all other disks refused. One server against several is only refused.
 */
static void check_descent(struct planner *p, const Pb__Domain *domain)
{
	const Pb__Sds *first = NULL;
	unsigned descending = 0, failing = 0;

	MDM_EACH(p->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		struct label_counts n =
			sds->domain == domain->id ? count_labels(p, sds) : (struct label_counts){0};

		if (n.diverged && p->maps == &p->r->undisputed) {
			p->incomplete = true;
			report(p, p->asked->accept_loss ? WARNING : BLOCKER,
			       "SDS \"%s\" has followed the reverted MDM: its writes since then may be lost%s",
			       sds->name, p->asked->accept_loss ? "" : "; pass --accept-data-loss");
		} else if (n.descending) {
			descending++;
		} else if (n.failing && !failing++) {
			first = sds;
		}
	}
	if (failing == 1 && descending > 1)
		report(p, WARNING,
		       "the disks of SDS \"%s\" were rolled back or cloned, and will be refused",
		       first->name);
	else if (failing)
		report_foreign_map(p, first, failing);
}

static void check_evidence(struct planner *p)
{
	struct recover_cost cost = recover_count(p->st, p->lost_sds.id, p->lost_sds.count);
	uint64_t listened_ms = (p->now_ns - p->r->started_ns) / SVC_MS;
	bool uploading = false;

	for (size_t i = 0; i < p->r->witness_count; i++) {
		index_labels(p, &p->r->witnesses[i]);
		uploading |= !p->r->witnesses[i].uploaded && is_fresh(p, &p->r->witnesses[i]);
	}
	MDM_EACH(p->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		check_sds(p, sds);
	MDM_EACH(p->st, PB__KIND__KIND_DOMAIN, Pb__Domain, domain) {
		check_domain(p, domain);
		check_descent(p, domain);
	}
	check_version(p, "a client", p->r->client_version, p->st->version);
	if (p->lost_sds.count)
		report(p, WARNING,
		       "without the lost SDSs, %u PGs have no current replica, and %u have one, which is "
		       "stale if it was dropped in a change that only they saw",
		       cost.gone, cost.halved);
	if (p->lost_devices.count)
		report(p, WARNING,
		       "the mirrors of the lost devices take over; they are stale if they were dropped in a change that no SDS saved");
	if (!p->r->witness_count)
		report(p, BLOCKER,
		       "no SDS has reported; if the old MDMs still run, no restore is needed; if another MDM has imported a backup too, stop that one");
	if (uploading || listened_ms < SETTLE_MS)
		report(p, BLOCKER, "reports are still arriving; try again");
	p->plan->waiting = uploading || (p->plan->n_blockers && listened_ms < LISTEN_MS);
}

/* Of a backup that was taken by hand, the other warnings say enough. */
static void check_stamp(struct planner *p)
{
	if (p->asked->reassign_mdms && restore_backup_is_outdated(p->backup, p->maps))
		report(p, p->asked->needs_latest ? BLOCKER : WARNING,
		       "this backup lacks a change of users, credentials, hosts or settings that the SDSs know of, or is from a copy of the cluster%s",
		       p->asked->needs_latest
			       ? "; give another server's backup to --backup, or pass --accept-outdated-backup"
			       : "");
}

/* The SDSs' maps do not have the initiators, because those come with secrets. */
static void check_publications(struct planner *p)
{
	MDM_EACH(p->st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (mdm_reservations_are_orphan(p->st, vol))
			report(p, WARNING,
			       "volume \"%s\" was published after the backup, and its hosts will lose it; publish it again afterwards",
			       mdm_name(p->st, PB__KIND__KIND_VOLUME, vol->owner));
	if (mdm_targets(p->st)->n_groups)
		report(p, WARNING,
		       "host groups have the hosts, secrets and portals of the backup; afterwards check `ashlar host-group list`, and repeat later changes");
	if (mdm_targets(p->st)->n_publications)
		report(p, WARNING,
		       "the initiators and secrets of published volumes are those of the backup; afterwards check `ashlar target list`, and repeat later changes");
}

/* ---------------------------------------------------------------- the new state */

static bool is_current(const struct mdm_row *row, const struct mdm_replica *replica)
{
	for (unsigned i = 0; i < row->last_count; i++)
		if (row->last[i] == replica->device)
			return true;
	return mdm_replica_is_current(replica);
}

/* Changes of the row may be missing: the current replica with the newest label overwrites the rest.
 */
static void keep_newest_replica(const struct planner *p, struct mdm_row *row, uint64_t version)
{
	uint64_t best = 0;
	bool ahead = false;

	for (const struct mdm_replica *r = row->replica; r < row->replica + row->replicas; r++) {
		ahead |= label_version(p, r->device) > version ||
			 (p->incomplete && label_descent(p, r->device) == ASH_DIVERGED);
		if (is_current(row, r) &&
		    (!best || label_version(p, r->device) > label_version(p, best)))
			best = r->device;
	}
	if (!ahead || !best)
		return;
	for (struct mdm_replica *r = row->replica; r < row->replica + row->replicas; r++) {
		r->state = ASH_REPLICA_ABSENT;
		r->left_gen = r->device == best ? p->st->version : 0;
	}
	row->primary = row->handover = 0;
	row->shrunk_at = p->st->version;
	row->last_count = 1;
	row->last[0] = best;
}

/*
 * Cluster time normally resumes from the backup. A saved map or an older backup has none, and a
 * time in the future may since have been moved back, together with the deadlines that the SDSs
 * report.
 *
 * Return: the time for the events and the audit record of the restore.
 */
static uint64_t choose_time(struct planner *p, uint64_t unix_ms)
{
	Pb__Clock *clock = p->st->secrets->clock;

	if (clock && clock->unix_ms && clock->unix_ms <= unix_ms + MDM_CLOCK_TOLERANCE_MS)
		return p->r->clock_contradicted ? clock->unix_ms : unix_ms;
	if (p->r->clock_contradicted)
		report(p, BLOCKER,
		       "the clock of this MDM differs from most SDSs' by more than 5 minutes, which could end the protection of snapshots and deleted volumes; correct the wrong clocks");
	else if (clock)
		clock->unix_ms = unix_ms;
	return unix_ms;
}

/* The state may lack the last admissions, and the disks would fail the test of descent. */
static void adopt_labels(const struct planner *p)
{
	static const uint8_t unknown[16];

	MDM_EACH(p->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__FoundDevice *found = ash_htab_get(&p->labels, dev->id);

		if (!dev->incarnation)
			continue;
		if (found && found->keeps_pedigree && found->incarnation > dev->incarnation &&
		    found->nonce.len == 16)
			mdm_set_bytes(&dev->nonce, found->nonce.data, 16);
		else if (!found && mdm_gate_enabled(p->st, ASH_GATE_OUTAGES))
			mdm_set_bytes(&dev->nonce, unknown, 16);
		else
			continue;
		dev->label_seq = 0;
	}
}

/* No tombstone names a volume or snapshot that the state lacks, so only a sweep frees it. */
static void sweep_lost_nodes(struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->incarnation && mdm_gate_enabled(st, ASH_GATE_AGING))
			dev->sweep_below = st->next_id;
}

static struct ash_error start_epoch(struct planner *p, uint64_t unix_ms)
{
	struct mdm_state *st = p->st;
	Pb__CmdRecover recover = PB__CMD_RECOVER__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__MdmMember self = *p->r->self;
	struct mdm_result result;

	st->version = p->newest;
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		for (uint32_t pg = 0; p->asked->accept_loss && pg < pool->pg_count; pg++)
			keep_newest_replica(p, &mdm_rows(st, pool->id)->row[pg],
					    domain_version(p, pool->domain));
	if (p->incomplete)
		adopt_labels(p);
	recover.dr_epoch = st->system->dr_epoch + 1;
	self.id = ((uint64_t)recover.dr_epoch << MDM_EPOCH_SHIFT) + 1;
	recover.member = &self;
	recover.together = true;
	recover.lost_sds = p->lost_sds.id;
	recover.n_lost_sds = p->lost_sds.count;
	recover.lost_devices = p->lost_devices.id;
	recover.n_lost_devices = p->lost_devices.count;
	cmd.unix_ms = st->unix_ms = unix_ms;
	cmd.clock_shift_ms = mdm_clock(st)->shift_ms;
	cmd.c_case = PB__COMMAND__C_RECOVER;
	cmd.recover = &recover;
	st->next_event += recover.dr_epoch * EVENT_SEQ_GAP;
	mdm_event(st, PB__SEVERITY__SEV_WARNING, "SYSTEM_RESTORED", 0, st->system->name,
		  "backup of map version %" PRIu64 " restored and reconciled to version %" PRIu64
		  "%s",
		  p->backup->version, p->plan->version,
		  p->asked->accept_loss ? "; data loss was accepted" : "");
	mdm_groups_adopt_records(st);
	/* Index 1 of a log is its first configuration. */
	mdm_apply(st, &cmd, st->applied + 2, &result);
	if (ash_failed(&result.err))
		return result.err;
	restore_security_apply(p->r, p->backup, st);
	if (p->asked->reassign_mdms)
		restore_reassign_mdms(st, self.name);
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (p->incomplete && !pool->table)
			mdm_note_loss(st, pool->id);
	/* Even if nothing seems to be missing: the labels may not know of the last volume yet. */
	if (p->asked->accept_loss)
		sweep_lost_nodes(st);
	restore_replication(p->backup, st, p->asked->accept_loss, p->plan);
	return result.err;
}

struct ash_error restore_plan(struct mdm_restoration *r, const struct mdm_state *backup,
			      const Pb__Restore *asked, uint64_t now_ns, uint64_t unix_ms,
			      Pb__RestorePlan *plan, struct mdm_state **ret_state)
{
	struct planner p = {
		.r = r, .backup = backup, .asked = asked, .plan = plan, .now_ns = now_ns};
	struct ash_error err = ash_error_ok();

	*ret_state = NULL;
	choose_maps(&p);
	p.st = mdm_reconcile(backup, p.maps->of, p.maps->count, &err);
	if (!p.st) {
		ash_error_wrap(&err, "the backup and the saved maps do not fit together: ");
		return err;
	}
	mdm_set_string(&plan->system, p.st->system->name);
	plan->backup_version = backup->version;
	plan->mdms = (uint32_t)backup->table[PB__KIND__KIND_MDM].count;
	plan->version = p.newest = p.st->version;
	mdm_reconcile_diff(backup, p.st, plan);
	resolve_lost(&p, PB__KIND__KIND_SDS, asked->lost_sds, asked->n_lost_sds, &p.lost_sds);
	resolve_lost(&p, PB__KIND__KIND_DEVICE, asked->lost_devices, asked->n_lost_devices,
		     &p.lost_devices);
	unix_ms = choose_time(&p, unix_ms);
	check_evidence(&p);
	check_stamp(&p);
	check_publications(&p);
	restore_security_plan(r, backup, p.st, plan);
	if (!plan->n_blockers)
		err = start_epoch(&p, unix_ms);
	if (plan->n_blockers || ash_failed(&err))
		mdm_state_free(p.st);
	else
		*ret_state = p.st;
	ash_htab_done(&p.labels);
	free(p.lost_sds.id);
	free(p.lost_devices.id);
	return err;
}

void restore_skip_audit_numbers(struct mdm_state *st)
{
	const Pb__Access *a = mdm_access(st);

	/* MDMs of earlier releases take the numbers to be consecutive. */
	if (a->n_audit && mdm_gate_enabled(st, ASH_GATE_API_KEYS))
		a->audit[a->n_audit - 1]->seq += st->system->dr_epoch * EVENT_SEQ_GAP;
}
