package record

import "testing"

// Receivers have stored the ids of earlier releases.
func TestAnIDNeverChanges(t *testing.T) {
	m := Record{TimeMs: 5, HasKey: true, Key: []byte("k"), Value: []byte("vv")}
	m.Headers = AppendHeader(AppendHeader(nil, []byte("a"), []byte("b")), []byte(LetterHeaderPrefix+"id"), nil)
	id, at := make([]byte, 0, 32), Place{"t/g", 2, 7, "here"}
	if n := testing.AllocsPerRun(10, func() { id = m.AppendID(id[:0], at) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	if string(id) != "ec9aef2aeeb2f4e6b83f6bd1ca08ffbb" {
		t.Errorf("the id is %s", id)
	}
}
