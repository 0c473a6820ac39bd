package budget

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

func TestBuffersAreReusedWithinTheirLimitUntilIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBuffers(4 << 20)
		first := append(p.Get(1<<20+100), 1)
		p.Put(first)
		if small := p.Get(100 << 10); cap(small) > 150<<10 {
			t.Errorf("%d bytes for 100 KiB", cap(small))
		}
		if again := p.Get(1<<20 + 200); len(again) != 0 || &again[:1][0] != &first[0] {
			t.Error("the buffer was not used again")
		}
		for range 10 {
			p.Put(make([]byte, 1<<20))
		}
		p.Put(make([]byte, 5<<20))
		p.mu.Lock()
		if p.held != 4<<20 || len(p.free) != 4 {
			t.Errorf("%d bytes in %d buffers", p.held, len(p.free))
		}
		p.mu.Unlock()
		time.Sleep(2 * buffersIdle)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.held != 0 || p.free != nil {
			t.Errorf("%d bytes are kept while idle", p.held)
		}
	})
}

func TestFitCopiesOnlyOutOfALooseBuffer(t *testing.T) {
	p, text := NewBuffers(4<<20), bytes.Repeat([]byte("text"), 1<<18)
	full := append(p.Get(9<<17), text...)
	if got := p.Fit(full); &got[0] != &full[0] {
		t.Error("a full buffer was copied")
	}
	if got := p.Fit(full[:70<<10]); !bytes.Equal(got, text[:70<<10]) || cap(got) > 105<<10 || p.held != cap(full) {
		t.Errorf("%d bytes in %d; %d in the pool", len(got), cap(got), p.held)
	}
}
