package aof

import (
	"math"
	"time"

	"ayder/aof/internal/disk"
)

// prefaulter gives the active image its pages a little ahead of the writers. The first use of a page takes several
// microseconds, and far longer on a virtual machine. It has its own goroutine, because the others wait for the disk.
type prefaulter struct {
	worker
	l     *Log
	dueAt int64 // the position in the active segment at which it has more to do; under Log.mu
}

// noteRoll says that another segment has become the active one. Under Log.mu.
func (p *prefaulter) noteRoll() { p.dueAt = 0 }

// notePlaced is called for each frame. Small ones take their few pages themselves: a step would hold up many of them
// whenever it shares their core. Under Log.mu.
func (p *prefaulter) notePlaced(frameBytes int64) {
	if frameBytes >= prefaultFrameBytes && p.l.pos >= p.dueAt {
		p.dueAt = math.MaxInt64
		p.kick()
	}
}

func (p *prefaulter) step() time.Duration {
	for img, part := p.next(); img != nil; img, part = p.next() {
		disk.Prefault(part)
		img.release()
	}
	return 0
}

// next returns the part of an image that is due, with a reference to it; nil if there is none.
func (p *prefaulter) next() (*image, []byte) {
	l := p.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active == nil {
		return nil, nil
	}
	img := l.active.img.Load()
	if img == nil {
		return nil, nil
	}
	from, size := max(img.prefaulted, disk.BlockDown(l.pos)), int64(len(img.mem))
	switch {
	case img.reused || from >= size:
		p.dueAt = math.MaxInt64
	case from >= l.pos+prefaultAheadBytes:
		p.dueAt = from - prefaultAheadBytes/2
	case img.acquire():
		// The kernel wants the start of one of its pages, which may be larger than a block.
		from -= from % prefaultStepBytes
		img.prefaulted = min(from+prefaultStepBytes, size)
		return img, img.mem[from:img.prefaulted]
	}
	return nil, nil
}
