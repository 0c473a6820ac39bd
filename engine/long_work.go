package engine

import (
	"slices"
)

// Pause is called between short stretches of work that goes through all of the state, off the loops. It may block, to
// leave the cores to others. bytes is about how much of the state the stretch has covered. A nil Pause is never called.
type Pause func(bytes int64)

const (
	pauseSteps = 4096 // between two calls: a few hundred microseconds at most
	stepBytes  = 16

	copyBytes      = 256 << 10 // of a buffer that are copied at once
	itemBytesUsual = 4 << 10   // that a key, job or the like seldom exceeds
)

// longWork counts the steps of such work, one for each key, job or the like.
type longWork struct {
	pause Pause
	steps int
}

func (w *longWork) step() {
	w.steps++
	if w.steps%pauseSteps == 0 {
		w.rest()
	}
}

func (w *longWork) rest() {
	if w.pause != nil {
		w.pause(pauseSteps * stepBytes)
	}
}

// Go grows a slice in one stretch that cannot be interrupted. If a collection begins meanwhile, all loops wait for it,
// and the page faults of a large buffer take hundreds of milliseconds. So an encoding grows its buffer here.

// expect makes room for about so many bytes. The estimate is rough, so a buffer with room for half of them will do.
func (w *longWork) expect(dst []byte, bytes int) []byte {
	if cap(dst)-len(dst) >= bytes/2 {
		return dst
	}
	return w.grow(dst, max(bytes, len(dst)/4))
}

// appended is the step for something that was appended to dst. It makes room for the next.
func (w *longWork) appended(dst []byte) []byte {
	w.step()
	if len(dst) < copyBytes || cap(dst)-len(dst) >= itemBytesUsual {
		return dst
	}
	return w.grow(dst, len(dst)/4)
}

func (w *longWork) grow(dst []byte, more int) []byte {
	grown := make([]byte, 0, len(dst)+more)
	for part := range slices.Chunk(dst, copyBytes) {
		grown = append(grown, part...)
		w.rest()
	}
	return grown
}
