/* SPDX-License-Identifier: MIT */
#include "mdm/core/control/rollback.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/switches.h"
#include "common/map/media.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/reasons.h"

/* What the leader has heard since is lost if the whole cluster crashes. */
#define REPLICATE_MS 500
/* As the last sequence number, it has every image of the incarnation refused. */
#define SEQ_REVERTED UINT64_MAX

/* ---------------------------------------------------------------- sequence numbers */

struct svc_rollback {
	uint64_t due_ns; /* the next replication of the labels' sequence numbers */
};

CONTROLLER_STATE(rollback, svc_rollback)

/* What this leader has heard of the device's current incarnation. */
static const struct svc_label *heard(const struct mdm_service *svc, const Pb__Device *dev)
{
	static const struct svc_label nothing;
	const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);

	return d && d->label.incarnation == dev->incarnation ? &d->label : &nothing;
}

static struct svc_label *heard_for_update(struct mdm_service *svc, const Pb__Device *dev)
{
	struct svc_label *label = &svc_dev(svc, dev->id)->label;

	if (label->incarnation != dev->incarnation)
		*label = (struct svc_label){.incarnation = dev->incarnation};
	return label;
}

/* ---------------------------------------------------------------- witnesses */

/* A device that was admitted with an older image leaves service until that is accepted. */
static void refuse_if_reverted(struct mdm_service *svc, const Pb__Device *dev)
{
	struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDeviceFailed body = PB__CMD_DEVICE_FAILED__INIT;
	struct svc_label *label;

	if (!d || !d->image.reverted || dev->rollback_accepted)
		return;
	/* Until the image is opened, its own number exposes it, and the original may return. */
	if (d->image.seq && d->image.incarnation == dev->incarnation)
		return;
	label = heard_for_update(svc, dev);
	label->seq = label->changed_seq = SEQ_REVERTED;
	if (dev->state != PB__DEVICE_STATE__DEVICE_UP)
		return;
	body.device = dev->id;
	body.incarnation = dev->incarnation;
	body.reason = (char *)"it was rolled back together with the MDM";
	cmd.c_case = PB__COMMAND__C_DEVICE_FAILED;
	cmd.device_failed = &body;
	proposer_submit(svc, PROPOSER_ROLLBACK, &cmd, NULL, NULL);
}

/* A clone has witnessed the opens of a copy of the cluster. An older SDS keeps no nonce. */
static bool is_about(const Pb__LabelSeq *seen, uint64_t incarnation, const uint8_t *nonce)
{
	return seen->incarnation == incarnation &&
	       (seen->nonce.len != 16 || (nonce && !memcmp(seen->nonce.data, nonce, 16)));
}

static void take_witnessed(struct mdm_service *svc, const Pb__Device *dev, const Pb__LabelSeq *seen)
{
	struct svc_image *image = &svc_dev(svc, dev->id)->image;
	struct svc_label *label = heard_for_update(svc, dev);

	if (is_about(seen, dev->incarnation, dev->nonce.data) && seen->seq > label->seq &&
	    seen->seq > dev->label_seq)
		label->seq = label->changed_seq = label->witnessed_seq = seen->seq;
	if (image->seq && is_about(seen, image->incarnation, image->nonce) &&
	    seen->seq > image->seq) {
		image->reverted = true;
		refuse_if_reverted(svc, dev);
	}
}

void rollback_witnessed(struct mdm_service *svc, const Pb__SdsRegister *r)
{
	const Pb__Sds *sds = mdm_find_sds_uuid(svc->st, &r->uuid);
	const Pb__WitnessedLabels *w = r->witnessed;

	if (!sds || !w || !mdm_bytes_equal(&w->system, &svc->st->system->uuid))
		return;
	for (size_t i = 0; i < w->n_labels; i++) {
		const Pb__Device *dev = mdm_device(svc->st, w->labels[i]->device);

		if (dev && mdm_sds(svc->st, dev->sds)->domain == sds->domain)
			take_witnessed(svc, dev, w->labels[i]);
	}
}

