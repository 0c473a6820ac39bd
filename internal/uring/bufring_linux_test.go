package uring

import (
	"encoding/binary"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"ayder/test/testkit"
)

func armRecv(r *Ring, fd int, b *BufRing, c *results) {
	s := r.SQE()
	s.PrepRecvMultishot(fd, b.Group())
	s.UserData = c.kind.UserData(uint64(fd))
}

func mustWrite(t testing.TB, fd int, s string) {
	t.Helper()
	if n, err := unix.Write(fd, []byte(s)); err != nil || n != len(s) {
		t.Fatalf("wrote %d of %d: %v", n, len(s), err)
	}
}

// One request receives again and again, each time into a buffer of the group, until the stream ends.
func TestMultishotReceive(t *testing.T) {
	r := newRing(t, Config{Entries: 8})
	b, err := r.NewBufRing(4, 16, 3)
	if err != nil {
		t.Fatal(err)
	}
	c := collect(r)
	mine, peer := socketpair(t, unix.SOCK_STREAM)
	armRecv(r, mine, b, c)
	if err := r.Submit(); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two", "three", "sixteen bytes ok", "five", "six"} {
		mustWrite(t, peer, text)
		got := c.await(t, r, 1)[0]
		id, ok := BufferID(got.flags)
		if got.res != int32(len(text)) || !ok || !More(got.flags) || got.payload != uint64(mine) {
			t.Fatalf("%q: got %+v", text, got)
		}
		if s := string(b.Bytes(id)[:got.res]); s != text {
			t.Errorf("received %q, want %q", s, text)
		}
		b.Put(id)
		b.Publish()
	}
	if err := unix.Shutdown(peer, unix.SHUT_WR); err != nil {
		t.Fatal(err)
	}
	if got := c.await(t, r, 1)[0]; got.res != 0 || More(got.flags) {
		t.Errorf("end of stream: %+v", got)
	}
}

// An empty group ends the request with ENOBUFS; nothing is lost, and armed again it goes on.
func TestReceiveWithoutBuffers(t *testing.T) {
	const text = "aaaabbbbccccddddeeeeff"
	r := newRing(t, Config{Entries: 8})
	b, err := r.NewBufRing(2, 4, 1)
	if err != nil {
		t.Fatal(err)
	}
	c := collect(r)
	mine, peer := socketpair(t, unix.SOCK_STREAM)
	mustWrite(t, peer, text)
	received, starved := "", 0
	armRecv(r, mine, b, c)
	var used []uint16
	for received != text {
		for _, got := range c.await(t, r, 1) {
			if id, ok := BufferID(got.flags); ok {
				received += string(b.Bytes(id)[:got.res])
				used = append(used, id)
			}
			if More(got.flags) {
				continue
			}
			if got.res != -int32(unix.ENOBUFS) || len(used) != 2 {
				t.Fatalf("ended with %d (%v), %d buffers used", got.res, errno(got.res), len(used))
			}
			starved++
			for _, id := range used {
				b.Put(id)
			}
			used = used[:0]
			b.Publish()
			armRecv(r, mine, b, c)
		}
	}
	if starved != 2 && starved != 3 { // before Linux 6.17 it tries once more behind the last bytes
		t.Errorf("out of buffers %d times", starved)
	}
}

// The tail counts to 65535 and starts again; buffers and bytes stay together across that.
func TestTailWraps(t *testing.T) {
	const entries, total = 8, 1<<16 + 1000
	r := newRing(t, Config{Entries: 8})
	b, err := r.NewBufRing(entries, 8, 1)
	if err != nil {
		t.Fatal(err)
	}
	mine, peer := socketpair(t, unix.SOCK_SEQPACKET)
	next, ended := uint64(0), 0
	var k Kind
	arm := func() {
		s := r.SQE()
		s.PrepRecvMultishot(mine, b.Group())
		s.UserData = k.UserData(0)
	}
	k = r.Handle(func(_ uint64, res int32, flags uint32) {
		if !More(flags) {
			ended++
			defer arm()
		}
		if res == -int32(unix.ENOBUFS) {
			return
		}
		id, ok := BufferID(flags)
		if res != 8 || !ok {
			t.Fatalf("message %d: result %d, flags %#x", next, res, flags)
		}
		if got := binary.LittleEndian.Uint64(b.Bytes(id)); got != next {
			t.Fatalf("message %d holds %d", next, got)
		}
		next++
		b.Put(id)
	})
	arm()
	var message [8]byte
	for sent := uint64(0); sent < total; {
		for range entries {
			binary.LittleEndian.PutUint64(message[:], sent)
			if _, err := unix.Write(peer, message[:]); err != nil {
				t.Fatal(err)
			}
			sent++
		}
		turn(t, r, func() bool { b.Publish(); return next == sent })
	}
}

