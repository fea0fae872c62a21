// SPDX-License-Identifier: MIT
/* Identify. Every node reports the same subsystem and namespaces. */
#include "sdt/core/nvme/identify.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/map/targets/host_group.h"
#include "sdt/core/nvme/nvme_int.h"

#define SERIAL_BYTES 20u
#define BLOCK_SECTORS (4096u / SDT_SECTOR_BYTES)

enum {
	CNS_NAMESPACE = 0,
	CNS_CONTROLLER = 1,
	CNS_ACTIVE_NAMESPACES = 2,
	CNS_DESCRIPTORS = 3,
	CNS_COMMAND_SET_NAMESPACE = 5,
	CNS_COMMAND_SET_CONTROLLER = 6,
};

enum { SGL_SUPPORTED = 1, SGL_KEYED = 1 << 2, SGL_OFFSETS = 1 << 20, SGL_TRANSPORT = 1 << 21 };
enum { CONTROLLER_IO = 1, CONTROLLER_DISCOVERY = 2 };
enum { DESCRIPTOR_NGUID = 2, DESCRIPTOR_UUID = 3 };

void nvme_put_text(uint8_t *field, size_t bytes, const char *text)
{
	memset(field, ' ', bytes);
	memcpy(field, text, strnlen(text, bytes));
}

static void put_uuid(uint8_t *field, const Pb__Publication *pub)
{
	if (pub->uuid.len == NVME_UUID_BYTES)
		memcpy(field, pub->uuid.data, NVME_UUID_BYTES);
}

static void put_serial(uint8_t *field, const Pb__Publication *pub)
{
	char serial[SERIAL_BYTES + 1];
	uint8_t uuid[NVME_UUID_BYTES] = {0};

	/* Folded, so that every byte counts whichever part distinguishes two volumes. */
	if (pub)
		put_uuid(uuid, pub);
	for (unsigned i = 0; i < SERIAL_BYTES / 2; i++)
		snprintf(serial + 2 * i, 3, "%02x",
			 uuid[i] ^ (i < NVME_UUID_BYTES - SERIAL_BYTES / 2
					    ? uuid[i + SERIAL_BYTES / 2]
					    : 0));
	nvme_put_text(field, SERIAL_BYTES, serial);
}

static void describe_io_controller(struct nvme_id_controller *id, uint32_t namespaces,
				   const struct nvme_transport *transport)
{
	id->cmic = 0x0b; /* several ports and controllers, ANA */
	id->oaes = htole32(NVME_NOTICE_NAMESPACE | NVME_NOTICE_ANA);
	id->cntrltype = CONTROLLER_IO;
	id->acl = 3;
	id->frmw = 0x03;   /* one read-only slot */
	id->lpa |= 0x02;   /* effects log */
	id->anatt = 10;	   /* seconds */
	id->anacap = 0x45; /* optimized, inaccessible, fixed group */
	id->anagrpmax = id->nanagrpid = htole32(namespaces);
	id->sqes = 0x66;
	id->cqes = 0x44;
	id->nn = id->mnan = htole32(namespaces);
	/* Compare, Dataset Management, Write Zeroes, reservations, Verify, Copy */
	id->oncs = htole16(0x1ad);
	id->ocfs = htole16(0x05); /* descriptor formats 0 and 2 */
	id->fuses = htole16(1);	  /* compare and write */
	id->vwc = 0x06;		  /* no cache; Flush accepts the broadcast NSID */
	id->acwu = htole16(SDT_ATOMIC_BYTES / SDT_SECTOR_BYTES - 1);
	id->ioccsz = htole32((NVME_SQE_BYTES + transport->capsule_data_bytes) / 16);
	id->iorcsz = htole32(1);
}

static void describe_controller(struct nvme_id_controller *id, const struct nvme_controller *ctrl,
				const Pb__Publication *pub, const struct nvme_transport *transport)
{
	put_serial(id->sn, pub);
	nvme_put_text(id->mn, sizeof(id->mn), "Ashlar");
	nvme_put_text(id->fr, sizeof(id->fr), ASHLAR_VERSION);
	id->mdts = NVME_MDTS;
	id->cntlid = htole16(ctrl->id);
	id->ver = htole32(NVME_VERSION);
	id->ctratt = htole32(1); /* 128-bit host identifiers */
	id->aerl = NVME_EVENT_REQUESTS - 1;
	id->lpa = 0x04; /* offsets and long transfers */
	id->kas = htole16(SDT_TICK_MS / 100);
	id->maxcmd = htole16(NVME_QUEUE_ENTRIES);
	id->sgls = htole32(SGL_SUPPORTED | SGL_OFFSETS |
			   (transport->keyed ? SGL_KEYED : SGL_TRANSPORT));
	snprintf(id->subnqn, sizeof(id->subnqn), "%s", pub ? pub->target_name : NVME_DISCOVERY_NQN);
	id->msdbd = 1;
	if (pub) {
		describe_io_controller(id, ctrl->namespace_slots - 1, transport);
	} else {
		id->oaes = htole32(NVME_NOTICE_DISCOVERY);
		id->cntrltype = CONTROLLER_DISCOVERY;
	}
}