/*
 * With several MDMs, the other members are the witnesses. @seqs must come from heartbeats, so that
 * no later heartbeat of a sound device has a lower number.
 */
static void tell_witnesses(struct mdm_service *svc, const Pb__CmdLabelSeqs *seqs)
{
	Pb__WitnessedLabels body = PB__WITNESSED_LABELS__INIT;
	Pb__Push push = PB__PUSH__INIT;

	if (!seqs->n_labels || svc->st->table[PB__KIND__KIND_MDM].count > 1 ||
	    !mdm_gate_enabled(svc->st, ASH_GATE_LABEL_WITNESSES))
		return;
	for (size_t i = 0; i < seqs->n_labels; i++)
		seqs->labels[i]->nonce = mdm_device(svc->st, seqs->labels[i]->device)->nonce;
	body.system = svc->st->system->uuid;
	body.n_labels = seqs->n_labels;
	body.labels = seqs->labels;
	push.p_case = PB__PUSH__P_WITNESSED;
	push.witnessed = &body;
	ash_list_each_safe(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->role == SVC_SDS && s->sds)
			svc->port->push(svc->port, s, &push);
	}
	for (size_t i = 0; i < seqs->n_labels; i++)
		seqs->labels[i]->nonce = (ProtobufCBinaryData){0};
}

/*
 * A witness may report only after the disk has been opened with a new incarnation. Until then, a
 * later admission replaces the image, which has not served.
 */
static void note_admitted(struct mdm_service *svc, const Pb__Device *dev,
			  const Pb__FoundDevice *found)
{
	struct svc_image *image = &svc_dev(svc, dev->id)->image;
	bool has_served = image->seq && image->incarnation != dev->incarnation;

	if (dev->rollback_accepted) {
		*image = (struct svc_image){0};
	} else if (!has_served && found->incarnation == dev->incarnation &&
		   found->nonce.len == 16 && dev->state != PB__DEVICE_STATE__DEVICE_UP) {
		*image = (struct svc_image){.incarnation = found->incarnation,
					    .seq = found->open ? 0 : found->label_seq};
		memcpy(image->nonce, found->nonce.data, 16);
	}
}

/* ---------------------------------------------------------------- replication */

void rollback_heard(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *stats)
{
	struct svc_label *label = heard_for_update(svc, dev);

	if (stats->incarnation != dev->incarnation)
		return;
	if (stats->label_seq < label->witnessed_seq && !svc_dev(svc, dev->id)->image.reverted) {
		/* It was reverted with the memory of its SDS. */
		svc_dev(svc, dev->id)->image = (struct svc_image){.reverted = true};
		refuse_if_reverted(svc, dev);
	}
	if (stats->label_seq <= label->seq)
		return;
	label->seq = stats->label_seq;
	label->changed_seq = stats->changed_seq;
}

/* Idle devices rewrite their labels too. That causes no log entry until they go down. */
static bool is_due(const struct mdm_service *svc, const Pb__Device *dev)
{
	const struct svc_label *label = heard(svc, dev);
	bool up = dev->state == PB__DEVICE_STATE__DEVICE_UP;

	return (up ? label->changed_seq : label->seq) > dev->label_seq;
}

static void add_label(Pb__CmdLabelSeqs *body, const Pb__Device *dev, uint64_t seq)
{
	Pb__LabelSeq *entry = ash_xcalloc(1, sizeof(*entry));

	pb__label_seq__init(entry);
	entry->device = dev->id;
	entry->incarnation = dev->incarnation;
	entry->seq = seq;
	body->labels[body->n_labels++] = entry;
}

/* Frees the labels. */
static void propose_labels(struct mdm_service *svc, Pb__CmdLabelSeqs *body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_LABEL_SEQS;
	cmd.label_seqs = body;
	if (body->n_labels)
		proposer_submit(svc, PROPOSER_ROLLBACK, &cmd, NULL, NULL);
	for (size_t i = 0; i < body->n_labels; i++)
		free(body->labels[i]);
	free(body->labels);
}

