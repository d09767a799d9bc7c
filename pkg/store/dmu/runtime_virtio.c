//go:build caskzfs

/* Requests and answers of virtio-blk and virtio-scsi. */
#include "runtime_impl.h"
#include <endian.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_scsi.h>

#define	UNANSWERED	0xff	/* no status of either protocol */

static void
blk_encode(virtio_slot_t *s, const io_t *io, virtio_sizes_t *n)
{
	static const uint32_t types[] = { VIRTIO_BLK_T_IN, VIRTIO_BLK_T_OUT,
	    VIRTIO_BLK_T_FLUSH, VIRTIO_BLK_T_DISCARD };
	struct virtio_blk_outhdr h = { .type = types[io->kind] };
	struct virtio_blk_discard_write_zeroes range = { io->off / 512,
	    io->len / 512, 0 };

	if (io->kind == IO_DISCARD)
		memcpy(s->data, &range, n->data = sizeof (range));
	else
		h.sector = io->off / 512;
	memcpy(s->request, &h, n->request = sizeof (h));
	n->answer = 1;
}

/* SCSI has this form of a range in commands, and in the list of UNMAP. */
static void
scsi_range(uint8_t *to, uint64_t first, uint32_t blocks)
{
	first = htobe64(first);
	blocks = htobe32(blocks);
	memcpy(to, &first, sizeof (first));
	memcpy(to + sizeof (first), &blocks, sizeof (blocks));
}

static void
scsi_encode(virtio_slot_t *s, const io_t *io, virtio_sizes_t *n, int block)
{
	/* READ (16), WRITE (16), SYNCHRONIZE CACHE (16), UNMAP */
	static const uint8_t codes[] = { 0x88, 0x8a, 0x91, 0x42 };
	struct virtio_scsi_cmd_req r = { .lun = { 1, 0, 0x40, 0 },
	    .tag = (uint32_t)(uintptr_t)s, .cdb = { codes[io->kind] } };
	uint8_t list[24] = { 0, 22, 0, 16 };	/* the lengths of what follows */

	if (io->kind == IO_DISCARD) {
		scsi_range(list + 8, io->off / block, io->len / block);
		memcpy(s->data, list, r.cdb[8] = n->data = sizeof (list));
	} else {
		scsi_range(r.cdb + 2, io->off / block, n->data / block);
	}
	memcpy(s->request, &r, n->request = sizeof (r));
	n->answer = sizeof (struct virtio_scsi_cmd_resp);
}

static int
scsi_decode(const virtio_slot_t *s, const io_t *io)
{
	struct virtio_scsi_cmd_resp r;

	memcpy(&r, s->answer, sizeof (r));
	if (r.response != VIRTIO_SCSI_S_OK)
		return (ENXIO);
	if (r.status == 0)
		return (io->kind == IO_READ && r.resid != 0 ? EIO : 0);
	/* UNIT ATTENTION, parameters changed: once after the disk has grown */
	return ((r.sense[2] & 0xf) == 6 && r.sense[12] == 0x2a ? EAGAIN : EIO);
}

/* Returns how much of io fits into s. Copies it if io is of that kind. */
static size_t
transfer(virtio_slot_t *s, const io_t *io, io_kind_t kind, const cask_ring *r)
{
	size_t at = 0, most = MIN(r->transfer, sizeof (s->data));

	for (int i = 0; i < io->parts && at < most; i++) {
		size_t n = MIN(io->iov[i].iov_len, most - at);
		if (io->kind == kind && kind == IO_WRITE)
			memcpy(s->data + at, io->iov[i].iov_base, n);
		else if (io->kind == kind)
			memcpy(io->iov[i].iov_base, s->data + at, n);
		at += n;
	}
	return (at);
}

virtio_sizes_t
virtio_encode(virtio_slot_t *s, const io_t *io, const cask_ring *r)
{
	virtio_sizes_t n = { .data = transfer(s, io, IO_WRITE, r) };

	if (r->scsi_block != 0)
		scsi_encode(s, io, &n, r->scsi_block);
	else
		blk_encode(s, io, &n);
	memset(s->answer, UNANSWERED, n.answer);
	return (n);
}

int
virtio_decode(virtio_slot_t *s, const io_t *io, const cask_ring *r)
{
	int e = r->scsi_block != 0 ? scsi_decode(s, io) :
	    s->answer[0] == VIRTIO_BLK_S_OK ? 0 : EIO;

	return (e != 0 ? -e : (int)transfer(s, io, IO_READ, r));
}
