//go:build !purego

package jsonscan

import (
	"unsafe"

	"golang.org/x/sys/cpu"
)

const (
	pageBytes = 4096 // the least that is mapped at a time
	overread  = 80   // bytes behind a message that stepsAVX2 may load: a text, a sign, a block and what follows that

	copiedBytesMax = 2 << 10
)

var hasAVX2 = cpu.X86.HasAVX2 && cpu.X86.HasBMI1 && cpu.X86.HasBMI2

// takeUsualSteps is takeStep in a loop, with 32 bytes at a time. It stops at the end of the message, or before a step
// that does not match or has a rare value: an array, an object, an exponent, or the escape \b.
//
// It loads bytes behind b, which never count, but only from the page in which b ends. It leaves long messages alone,
// because the collector cannot interrupt assembly.
func (l *Layout) takeUsualSteps(b []byte, c *cursor) (ended bool) {
	last := uintptr(unsafe.Pointer(unsafe.SliceData(b))) + uintptr(len(b)) - 1
	switch {
	case !hasAVX2 || uint(len(b)-1) >= runBytes:
		return false
	case last%pageBytes < pageBytes-overread:
		return stepsAVX2(&b[0], len(b), &l.steps[0], &l.spans[0], c)
	}
	return len(b) <= copiedBytesMax && l.takeStepsInCopy(b, c)
}

// takeStepsInCopy is for the one message in fifty that ends near the end of a page.
//
//go:noinline
func (l *Layout) takeStepsInCopy(b []byte, c *cursor) (ended bool) {
	var padded [copiedBytesMax + overread]byte
	return stepsAVX2(&padded[0], copy(padded[:], b), &l.steps[0], &l.spans[0], c)
}

//go:noescape
func stepsAVX2(b *byte, size int, steps *step, spans *Span, c *cursor) (ended bool)