/* Replicates what was heard, when it is due. */
static void rollback_tick(struct mdm_service *svc, uint64_t now)
{
	size_t most = svc->st->table[PB__KIND__KIND_DEVICE].count + 1;
	Pb__CmdLabelSeqs body = PB__CMD_LABEL_SEQS__INIT;

	if (now < rollback_of(svc)->due_ns ||
	    !mdm_gate_enabled(svc->st, ASH_GATE_ROLLBACK_DETECTION))
		return;
	rollback_of(svc)->due_ns = now + REPLICATE_MS * SVC_MS;
	body.labels = ash_xcalloc(most, sizeof(Pb__LabelSeq *));
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		refuse_if_reverted(svc, dev);
		if (is_due(svc, dev))
			add_label(&body, dev, heard(svc, dev)->seq);
	}
	tell_witnesses(svc, &body);
	propose_labels(svc, &body);
}

/*
 * A resync writes data of any age. The log has these numbers before the joins, so an image that
 * lacks the end of its resync is refused, however soon after the join the cluster crashes.
 */
void rollback_before_joins(struct mdm_service *svc, const Pb__CmdPgBatch *batch)
{
	Pb__CmdLabelSeqs body = PB__CMD_LABEL_SEQS__INIT;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_ROLLBACK_DETECTION) || !ASH_RULE(JOIN_LABEL))
		return;
	body.labels = ash_xcalloc(batch->n_changes, sizeof(Pb__LabelSeq *));
	for (size_t i = 0; i < batch->n_changes; i++) {
		const Pb__PgChange *c = batch->changes[i];
		const Pb__Device *dev = mdm_device(svc->st, c->device);

		if (c->action == PB__PG_ACTION__PG_JOIN && dev &&
		    dev->incarnation == c->incarnation && c->label_seq > dev->label_seq)
			add_label(&body, dev, c->label_seq);
	}
	propose_labels(svc, &body);
}

/* ---------------------------------------------------------------- verdicts */

static uint64_t last_seq(const struct mdm_service *svc, const Pb__Device *dev)
{
	uint64_t seq = heard(svc, dev)->seq;

	return seq > dev->label_seq ? seq : dev->label_seq;
}

static const Pb__Device *device_of(const struct mdm_service *svc, uint64_t sds,
				   const Pb__FoundDevice *found)
{
	const Pb__Device *dev = mdm_device(svc->st, found->device);

	return dev && dev->sds == sds && mdm_bytes_equal(&dev->uuid, &found->uuid) ? dev : NULL;
}

static void take_nonce(uint8_t nonce[16], const ProtobufCBinaryData *from)
{
	if (from->len == 16)
		memcpy(nonce, from->data, 16);
}

enum ash_descent rollback_descent(const Pb__Device *dev, uint64_t seq, const Pb__FoundDevice *found)
{
	struct ash_open admitted = {.incarnation = dev->incarnation, .seq = seq};
	struct ash_open last = {.incarnation = found->incarnation, .seq = found->label_seq};
	struct ash_pedigree pedigree = {.kept = found->keeps_pedigree, .seq = found->pedigree_seq};

	take_nonce(admitted.nonce, &dev->nonce);
	take_nonce(last.nonce, &found->nonce);
	take_nonce(pedigree.nonce, &found->pedigree_nonce);
	return ash_descent_test(&admitted, &last, &pedigree);
}

static enum ash_descent descent_of(const struct mdm_service *svc, const Pb__Device *dev,
				   const Pb__FoundDevice *found)
{
	bool is_admitted = found->open && mdm_bytes_equal(&dev->nonce, &found->nonce);
	enum ash_descent descent;

	/* Its report has only been overtaken by a heartbeat. */
	if (is_admitted && dev->state == PB__DEVICE_STATE__DEVICE_UP)
		return ASH_DESCENDS;
	descent = rollback_descent(dev, last_seq(svc, dev), found);
	/* The operator accepts a disk, not a process that was restored together with its memory. */
	return dev->rollback_accepted && !is_admitted && descent != ASH_OLDER_OPEN ? ASH_DESCENDS
										   : descent;
}

