// SPDX-License-Identifier: MIT
/*
 * An iSCSI engine for fio, on libiscsi, because Debian's fio has none:
 *
 *     fio --name=j --ioengine=external:build/fio/iscsi.so --url=iscsi://HOST/IQN/0 --initiator=IQN
 *
 * Like fio's NBD engine it has one connection per job, and sleeps until the socket is ready.
 */
#include <errno.h>
#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>
#include <poll.h>

#include <fio.h>
#include <optgroup.h>

#define DEPTH_MAX 256u
#define SECTOR_BYTES 512

struct options {
	void *td; /* fio takes no option at offset 0 */
	char *url;
	char *initiator;
};

static struct fio_option options[] = {
	{.name = "url",
	 .lname = "iSCSI URL",
	 .type = FIO_OPT_STR_STORE,
	 .off1 = offsetof(struct options, url),
	 .help = "A logical unit with 512-byte sectors, in libiscsi's form",
	 .category = FIO_OPT_C_ENGINE},
	{.name = "initiator",
	 .lname = "iSCSI initiator",
	 .type = FIO_OPT_STR_STORE,
	 .off1 = offsetof(struct options, initiator),
	 .help = "The initiator's name",
	 .category = FIO_OPT_C_ENGINE},
	{.name = NULL},
};

struct slot {
	struct job *job;
	struct io_u *io_u;
	struct scsi_iovec iov;
};

struct job {
	struct iscsi_context *iscsi;
	int lun;
	unsigned completed, reaped;
	struct io_u *done[DEPTH_MAX], *event[DEPTH_MAX];
	struct slot slot[DEPTH_MAX]; /* by io_u index */
};

static int log_in(struct job *j, const char *text, uint64_t *ret_bytes)
{
	struct iscsi_url *url = iscsi_parse_full_url(j->iscsi, text);
	const struct scsi_readcapacity16 *capacity = NULL;
	struct scsi_task *task = NULL;

	if (!url)
		return -1;
	j->lun = url->lun;
	iscsi_set_session_type(j->iscsi, ISCSI_SESSION_NORMAL);
	iscsi_set_noautoreconnect(j->iscsi, 1);
	if (iscsi_full_connect_sync(j->iscsi, url->portal, url->lun) == 0)
		task = iscsi_readcapacity16_sync(j->iscsi, j->lun);
	iscsi_destroy_url(url);
	if (task && task->status == SCSI_STATUS_GOOD)
		capacity = scsi_datain_unmarshall(task);
	if (capacity)
		*ret_bytes = (capacity->returned_lba + 1) * SECTOR_BYTES;
	scsi_free_scsi_task(task);
	return capacity ? 0 : -1;
}

static int engine_setup(struct thread_data *td)
{
	const struct options *o = td->eo;
	struct job *j = calloc(1, sizeof(*j));

	td->io_ops_data = j;
	td->o.use_thread = 1;
	if (j && o->url && o->initiator && td->o.iodepth <= DEPTH_MAX)
		j->iscsi = iscsi_create_context(o->initiator);
	if (!j || !j->iscsi) {
		log_err("fio: iscsi: give url, initiator and an iodepth up to %u\n", DEPTH_MAX);
		return 1;
	}
	if (!td->files_index) {
		add_file(td, "iscsi", 0, 0);
		td->o.nr_files = td->o.nr_files ?: 1;
		td->o.open_files++;
	}
	if (log_in(j, o->url, &td->files[0]->real_file_size)) {
		log_err("fio: iscsi: %s\n", iscsi_get_error(j->iscsi));
		return 1;
	}
	return 0;
}

static void engine_cleanup(struct thread_data *td)
{
	struct job *j = td->io_ops_data;

	if (j && j->iscsi)
		iscsi_destroy_context(j->iscsi);
	free(j);
	td->io_ops_data = NULL;
}

static void on_done(struct iscsi_context *iscsi, int status, void *task, void *arg)
{
	struct slot *slot = arg;

	slot->io_u->error = status == SCSI_STATUS_GOOD ? 0 : EIO;
	slot->job->done[slot->job->completed++ % DEPTH_MAX] = slot->io_u;
	scsi_free_scsi_task(task);
}

static enum fio_q_status engine_queue(struct thread_data *td, struct io_u *io_u)
{
	struct job *j = td->io_ops_data;
	struct slot *slot = &j->slot[io_u->index];
	uint32_t bytes = (uint32_t)io_u->xfer_buflen;
	uint64_t lba = io_u->offset / SECTOR_BYTES;
	struct scsi_task *task = NULL;

	fio_ro_check(td, io_u);
	*slot = (struct slot){j, io_u, {io_u->xfer_buf, bytes}};
	if (io_u->ddir == DDIR_READ)
		task = iscsi_read16_iov_task(j->iscsi, j->lun, lba, bytes, SECTOR_BYTES, 0, 0, 0, 0,
					     0, on_done, slot, &slot->iov, 1);
	else if (io_u->ddir == DDIR_WRITE)
		task = iscsi_write16_iov_task(j->iscsi, j->lun, lba, NULL, bytes, SECTOR_BYTES, 0,
					      0, 0, 0, 0, on_done, slot, &slot->iov, 1);
	else if (ddir_sync(io_u->ddir))
		task = iscsi_synchronizecache10_task(j->iscsi, j->lun, 0, 0, 0, 0, on_done, slot);
	if (task)
		return FIO_Q_QUEUED;
	io_u->error = EINVAL;
	return FIO_Q_COMPLETED;
}

static int engine_getevents(struct thread_data *td, unsigned int min, unsigned int max,
			    const struct timespec *timeout)
{
	struct job *j = td->io_ops_data;
	unsigned n = 0;

	while (j->completed - j->reaped < min) {
		struct pollfd fd = {iscsi_get_fd(j->iscsi), (short)iscsi_which_events(j->iscsi), 0};

		if (poll(&fd, 1, -1) > 0 && iscsi_service(j->iscsi, fd.revents) < 0)
			return -ECONNRESET;
	}
	while (n < max && j->reaped != j->completed)
		j->event[n++] = j->done[j->reaped++ % DEPTH_MAX];
	return (int)n;
}

static struct io_u *engine_event(struct thread_data *td, int event)
{
	return ((struct job *)td->io_ops_data)->event[event];
}

static int engine_file(struct thread_data *td, struct fio_file *f)
{
	return 0;
}

struct ioengine_ops ioengine = {
	.name = "iscsi",
	.version = FIO_IOOPS_VERSION,
	.flags = FIO_DISKLESSIO | FIO_NOEXTEND | FIO_NO_OFFLOAD,
	.setup = engine_setup,
	.cleanup = engine_cleanup,
	.queue = engine_queue,
	.getevents = engine_getevents,
	.event = engine_event,
	.open_file = engine_file,
	.close_file = engine_file,
	.invalidate = engine_file,
	.options = options,
	.option_struct_size = sizeof(struct options),
};
