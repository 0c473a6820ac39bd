package api

import (
	"errors"
	"testing"

	"ayder/broker"
	"ayder/internal/record"
)

// readerOfFiles has nothing in memory.
type readerOfFiles struct{ broker.Reader }

func (readerOfFiles) Read(_ record.Stream, offset, _ uint64, _ bool, _ func(record.Section) bool) (uint64, error) {
	return offset, broker.ErrCold
}

// A buffer for one partition's share would be copied a dozen times as it grows.
func TestAPollThatNeedsTheDiskKeepsTheSizeOfItsPage(t *testing.T) {
	pp := pollPage{limit: 1000, bytes: 4 << 20, list: []position{{end: 10}, {end: 10}}}
	if err := pp.readPartitions(readerOfFiles{}, false); !errors.Is(err, broker.ErrCold) {
		t.Fatal(err)
	}
	if got := pp.target().Bytes; got != pp.bytes {
		t.Errorf("the worker is told of %d bytes, and the page may have %d", got, pp.bytes)
	}
}
