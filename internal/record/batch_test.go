package record

import (
	"bytes"
	"testing"
)

func TestBatchInSealsLikeLoadWithoutACopy(t *testing.T) {
	theirs := NewBatch()
	theirs.AppendRecord(Stream{Topic: 1}, 5, &Record{Value: []byte("value")})
	frame := theirs.Seal(Header{Index: 7, Term: 2, TimeMs: 9}, 1)
	h, ours := theirs.Frame().Header, Header{Index: 7, Term: 2, Durable: 6}
	loaded := NewBatch()
	loaded.Load(&h, frame[FrameHeaderBytes:])
	got, want := BatchIn(&h, frame).Seal(ours, 3), loaded.Seal(ours, 3)
	if !bytes.Equal(got, want) || &got[0] != &frame[0] {
		t.Errorf("%x, want %x in place", got, want)
	}
}
