//go:build caskzfs

/*
 * Encryption at rest: AES-256-XTS below ZFS, as dm-crypt's aes-xts-plain64 with
 * sectors of 4096 bytes. A sector of zeroes on the disk was never written, and
 * reads as zeroes.
 */
#include "runtime_impl.h"
#include <endian.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#define	SECTOR		EXTENT_ALIGN
#define	TWEAK_UNIT	512

struct cipher {
	EVP_CIPHER_CTX *keyed[2];	/* by IO_READ and IO_WRITE; only copied */
	int holders;			/* besides its creator; atomic */
};

cipher_t *
cipher_hold(cipher_t *c)
{
	if (c != NULL)
		(void) __atomic_add_fetch(&c->holders, 1, __ATOMIC_RELAXED);
	return (c);
}

void
cipher_release(cipher_t *c)
{
	if (c == NULL ||
	    __atomic_fetch_sub(&c->holders, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	EVP_CIPHER_CTX_free(c->keyed[IO_READ]);
	EVP_CIPHER_CTX_free(c->keyed[IO_WRITE]);
	free(c);
}

cipher_t *
cipher_create(const unsigned char *key)
{
	cipher_t *c = calloc(1, sizeof (*c));
	int ok = c != NULL && OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG |
	    OPENSSL_INIT_NO_ATEXIT, NULL);

	for (io_kind_t kind = IO_READ; ok && kind <= IO_WRITE; kind++) {
		ok = (c->keyed[kind] = EVP_CIPHER_CTX_new()) != NULL &&
		    EVP_CipherInit_ex2(c->keyed[kind], EVP_aes_256_xts(), key,
		    NULL, kind == IO_WRITE, NULL);
	}
	if (!ok)
		cipher_release(c);
	return (ok ? c : NULL);
}

static EVP_CIPHER_CTX *
copy_context(const io_t *io)
{
	EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();

	VERIFY(ctx != NULL &&
	    EVP_CIPHER_CTX_copy(ctx, io->cipher->keyed[io->kind]));
	return (ctx);
}

static void
transform_sector(EVP_CIPHER_CTX *ctx, uint64_t off, void *to, const void *from)
{
	uint64_t tweak[2] = { htole64(off / TWEAK_UNIT), 0 };
	int n;

	VERIFY(EVP_CipherInit_ex2(ctx, NULL, NULL, (unsigned char *)tweak, -1,
	    NULL) && EVP_CipherUpdate(ctx, to, &n, from, SECTOR) &&
	    n == SECTOR);
}

static int
is_hole(const char *sector)
{
	return (sector[0] == 0 && memcmp(sector, sector + 1, SECTOR - 1) == 0);
}

/* Encrypt the parts of a write to out, or decrypt those of a read in place. */
static void
transform(const io_t *io, char *out)
{
	EVP_CIPHER_CTX *ctx = copy_context(io);
	uint64_t done = 0;

	VERIFY0(io->off % SECTOR);
	for (int i = 0; i < io->parts; i++) {
		char *at = io->iov[i].iov_base, *end = at + io->iov[i].iov_len;
		VERIFY0(io->iov[i].iov_len % SECTOR);
		for (; at < end; at += SECTOR, done += SECTOR) {
			if (io->kind == IO_WRITE || !is_hole(at)) {
				transform_sector(ctx, io->off + done,
				    io->kind == IO_WRITE ? out + done : at, at);
			}
		}
	}
	EVP_CIPHER_CTX_free(ctx);
}

void
cipher_decrypt(const io_t *io)
{
	transform(io, NULL);
}

/* What the disk gets in place of a request. */
typedef struct {
	io_t io;
	io_t *plain;
	char *encrypted;	/* of a write */
	struct iovec iov[];
} wrapped_t;

static void
wrapped_done(io_t *io, int error)
{
	wrapped_t *w = (wrapped_t *)io;
	io_t *plain = w->plain;

	free(w->encrypted);
	free(w);
	if (error == 0 && plain->kind == IO_READ)
		cipher_decrypt(plain);
	plain->done(plain, error);
}

io_t *
cipher_wrap(io_t *plain)
{
	if (plain->cipher == NULL || plain->kind > IO_WRITE)
		return (plain);
	size_t iov_bytes = plain->parts * sizeof (struct iovec);
	wrapped_t *w = malloc(sizeof (*w) + iov_bytes);

	VERIFY3P(w, !=, NULL);
	*w = (wrapped_t){ *plain, plain };
	w->io.iov = memcpy(w->iov, plain->iov, iov_bytes);
	w->io.done = wrapped_done;
	if (plain->kind == IO_WRITE) {
		VERIFY0(posix_memalign((void **)&w->encrypted, SECTOR,
		    plain->len));
		transform(plain, w->encrypted);
		w->iov[0] = (struct iovec){ w->encrypted, plain->len };
		w->io.parts = 1;
	}
	return (&w->io);
}
