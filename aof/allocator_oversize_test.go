package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestFrameLargerThanASegment(t *testing.T) {
	x := newThreaded(t, nil)
	sizes := []int{3 * rigSegment, 400, rigSegment, 2 * rigSegment, 400, 5 * rigSegment, 400}
	within(t, "appending", func() {
		x.append(x.batch(sizes[0]), x.batch(sizes[1]), x.batch(sizes[2]), x.batch(sizes[3]), x.batch(sizes[4]))
	})
	testkit.Eventually(t, "a roll", x.log.Roll) // the next one meets an empty segment
	within(t, "appending", func() { x.append(x.batch(sizes[5]), x.batch(sizes[6])) })
	x.close()
	mustCheck(t, x.fs)
	x.open(aof.ThreadOptions{})
	defer x.close()
	for i, size := range sizes {
		_, payload, err := x.log.Entry(uint64(i+1), nil)
		mustBe(t, err, nil)
		mustEqual(t, record.FrameHeaderBytes+len(payload), size)
	}
}
