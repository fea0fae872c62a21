// SPDX-License-Identifier: MIT
/* Identify. Every node reports the same subsystem and namespace. Comments name the fields. */
#include <stdio.h>
#include <sys/param.h>

#include "sdt/core/nvme/nvme_int.h"

#define IDENTIFY_BYTES 4096u
#define UUID_BYTES 16u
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

enum { DESCRIPTOR_NGUID = 2, DESCRIPTOR_UUID = 3 };

void nvme_put_text(uint8_t *field, size_t bytes, const char *text)
{
	memset(field, ' ', bytes);
	memcpy(field, text, strnlen(text, bytes));
}

static void put_uuid(uint8_t *field, const Pb__Publication *pub)
{
	if (pub->uuid.len == UUID_BYTES)
		memcpy(field, pub->uuid.data, UUID_BYTES);
}

static void put_serial(uint8_t *field, const Pb__Publication *pub)
{
	char serial[SERIAL_BYTES + 1];
	uint8_t uuid[UUID_BYTES] = {0};

	/* Folded, so that every byte counts whichever part distinguishes two volumes. */
	if (pub)
		put_uuid(uuid, pub);
	for (unsigned i = 0; i < SERIAL_BYTES / 2; i++)
		snprintf(serial + 2 * i, 3, "%02x",
			 uuid[i] ^ (i < UUID_BYTES - SERIAL_BYTES / 2 ? uuid[i + SERIAL_BYTES / 2]
								      : 0));
	nvme_put_text(field, SERIAL_BYTES, serial);
}

static void describe_io_controller(uint8_t *id)
{
	id[76] = 0x0b; /* CMIC: several ports and controllers, ANA */
	nvme_put32(id + 92, NVME_NOTICE_NAMESPACE | NVME_NOTICE_ANA); /* OAES */
	id[111] = 1;						      /* CNTRLTYPE: I/O */
	id[258] = 3;						      /* ACL */
	id[260] = 0x03;						      /* FRMW: one read-only slot */
	id[261] |= 0x02;					      /* LPA: effects log */
	id[342] = 10;						      /* ANATT, seconds */
	id[343] = 0x45;		 /* ANACAP: optimized, inaccessible, fixed group */
	nvme_put32(id + 344, 1); /* ANAGRPMAX */
	nvme_put32(id + 348, 1); /* NANAGRPID */
	id[512] = 0x66;		 /* SQES */
	id[513] = 0x44;		 /* CQES */
	nvme_put32(id + 516, 1); /* NN */
	/* ONCS: Compare, Dataset Management, Write Zeroes, reservations, Verify */
	nvme_put16(id + 520, 0xad);
	nvme_put16(id + 522, 1); /* FUSES: compare and write */
	id[525] = 0x06;		 /* VWC: no cache; Flush accepts the broadcast NSID */
	nvme_put16(id + 532, SDT_ATOMIC_BYTES / SDT_SECTOR_BYTES - 1);		/* ACWU */
	nvme_put32(id + 540, 1);						/* MNAN */
	nvme_put32(id + 1792, (NVME_SQE_BYTES + NVME_CAPSULE_DATA_BYTES) / 16); /* IOCCSZ */
	nvme_put32(id + 1796, 1);						/* IORCSZ */
}

static void describe_controller(uint8_t *id, const struct nvme_controller *ctrl,
				const Pb__Publication *pub)
{
	put_serial(id + 4, pub);
	nvme_put_text(id + 24, 40, "Ashlar");	     /* MN */
	nvme_put_text(id + 64, 8, ASHLAR_VERSION);   /* FR */
	id[77] = NVME_MDTS;			     /* MDTS */
	nvme_put16(id + 78, ctrl->id);		     /* CNTLID */
	nvme_put32(id + 80, NVME_VERSION);	     /* VER */
	nvme_put32(id + 96, 1);			     /* CTRATT: 128-bit host identifiers */
	id[259] = NVME_EVENT_REQUESTS - 1;	     /* AERL */
	id[261] = 0x04;				     /* LPA: offsets and long transfers */
	nvme_put16(id + 320, SDT_TICK_MS / 100);     /* KAS */
	nvme_put16(id + 514, NVME_QUEUE_ENTRIES);    /* MAXCMD */
	nvme_put32(id + 536, 1 | 1 << 20 | 1 << 21); /* SGLS: offsets, transport descriptors */
	snprintf((char *)id + 768, 256, "%s", pub ? pub->target_name : NVME_DISCOVERY_NQN);
	id[1803] = 1; /* MSDBD */
	if (pub) {
		describe_io_controller(id);
	} else {
		nvme_put32(id + 92, NVME_NOTICE_DISCOVERY); /* OAES */
		id[111] = 2;				    /* CNTRLTYPE: discovery */
	}
}