// Idle connections hold no buffer: far more receives than buffers are armed at once.
func TestManyReceivesFewBuffers(t *testing.T) {
	const conns = 100
	r := newRing(t, Config{Entries: 128})
	b, err := r.NewBufRing(2, 64, 9)
	if err != nil {
		t.Fatal(err)
	}
	c := collect(r)
	var mine, peers []int
	for range conns {
		m, p := socketpair(t, unix.SOCK_STREAM)
		mine, peers = append(mine, m), append(peers, p)
		armRecv(r, m, b, c)
	}
	if err := r.Submit(); err != nil {
		t.Fatal(err)
	}
	for i, p := range peers {
		mustWrite(t, p, "x")
		got := c.await(t, r, 1)[0]
		if id, ok := BufferID(got.flags); !ok || got.payload != uint64(mine[i]) || got.res != 1 {
			t.Fatalf("connection %d: %+v", i, got)
		} else {
			b.Put(id)
			b.Publish()
		}
	}
}

func TestBytesAreDisjoint(t *testing.T) {
	r := newRing(t, Config{Entries: 8})
	b, err := r.NewBufRing(16, 100, 1)
	if err != nil {
		t.Fatal(err)
	}
	for id := range uint16(16) {
		p := b.Bytes(id)
		if len(p) != 100 || cap(p) != 100 {
			t.Fatalf("buffer %d: %d of %d bytes", id, len(p), cap(p))
		}
		for i := range p {
			p[i] = byte(id)
		}
	}
	for id := range uint16(16) {
		if slices.IndexFunc(b.Bytes(id), func(c byte) bool { return c != byte(id) }) >= 0 {
			t.Errorf("buffer %d was written by another", id)
		}
	}
}

func TestBufRingLimits(t *testing.T) {
	r := newRing(t, Config{Entries: 8})
	for _, c := range []struct{ entries, size uint32 }{{0, 8}, {3, 8}, {1 << 16, 8}, {8, 0}} {
		if _, err := r.NewBufRing(c.entries, c.size, 1); err == nil {
			t.Errorf("%d buffers of %d bytes accepted", c.entries, c.size)
		}
	}
	if _, err := r.NewBufRing(bufRingEntriesMax, 1, 1); err != nil {
		t.Errorf("the largest: %v", err)
	}
	if _, err := r.NewBufRing(8, 8, 1); err == nil {
		t.Error("one group number twice")
	}
}

func TestReceiveAndPutAllocateNothing(t *testing.T) {
	r := newRing(t, Config{Entries: 8})
	b, err := r.NewBufRing(8, 64, 1)
	if err != nil {
		t.Fatal(err)
	}
	mine, peer := socketpair(t, unix.SOCK_STREAM)
	seen := 0
	k := r.Handle(func(_ uint64, _ int32, flags uint32) {
		if id, ok := BufferID(flags); ok {
			seen++
			b.Put(id)
		}
	})
	s := r.SQE()
	s.PrepRecvMultishot(mine, b.Group())
	s.UserData = k.UserData(0)
	text := []byte("hello")
	n := testing.AllocsPerRun(100, func() {
		if _, err := unix.Write(peer, text); err != nil {
			t.Fatal(err)
		}
		if err := r.Wait(testkit.HangGuard); err != nil {
			t.Fatal(err)
		}
		r.Dispatch()
		b.Publish()
	})
	if n != 0 || seen == 0 {
		t.Errorf("%v allocations, %d receives", n, seen)
	}
}