/* They keep a command within the host's timeout. Larger commands are executed too. */
static void describe_limits(struct nvme_id_nvm_controller *id)
{
	id->dmrl = UINT8_MAX;
	id->dmrsl = htole32(SDT_DEALLOCATE_BYTES / SDT_SECTOR_BYTES);
	id->dmsl = htole64(SDT_DEALLOCATE_BYTES / SDT_SECTOR_BYTES);
}

static void describe_namespace(struct nvme_id_namespace *id, const struct nvme_namespace *ns)
{
	id->nsze = id->ncap = htole64(ns->size_bytes / SDT_SECTOR_BYTES);
	id->nuse = ns->optimized ? id->nsze : 0; /* allocation is not tracked */
	id->nsfeat = 0x10;			 /* preferred sizes */
	id->nmic = 1;				 /* shared */
	id->rescap = 0xff;			 /* persistence, every type, IEKEY as in 1.3 */
	id->dlfeat = 0x09; /* deallocated blocks read as zeros; Write Zeroes deallocates */
	id->npwg = id->npwa = id->npdg = id->npda = htole16(BLOCK_SECTORS - 1);
	id->mssrl = htole16(NVME_COPY_RANGE_BLOCKS);
	id->mcl = htole32(NVME_COPY_BYTES / SDT_SECTOR_BYTES);
	id->msrc = NVME_COPY_RANGES - 1;
	id->nows = htole16(NVME_TRANSFER_BYTES / SDT_SECTOR_BYTES - 1);
	id->anagrpid = htole32(ns->id);
	id->nsattr = ns->read_only;
	put_uuid(id->nguid, ns->unit->pub);
	id->lbaf0_lbads = 9; /* 512 bytes */
}

static void describe_identifiers(struct nvme_id_descriptor list[2], const Pb__Publication *pub)
{
	list[0].nidt = DESCRIPTOR_NGUID;
	list[1].nidt = DESCRIPTOR_UUID;
	for (unsigned i = 0; i < 2; i++) {
		list[i].nidl = NVME_UUID_BYTES;
		put_uuid(list[i].nid, pub);
	}
}

/* A valid identifier without a namespace has a structure of zeros. */
static int identify_namespace(struct nvme_request *req, uint8_t structure)
{
	struct nvme_controller *ctrl = req->queue->controller;
	uint32_t nsid = nvme_nsid(req);
	struct nvme_namespace *ns = nvme_namespace_find(ctrl, nsid);
	void *data = req->data;

	if (!nsid || nsid >= ctrl->namespace_slots)
		return NVME_INVALID_NAMESPACE;
	if (!ns) {
		nvme_namespaces_listed(ctrl, nsid, nsid);
		return structure == CNS_NAMESPACE ? NVME_OK : NVME_INVALID_NAMESPACE;
	}
	if (structure == CNS_NAMESPACE)
		describe_namespace(data, ns);
	else
		describe_identifiers(data, ns->unit->pub);
	nvme_namespace_identified(ns);
	return NVME_OK;
}

static int list_namespaces(struct nvme_request *req)
{
	struct nvme_controller *ctrl = req->queue->controller;
	uint32_t nsid = nvme_nsid(req);
	uint8_t *at = req->data;

	_Static_assert(ASH_HOST_GROUP_LUNS * 4 <= NVME_IDENTIFY_BYTES, "one page lists all");
	if (nsid >= NVME_NSID_ALL - 1)
		return NVME_INVALID_NAMESPACE;
	for (const struct nvme_namespace *ns = nvme_namespace_next(ctrl, nsid); ns;
	     ns = nvme_namespace_next(ctrl, ns->id), at += 4)
		nvme_put32(at, ns->id);
	nvme_namespaces_listed(ctrl, nsid + 1, NVME_NSID_ALL);
	return NVME_OK;
}

int nvme_identify(struct nvme_request *req)
{
	const struct nvme_controller *ctrl = req->queue->controller;
	const Pb__Publication *pub = ctrl->target ? ctrl->target->pub : NULL;
	uint8_t structure = nvme_dword(req, 10), command_set = nvme_dword(req, 11) >> 24;
	void *data = req->data;

	if (req->bytes != NVME_IDENTIFY_BYTES)
		return NVME_SGL_LENGTH_INVALID;
	if (!pub && structure != CNS_CONTROLLER)
		return NVME_INVALID_FIELD;
	switch (structure) {
	case CNS_CONTROLLER:
		describe_controller(data, ctrl, pub, req->queue->transport);
		return NVME_OK;
	case CNS_NAMESPACE:
	case CNS_DESCRIPTORS:
		return identify_namespace(req, structure);
	case CNS_ACTIVE_NAMESPACES:
		return list_namespaces(req);
	case CNS_COMMAND_SET_CONTROLLER:
		describe_limits(data);
		return command_set ? NVME_INVALID_FIELD : NVME_OK;
	case CNS_COMMAND_SET_NAMESPACE:
		return command_set ? NVME_INVALID_FIELD : NVME_OK;
	default:
		return NVME_INVALID_FIELD;
	}
}
