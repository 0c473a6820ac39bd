package raftlog

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// Only what a later frame calls committed is passed on; configurations on the way are noted.
func TestRecoveryHoldsBackTheEnd(t *testing.T) {
	var got []uint64
	r := NewRecovery(3, func(f record.Frame) error { got = append(got, f.Index); return nil })
	config := append([]byte{byte(raft.LogConfiguration)}, raft.EncodeConfiguration(raft.Configuration{})...)
	for _, f := range []record.Frame{
		{Header: record.Header{Index: 4, Staged: 2, Kind: record.KindBatch}},
		{Header: record.Header{Index: 5, Staged: 3, Kind: record.KindRaft}, Payload: config},
		{Header: record.Header{Index: 6, Staged: 5, Kind: record.KindBatch}},
		{Header: record.Header{Index: 7, Staged: 5, Kind: record.KindBatch}},
		{Header: record.Header{Index: 8, Staged: 99, Kind: record.KindBatch}}, // a frame does not vouch for itself
	} {
		if err := r.Frame(f); err != nil {
			t.Fatal(err)
		}
	}
	if want := []uint64{4, 5, 6, 7}; !slices.Equal(got, want) || r.Applied() != 7 {
		t.Fatal(got, r.Applied())
	}
	if len(r.configs) != 1 || r.configs[0].index != 5 {
		t.Fatal(r.configs)
	}
}

// The frame that Open shows is valid during the call only.
func TestRecoveryCopiesWhatItHolds(t *testing.T) {
	var got []string
	r := NewRecovery(0, func(f record.Frame) error { got = append(got, string(f.Payload)); return nil })
	buf := []byte("first")
	_ = r.Frame(record.Frame{Header: record.Header{Index: 1, Kind: record.KindBatch}, Payload: buf})
	copy(buf, "xxxxx")
	_ = r.Frame(record.Frame{Header: record.Header{Index: 2, Staged: 1, Kind: record.KindBatch}, Payload: buf})
	if !slices.Equal(got, []string{"first"}) {
		t.Fatal(got)
	}
}

// A follower that catches up writes its frames long before it knows that they are committed.
func TestRecoveryHoldsLittleOfALongTail(t *testing.T) {
	const frames, committed = 24, 22
	const frameBytes = heldBytesMax / 16
	o := aof.Options{
		Dir: "/log", FS: aoftest.NewMemFS(1), SegmentBytes: 8 * frameBytes, FrameBytesMax: 2 * frameBytes,
		Unpaced: true,
	}
	var known uint64
	o.Committed = func() uint64 { return known }
	log, err := aof.Open(o, nil)
	testkit.Must(t, err)
	thread := log.NewThread(aof.ThreadOptions{OpenMax: 1})
	var want []uint64
	for index := uint64(1); index <= frames; index++ {
		if index == frames {
			known = committed
		}
		b := record.NewBatch()
		b.AppendRecord(payload, index, &record.Record{Value: make([]byte, frameBytes)})
		testkit.Must(t, thread.Append([]*record.Batch{b}))
		want = append(want, index)
	}
	thread.Close()
	testkit.Must(t, log.Close())

	var got []uint64
	r := NewRecovery(0, func(f record.Frame) error { got = append(got, f.Index); return f.Validate() })
	log, err = aof.Open(o, func(f record.Frame) error {
		if held := len(r.held) * frameBytes; held > heldBytesMax+frameBytes {
			t.Errorf("%d bytes are held", held)
		}
		return r.Frame(f)
	})
	testkit.Must(t, err)
	defer log.Close()
	testkit.Must(t, r.CommittedUpTo(log, 0))
	if !slices.Equal(got, want[:committed]) {
		t.Errorf("applied %v, but %d are committed", got, committed)
	}
	testkit.Must(t, r.CommittedUpTo(log, frames+1))
	if !slices.Equal(got, want) {
		t.Errorf("applied %v of %d", got, frames)
	}
}
