// disk LATENCY SPACING RATE FILE mounts 8 GiB of memory over FILE, for a loop device. Every read and write takes LATENCY
// microseconds, however many are under way, and begins at least SPACING microseconds after the one before. That limits
// the operations per second, and a SPACING as long as the LATENCY makes a disk without depth. Unless RATE is 0, their
// bytes are first moved one after the other, at so many MB a second. It needs libfuse3-dev.
#define _GNU_SOURCE
#define FUSE_USE_VERSION 34
#include <err.h>
#include <fuse3/fuse_lowlevel.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>

enum { SLOTS = 4096 };
static const long SIZE = 8L << 30;
static struct reply { long due; fuse_req_t request; size_t size; char *data; } queue[SLOTS];
static long latency, spacing, rate, next_begin, moved_all, head, tail;
static char *memory;

static long now(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000000000L + t.tv_nsec;
}

// due returns when an operation ends that arrives now.
static long due(size_t size) {
	long begin = now();
	if (begin < next_begin) begin = next_begin;
	next_begin = begin + spacing;
	if (begin < moved_all) begin = moved_all;
	moved_all = begin + (rate ? (long)size * 1000 / rate : 0);
	return moved_all + latency;
}

static void on_init(void *unused, struct fuse_conn_info *c) { c->max_background = c->congestion_threshold = 1024; }

static void on_getattr(fuse_req_t r, fuse_ino_t inode, struct fuse_file_info *f) {
	fuse_reply_attr(r, &(struct stat){.st_ino = 1, .st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = SIZE}, 1e6);
}

static void on_read(fuse_req_t r, fuse_ino_t inode, size_t size, off_t at, struct fuse_file_info *f) {
	queue[tail++ % SLOTS] = (struct reply){due(size), r, size, memory + at};
}

static void on_write(fuse_req_t r, fuse_ino_t inode, const char *data, size_t size, off_t at, struct fuse_file_info *f) {
	queue[tail++ % SLOTS] = (struct reply){due(size), r, size, NULL};
	if (memcmp(memory + at, data, size)) memcpy(memory + at, data, size); // Zeros take no memory.
}

int main(int argc, char **argv) {
	if (argc != 5) errx(2, "usage: disk LATENCY SPACING RATE FILE");
	latency = atol(argv[1]) * 1000;
	spacing = atol(argv[2]) * 1000;
	rate = atol(argv[3]);
	memory = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	prctl(PR_SET_TIMERSLACK, 1);
	struct fuse_lowlevel_ops calls = {.init = on_init, .getattr = on_getattr, .read = on_read, .write = on_write};
	struct fuse_session *s = fuse_session_new(&(struct fuse_args)FUSE_ARGS_INIT(1, argv), &calls, sizeof calls, NULL);
	if (!s || fuse_session_mount(s, argv[4])) errx(1, "cannot mount");
	struct fuse_buf buffer = {0};
	for (;;) {
		for (; head < tail && queue[head % SLOTS].due <= now(); head++) {
			struct reply *r = &queue[head % SLOTS];
			r->data ? fuse_reply_buf(r->request, r->data, r->size) : fuse_reply_write(r->request, r->size);
		}
		long left = head < tail ? queue[head % SLOTS].due - now() : 900000000;
		if (ppoll(&(struct pollfd){fuse_session_fd(s), POLLIN}, 1, &(struct timespec){0, left < 0 ? 0 : left}, NULL) < 1) continue;
		if (fuse_session_receive_buf(s, &buffer) <= 0) return 0;
		fuse_session_process_buf(s, &buffer);
	}
}