/* The process that is registered for its SDS has shown an older image of it. */
static bool is_refused(const struct mdm_service *svc, const Pb__Device *dev)
{
	const Pb__Sds *sds = mdm_sds(svc->st, dev->sds);

	return dev->state != PB__DEVICE_STATE__DEVICE_UP && sds->session.len == 16 &&
	       !memcmp(heard(svc, dev)->refused_process, sds->session.data, 16);
}

static enum ash_cause cause_of(const struct mdm_service *svc, const Pb__Device *dev)
{
	if (!heard(svc, dev)->acceptable)
		return ASH_CAUSE_OLDER_OPENING;
	/* After a revert, the original fails too. */
	return last_seq(svc, dev) == SEQ_REVERTED ? ASH_CAUSE_REVERTED_WITH_MDM
						  : ASH_CAUSE_OLDER_IMAGE;
}

static const char *advice(const struct mdm_service *svc, const Pb__Device *dev)
{
	if (cause_of(svc, dev) == ASH_CAUSE_REVERTED_WITH_MDM)
		return "see `ashlar device accept-rollback --help`";
	if (cause_of(svc, dev) == ASH_CAUSE_OLDER_IMAGE)
		return "start the original server or disk, or see `ashlar device accept-rollback --help`";
	return "start the original server or disk, or remove the device and add it again";
}

static bool is_within_grace(struct mdm_service *svc, const Pb__Device *dev)
{
	const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);
	uint64_t grace_ns = mdm_pool(svc->st, dev->pool)->rebuild_grace_ms * SVC_MS;

	return !d || !d->gone_ns || svc_now(svc) - d->gone_ns < grace_ns;
}

/*
 * A server may take longer to boot than the grace period, so the operator has to declare its device
 * lost by removing it. Where the MDM would refuse that removal, the grace period must do.
 */
static struct ash_error check_discardable(struct mdm_service *svc, const Pb__Device *dev)
{
	const Pb__Sds *sds = mdm_sds(svc->st, dev->sds);
	bool waiting = is_within_grace(svc, dev);

	if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED || is_refused(svc, dev))
		return ash_error_ok();
	if (mdm_device_usable(svc->st, dev))
		return ash_error_make(ASH_E_IN_USE,
				      "this would discard the current replicas on device \"%s\"; "
				      "retry once it serves them",
				      dev->name);
	if ((waiting || !sds->up) && mdm_may_declare_lost(svc->st, dev))
		return ash_error_make(
			ASH_E_IN_USE,
			"this would discard the current replicas on device \"%s\", which is only "
			"down; bring it back. If it is lost, first run `ashlar device remove %s "
			"--accept-data-loss`",
			dev->name, dev->name);
	if (waiting)
		return ash_error_make(
			ASH_E_IN_USE,
			"this would discard the current replicas on device \"%s\", which is only "
			"down; bring it back. If it is lost, %sretry after the pool's grace period",
			dev->name, mdm_is_away(svc->st, dev->id) ? "end its maintenance and " : "");
	return ash_error_ok();
}

static bool is_awaited_with(const struct mdm_state *st, const Pb__Device *dev, uint64_t other)
{
	MDM_EACH_TABLE(st, dev->pool, rows)
		for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
			const struct mdm_row *row = &rows->row[pg];
			unsigned members = 0;

			for (unsigned i = 0; !row->primary && i < row->last_count; i++)
				members += row->last[i] == dev->id || row->last[i] == other;
			if (members == 2)
				return true;
		}
	return false;
}

struct ash_error rollback_check_discarded(struct mdm_service *svc, const Pb__Device *dev)
{
	if (!mdm_pool(svc->st, dev->pool)->had_volume)
		return ash_error_ok();
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, other) {
		struct ash_error err;

		if (other == dev || !is_awaited_with(svc->st, dev, other->id))
			continue;
		err = check_discardable(svc, other);
		if (ash_failed(&err))
			return err;
	}
	return ash_error_ok();
}

