package codec

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"
	"testing/iotest"
)

type sample struct {
	flag      bool
	u8        uint8
	u16       uint16
	u32       uint32
	u64, uvar uint64
	signed    int64
	text      string
}

func readSample(r *Reader) sample {
	return sample{
		r.Bool(), r.Uint8(), r.Uint16(), r.Uint32(), r.Uint64(), r.Uvarint(), r.Varint(), string(r.Prefixed()),
	}
}

func TestReadsWholeInputAndNoPrefixOfIt(t *testing.T) {
	le := binary.LittleEndian
	b := le.AppendUint64(le.AppendUint32(le.AppendUint16([]byte{1, 2}, 0x0304), 0x05060708), 1<<63|9)
	b = append(binary.AppendVarint(binary.AppendUvarint(b, 300), -300), "\x02hi"...)

	r := NewReader(b)
	want := sample{true, 2, 0x0304, 0x05060708, 1<<63 | 9, 300, -300, "hi"}
	if got := readSample(&r); got != want || !r.Done() {
		t.Fatalf("read %+v, done %v", got, r.Done())
	}
	for size := range b {
		r := NewReader(b[:size])
		readSample(&r)
		if !r.Failed() || r.Done() {
			t.Errorf("%d of %d bytes were accepted", size, len(b))
		}
	}
}

func TestReturnsZerosAfterAFailure(t *testing.T) {
	for name, fail := range map[string]func(*Reader){
		"too many bytes":   func(r *Reader) { r.Bytes(1 << 63) },
		"invalid bool":     func(r *Reader) { r.Bool() },
		"overlong uvarint": func(r *Reader) { r.Uvarint() },
		"overlong varint":  func(r *Reader) { r.Varint() },
		"requirement":      func(r *Reader) { r.Require(false) },
	} {
		r := NewReader(bytes.Repeat([]byte{0xff}, 64))
		fail(&r)
		if !r.Failed() || r.Len() != 0 || readSample(&r) != (sample{}) {
			t.Errorf("%s: the reader continues", name)
		}
	}
}

func TestAppendingToAResultLeavesTheInput(t *testing.T) {
	r := NewReader([]byte("abc"))
	if got := append(r.Bytes(1), 'x'); string(got) != "ax" || r.Done() || string(r.Rest()) != "bc" || !r.Done() {
		t.Fatal("the input was overwritten")
	}
}

// Values of every size lie across the ends of pieces, and of sections that are read whole, in part or not at all.
func TestAStreamReadsLikeASlice(t *testing.T) {
	var section, all []byte
	for i := uint64(0); len(section) < pieceBytes*3/2; i++ {
		section = append(binary.AppendUvarint(section, i%7), "abcdef"[:i%7]...)
		section = binary.AppendUvarint(section, 1<<(i%64))
	}
	for i := range 6 {
		all = append(append(binary.AppendUvarint(all, uint64(i+len(section))), make([]byte, i)...), section...)
	}
	// read keeps what it got, which a later piece must not overwrite.
	read := func(r Reader) (values []byte, done bool) {
		var texts [][]byte
		for i := range 6 {
			s := r.Section(r.Uvarint())
			for unread := []int{0, pieceBytes, s.Len()}[i%3]; s.Len() > unread; {
				if s.HasPrefix("\x00\x00") {
					s.Uint8()
				} else {
					texts = append(texts, s.Bytes(uint64(min(i, s.Len()-1))))
					values = binary.AppendUvarint(values, s.Uvarint())
				}
			}
			r.Require(!s.Failed())
		}
		return append(values, bytes.Join(texts, nil)...), r.Done()
	}
	want, _ := read(NewReader(all))
	if got, done := read(NewStreamReader(bytes.NewReader(all), int64(len(all)))); !done || !bytes.Equal(got, want) {
		t.Errorf("%d bytes of values, want %d; done: %v", len(got), len(want), done)
	}
	broken := io.MultiReader(bytes.NewReader(all[:pieceBytes+5]), iotest.ErrReader(io.ErrClosedPipe))
	if _, done := read(NewStreamReader(broken, int64(len(all)))); done {
		t.Error("an error of the stream is no failure")
	}
}
