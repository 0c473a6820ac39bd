// The floor is the least that a durable HTTP append can cost: one thread reads whatever requests have arrived, appends
// their bodies to a file of zeros, syncs once, and sends each client the same response. It checks nothing, and trusts
// its clients to be load generators.
//
//   floor leader ADDRESS FILE MIB [FOLLOWER_ADDRESS...]
//   floor follower ADDRESS FILE MIB
//
// A leader with followers sends them each commit, and waits for its own disk and one of theirs.
// It sends each commit on to the last client whose request had the method SUBSCRIBE.
// An address is IPV4:PORT, or only a port on loopback.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	MIB = 1 << 20,
	BATCH_BYTES = 64 * MIB,
	RECORD_HEADER_BYTES = 20,
	CLIENTS_MAX = 65536,
	FOLLOWERS_MAX = 8,
	EVENTS_MAX = 1024,
};

static const char response[] = "HTTP/1.1 200 OK\r\nContent-Length: 60\r\nContent-Type: application/json\r\n\r\n"
	"{\"ok\":true,\"offset\":0000000000,\"partition\":0,\"durable\":true}";

// A frame precedes each batch on its way to a follower, which sends the number back once it has synced.
struct frame {
	uint64_t number, bytes;
};

static struct client {
	int used;
	char input[65536];
} *clients[CLIENTS_MAX]; // by descriptor

static int file;
static long file_bytes, file_offset;

static char batch[BATCH_BYTES];
static long batch_bytes;
static int waiting[CLIENTS_MAX], waiting_count; // the clients whose messages are in the batch
static int reader = -1;

static struct pollfd followers[FOLLOWERS_MAX];
static int follower_count;

static long must(long result, const char *what) {
	if (result < 0) {
		perror(what);
		exit(1);
	}
	return result;
}

static struct sockaddr_in parse_address(char *text) {
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	char *colon = strchr(text, ':');
	address.sin_port = htons(atoi(colon ? colon + 1 : text));
	if (colon && (*colon = 0, inet_pton(AF_INET, text, &address.sin_addr) != 1)) {
		fprintf(stderr, "%s is no IPv4 address\n", text);
		exit(2);
	}
	return address;
}

static void enable(int fd, int level, int option) { setsockopt(fd, level, option, &(int){1}, sizeof(int)); }

static void write_all(int fd, const void *bytes, size_t n) {
	for (const char *p = bytes; n > 0;) {
		ssize_t written = write(fd, p, n);
		if (written < 0 && errno == EAGAIN) {
			poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
			continue;
		}
		p += must(written, "write to a follower or the reader");
		n -= written;
	}
}

// open_file writes zeros first, so that no sync has to update the file's size or extents.
static void open_file(const char *name, long mib) {
	file = must(open(name, O_RDWR | O_CREAT | O_TRUNC, 0644), name);
	for (; file_bytes < mib * MIB; file_bytes += MIB)
		must(pwrite(file, batch, MIB, file_bytes), name);
	must(fsync(file), name);
}

// sync_batch starts again at the beginning of a file that is nearly full.
static void sync_batch(void) {
	for (long done = 0; done < batch_bytes;) {
		long n = must(pwrite(file, batch + done, batch_bytes - done, file_offset), "write");
		done += n;
		file_offset += n;
		if (file_offset > file_bytes - BATCH_BYTES)
			file_offset = 0;
	}
	must(fdatasync(file), "sync");
	batch_bytes = 0;
}

static void await_a_follower(uint64_t number) {
	for (int synced = 0; !synced;) {
		poll(followers, follower_count, -1);
		for (int i = 0; i < follower_count; i++) {
			if (!(followers[i].revents & POLLIN))
				continue;
			uint64_t acks[64];
			ssize_t n = read(followers[i].fd, acks, sizeof acks);
			must(n - (ssize_t)sizeof *acks, "a follower has gone");
			synced |= acks[n / sizeof *acks - 1] >= number;
		}
	}
}

static void commit(void) {
	static uint64_t number;
	struct frame frame = {++number, batch_bytes};
	for (int i = 0; i < follower_count; i++) {
		write_all(followers[i].fd, &frame, sizeof frame);
		write_all(followers[i].fd, batch, batch_bytes);
	}
	sync_batch();
	if (follower_count > 0)
		await_a_follower(number);
	if (reader >= 0)
		write_all(reader, batch, frame.bytes);
	for (int i = 0; i < waiting_count; i++)
		if (write(waiting[i], response, sizeof response - 1) < 0 && errno != EPIPE && errno != ECONNRESET &&
		    errno != EBADF)
			must(-1, "respond");
	waiting_count = 0;
}

