/* SPDX-License-Identifier: MIT */
/*
 * Keeps the label sequence numbers that a single MDM pushes, in STATE_DIR/labels. They expose a
 * disk that was reverted together with that MDM. A thread writes the file, and nothing waits for
 * it. Context: the reactor's thread.
 */
#ifndef ASHLAR_SDS_SHELL_SAVED_LABELS_H
#define ASHLAR_SDS_SHELL_SAVED_LABELS_H

#include "common/io/reactor.h"
#include "proto/mgmt/session.pb-c.h"

struct sds_saved_labels;

/* Blocks while it reads the file. A damaged file counts as empty. */
struct sds_saved_labels *sds_saved_labels_new(struct ash_reactor *reactor, const char *state_dir);
/* After the reactor has stopped. */
void sds_saved_labels_free(struct sds_saved_labels *saved);
/* Keeps the newer number of each device. Labels of another system replace all. */
void sds_saved_labels_add(struct sds_saved_labels *saved, const Pb__WitnessedLabels *news);
/* Valid until the next addition; NULL if there are none. */
Pb__WitnessedLabels *sds_saved_labels_get(struct sds_saved_labels *saved);

#endif