struct ash_error rollback_check_accept(const struct mdm_service *svc, const Pb__Device *dev)
{
	if (!is_refused(svc, dev) && ash_device_is_damaged(dev))
		return ash_error_ok();
	if (!is_refused(svc, dev))
		return ash_error_make(
			ASH_E_STATE,
			"no disk of device \"%s\" was refused; start its SDS and wait "
			"until `ashlar status` reports the rollback",
			dev->name);
	if (!heard(svc, dev)->acceptable && heard(svc, dev)->diverged)
		return ash_error_make(
			ASH_E_STATE,
			"the disk of device \"%s\" knows maps that this system never had; %s",
			dev->name, advice(svc, dev));
	if (!heard(svc, dev)->acceptable)
		return ash_error_make(ASH_E_STATE,
				      "the image predates the last open of device \"%s\"; %s",
				      dev->name, advice(svc, dev));
	return ash_error_ok();
}

/*
 * The next pedigree is the open that the SDS's map names. So no earlier open of this disk may be
 * admitted from now on, and the map must show the last one that was.
 */
static struct ash_error approve(struct mdm_session *s, const Pb__Device *dev,
				const Pb__FoundDevice *found)
{
	struct svc_closed *closed = &svc_dev(s->svc, dev->id)->closed;

	if (found->map_nonce.len == 16) {
		if (svc_admission_in_flight(s->svc, dev->id) ||
		    (dev->nonce.len == 16 && !mdm_bytes_equal(&dev->nonce, &found->map_nonce)))
			return ash_error_make(ASH_E_STALE, "the map of device \"%s\" is changing",
					      dev->name);
		memcpy(closed->process, s->process, 16);
		closed->incarnation = found->incarnation;
	}
	note_admitted(s->svc, dev, found);
	return ash_error_ok();
}

bool rollback_is_opening(const struct mdm_service *svc, const Pb__Device *dev)
{
	const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);
	const Pb__Sds *sds = mdm_sds(svc->st, dev->sds);

	return d && dev->state == PB__DEVICE_STATE__DEVICE_DOWN && sds->up &&
	       d->closed.incarnation >= dev->incarnation && sds->session.len == 16 &&
	       !memcmp(d->closed.process, sds->session.data, 16);
}

static bool is_overtaken(struct mdm_session *s, const Pb__Device *dev, const Pb__FoundDevice *found)
{
	const struct svc_closed *closed = &svc_dev(s->svc, dev->id)->closed;

	return found->open && found->incarnation <= closed->incarnation &&
	       !memcmp(closed->process, s->process, 16);
}

struct ash_error rollback_check(struct mdm_session *s, const Pb__FoundDevice *found)
{
	struct mdm_service *svc = s->svc;
	const Pb__Device *dev = device_of(svc, s->sds, found);
	enum ash_descent descent;
	struct svc_label *label;
	char object[80], last[64] = "reverted with the MDM", text[640];