// receive adds the bodies of a client's complete requests to the batch.
static void receive(int fd) {
	struct client *c = clients[fd];
	ssize_t n = read(fd, c->input + c->used, sizeof c->input - c->used);
	if (n <= 0) {
		if (n < 0 && errno == EAGAIN)
			return;
		if (fd == reader)
			reader = -1;
		close(fd);
		return;
	}
	c->used += n;
	for (char *blank; (blank = memmem(c->input, c->used, "\r\n\r\n", 4));) {
		char *length = memmem(c->input, blank - c->input, "Content-Length: ", 16), *body = blank + 4;
		int body_bytes = length ? atoi(length + 16) : 0, request_bytes = body - c->input + body_bytes;
		if (c->used < request_bytes)
			return;
		if (c->input[0] == 'S') {
			reader = fd;
			c->used = 0;
			return;
		}
		memset(batch + batch_bytes, 0, RECORD_HEADER_BYTES);
		memcpy(batch + batch_bytes + RECORD_HEADER_BYTES, body, body_bytes);
		batch_bytes += RECORD_HEADER_BYTES + body_bytes;
		waiting[waiting_count++] = fd;
		c->used -= request_bytes;
		memmove(c->input, c->input + request_bytes, c->used);
	}
}

static void watch(int epoll, int fd) {
	must(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){.events = EPOLLIN, .data.fd = fd}), "watch");
}

static void lead(int listener, char **addresses) {
	for (; *addresses; addresses++) {
		struct sockaddr_in address = parse_address(*addresses);
		int fd = socket(AF_INET, SOCK_STREAM, 0);
		must(connect(fd, (struct sockaddr *)&address, sizeof address), "connect to a follower");
		enable(fd, IPPROTO_TCP, TCP_NODELAY);
		fcntl(fd, F_SETFL, O_NONBLOCK);
		followers[follower_count++] = (struct pollfd){.fd = fd, .events = POLLIN};
	}
	int epoll = epoll_create1(0);
	watch(epoll, listener);
	for (struct epoll_event events[EVENTS_MAX];;) {
		for (int i = 0, n = epoll_wait(epoll, events, EVENTS_MAX, -1); i < n; i++) {
			int fd = events[i].data.fd;
			if (fd != listener) {
				receive(fd);
			} else if ((fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0) {
				enable(fd, IPPROTO_TCP, TCP_NODELAY);
				if (!clients[fd])
					clients[fd] = malloc(sizeof(struct client));
				clients[fd]->used = 0;
				watch(epoll, fd);
			}
		}
		if (batch_bytes > 0)
			commit();
	}
}

// follow syncs all complete frames at once, until the connection ends.
static void follow(int fd) {
	static char input[BATCH_BYTES];
	enable(fd, IPPROTO_TCP, TCP_NODELAY);
	for (size_t used = 0;;) {
		ssize_t n = read(fd, input + used, sizeof input - used);
		if (n <= 0)
			break;
		used += n;
		size_t done = 0;
		uint64_t last = 0;
		for (struct frame frame; used - done >= sizeof frame; done += sizeof frame + frame.bytes) {
			memcpy(&frame, input + done, sizeof frame);
			if (used - done - sizeof frame < frame.bytes)
				break;
			memcpy(batch + batch_bytes, input + done + sizeof frame, frame.bytes);
			batch_bytes += frame.bytes;
			last = frame.number;
		}
		if (last == 0)
			continue;
		sync_batch();
		write_all(fd, &last, sizeof last);
		used -= done;
		memmove(input, input + done, used);
	}
	close(fd);
}

int main(int argc, char **argv) {
	if (argc < 5 || argc > 5 + FOLLOWERS_MAX) {
		fputs("usage: floor leader|follower ADDRESS FILE MIB [FOLLOWER_ADDRESS...]\n", stderr);
		return 2;
	}
	open_file(argv[3], atol(argv[4]));
	struct sockaddr_in address = parse_address(argv[2]);
	int listener = socket(AF_INET, SOCK_STREAM, 0);
	enable(listener, SOL_SOCKET, SO_REUSEADDR);
	must(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
	must(listen(listener, 1024), "listen");
	fputs("listening\n", stderr);
	if (strcmp(argv[1], "leader") == 0)
		lead(listener, argv + 5);
	for (;;)
		follow(must(accept(listener, NULL, NULL), "accept"));
}