static void describe_namespace(uint8_t *id, const struct nvme_controller *ctrl,
			       const Pb__Publication *pub)
{
	uint64_t sectors = ctrl->size_bytes / SDT_SECTOR_BYTES;

	nvme_put64(id, sectors);			       /* NSZE */
	nvme_put64(id + 8, sectors);			       /* NCAP */
	nvme_put64(id + 16, ctrl->nexus.active ? sectors : 0); /* NUSE: allocation is not tracked */
	id[24] = 0x10;					       /* NSFEAT: preferred sizes */
	id[30] = 1;					       /* NMIC: shared */
	id[31] = 0xff; /* RESCAP: persistence, every type, IEKEY as in 1.3 */
	id[33] = 0x09; /* DLFEAT: deallocated blocks read as zeros; Write Zeroes deallocates */
	for (unsigned at = 64; at <= 70; at += 2) /* NPWG, NPWA, NPDG, NPDA */
		nvme_put16(id + at, BLOCK_SECTORS - 1);
	nvme_put16(id + 72, NVME_TRANSFER_BYTES / SDT_SECTOR_BYTES - 1); /* NOWS */
	nvme_put32(id + 92, NVME_ANA_GROUP);				 /* ANAGRPID */
	id[99] = ctrl->read_only;					 /* NSATTR */
	put_uuid(id + 104, pub);					 /* NGUID */
	id[130] = 9;							 /* LBAF0: 512 bytes */
}

static uint8_t *put_descriptor(uint8_t *at, uint8_t type, const Pb__Publication *pub)
{
	at[0] = type;
	at[1] = UUID_BYTES;
	put_uuid(at + 4, pub);
	return at + 4 + UUID_BYTES;
}

int nvme_identify(struct nvme_request *req)
{
	const struct nvme_controller *ctrl = req->queue->controller;
	const Pb__Publication *pub = ctrl->unit ? ctrl->unit->pub : NULL;
	uint8_t structure = nvme_dword(req, 10), command_set = nvme_dword(req, 11) >> 24;
	uint32_t nsid = nvme_nsid(req);

	if (req->bytes != IDENTIFY_BYTES)
		return NVME_SGL_LENGTH_INVALID;
	if (!pub && structure != CNS_CONTROLLER)
		return NVME_INVALID_FIELD;
	switch (structure) {
	case CNS_CONTROLLER:
		describe_controller(req->data, ctrl, pub);
		return NVME_OK;
	case CNS_NAMESPACE:
		if (nsid != NVME_NSID)
			return NVME_INVALID_NAMESPACE;
		describe_namespace(req->data, ctrl, pub);
		return NVME_OK;
	case CNS_ACTIVE_NAMESPACES:
		if (nsid < NVME_NSID)
			nvme_put32(req->data, NVME_NSID);
		return nsid >= NVME_NSID_ALL - 1 ? NVME_INVALID_NAMESPACE : NVME_OK;
	case CNS_DESCRIPTORS:
		if (nsid != NVME_NSID)
			return NVME_INVALID_NAMESPACE;
		put_descriptor(put_descriptor(req->data, DESCRIPTOR_NGUID, pub), DESCRIPTOR_UUID,
			       pub);
		return NVME_OK;
	case CNS_COMMAND_SET_NAMESPACE:
	case CNS_COMMAND_SET_CONTROLLER: /* zeros: no further limits */
		return command_set ? NVME_INVALID_FIELD : NVME_OK;
	default:
		return NVME_INVALID_FIELD;
	}
}