	if (!dev)
		return ash_error_ok();
	if (is_overtaken(s, dev, found))
		return ash_error_make(ASH_E_STALE, "device \"%s\" has been closed since",
				      dev->name);
	descent = descent_of(svc, dev, found);
	/* For an open device, CmdDeviceOpened judges the incarnation. */
	if (descent == ASH_DESCENDS || (found->open && descent == ASH_OLDER_OPEN))
		return approve(s, dev, found);
	label = heard_for_update(svc, dev);
	label->diverged = descent == ASH_DIVERGED;
	label->acceptable = descent == ASH_OLDER_IMAGE ||
			    (label->diverged && !mdm_is_foreign(svc->st, found->map_version));
	if (dev->state != PB__DEVICE_STATE__DEVICE_UP &&
	    memcmp(label->refused_process, s->process, 16) != 0) {
		memcpy(label->refused_process, s->process, 16);
		snprintf(object, sizeof(object), "device:%s", dev->name);
		if (last_seq(svc, dev) != SEQ_REVERTED)
			snprintf(last, sizeof(last), "last reported %llu.%llu",
				 (unsigned long long)dev->incarnation,
				 (unsigned long long)last_seq(svc, dev));
		if (label->diverged)
			snprintf(last, sizeof(last), "opened under other MDMs");
		snprintf(text, sizeof(text),
			 "device \"%s\" refused: the disk on %s was rolled back or cloned "
			 "(label %llu.%llu, %s); %s",
			 dev->name, mdm_sds(svc->st, dev->sds)->control_address,
			 (unsigned long long)found->incarnation,
			 (unsigned long long)found->label_seq, last, advice(svc, dev));
		proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_ERROR, "DEVICE_ROLLED_BACK",
			       object, text);
	}
	return ash_error_make(ASH_E_DENIED, "the disk was rolled back or cloned; %s",
			      advice(svc, dev));
}

bool rollback_has_device_up(const struct mdm_state *st, const Pb__Sds *sds)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && dev->state == PB__DEVICE_STATE__DEVICE_UP)
			return true;
	return false;
}

struct disk_counts {
	unsigned descending, failing;
};

static struct disk_counts count_disks(const struct mdm_service *svc, const Pb__Sds *sds,
				      const Pb__SdsRegister *r)
{
	struct disk_counts counts = {0};

	for (size_t i = 0; i < r->n_devices; i++) {
		const Pb__Device *dev = device_of(svc, sds->id, r->devices[i]);

		if (dev && descent_of(svc, dev, r->devices[i]) == ASH_DESCENDS)
			counts.descending++;
		else if (dev)
			counts.failing++;
	}
	return counts;
}

bool rollback_disks_descend(struct mdm_service *svc, const Pb__Sds *sds, const Pb__SdsRegister *r)
{
	struct disk_counts disks = count_disks(svc, sds, r);

	return disks.descending && !disks.failing;
}

/*
 * Two processes with current disks cannot displace each other for long: an SDS does not list a disk
 * while it opens it, and the first one that is open ends the contest.
 */
enum rollback_rank rollback_rank(struct mdm_service *svc, const Pb__Sds *sds,
				 const Pb__SdsRegister *r)
{
	struct disk_counts disks = count_disks(svc, sds, r);

	if (rollback_has_device_up(svc->st, sds))
		return disks.failing && !disks.descending ? ROLLBACK_OUTDATED : ROLLBACK_UNDECIDED;
	return disks.descending ? ROLLBACK_DISPLACES : ROLLBACK_UNDECIDED;
}

void rollback_note_address(struct mdm_service *svc, const Pb__Sds *sds, const char *before)
{
	char object[80], text[640];

	if (!*before || !strcmp(before, sds->control_address))
		return;
	snprintf(object, sizeof(object), "sds:%s", sds->name);
	snprintf(text, sizeof(text),
		 "SDS \"%s\" registered at %s instead of %s; if it was not moved, look for a clone",
		 sds->name, sds->control_address, before);
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, "SDS_MOVED", object, text);
}

bool rollback_add_reason(const struct mdm_service *svc, const Pb__Device *dev, Pb__QueryReply *q)
{
	char ways[MDM_RECOVERY_BYTES] = "";

	if (!is_refused(svc, dev))
		return false;
	if (heard(svc, dev)->acceptable)
		mdm_describe_recovery(svc->st, dev, ways);
	mdm_reason_add(q, MDM_DEGRADED, "DEVICE_ROLLED_BACK", "device", dev->name,
		       "device \"%s\" was rolled back or cloned; %s%s%s", dev->name,
		       advice(svc, dev), *ways ? ". To go on without the original, " : "", ways);
	mdm_reason_explain(q, cause_of(svc, dev));
	return true;
}

const struct controller rollback_controller = {
	.state_bytes = sizeof(struct svc_rollback),
	.tick = rollback_tick,
};
