package jsonscan

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// escapeByBytes is what AppendString must put between its quotes.
func escapeByBytes(s []byte) (b []byte) {
	for _, c := range s {
		if i := strings.IndexByte("\"\\\n\r\t", c); i >= 0 {
			b = append(b, '\\', `"\nrt`[i])
		} else if c < ' ' {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

// checkString escapes s into so much spare capacity, with the portable routine too, and looks behind that capacity.
func checkString(t *testing.T, s []byte, spare int) {
	t.Helper()
	memory := bytes.Repeat([]byte{'#'}, 1+spare+64)
	want := `#"` + string(escapeByBytes(s)) + `"`
	if got := AppendString(memory[:1:1+spare], s); string(got) != want {
		t.Fatalf("%q with %d bytes to spare: got %q, want %q", s, spare, got, want)
	}
	if written, read := escapeWords(memory[1:1+spare], s); !bytes.Equal(memory[1:1+written], escapeByBytes(s[:read])) {
		t.Fatalf("%q by words: got %q", s[:read], memory[1:1+written])
	}
	if bytes.Count(memory[1+spare:], []byte{'#'}) != 64 {
		t.Fatalf("%q was written beyond %d bytes", s, spare)
	}
}

func TestAppendString(t *testing.T) {
	for c := range 256 {
		for at := range 45 {
			s := bytes.Repeat([]byte{'a'}, 45)
			s[at] = byte(c)
			checkString(t, s, 200)
		}
	}
	for m := range 256 { // each pattern of escapes in each word of a block
		s := bytes.Repeat([]byte{'a'}, 32)
		for i := range s {
			if m>>(i%8)&1 != 0 {
				s[i] = "\"\\\n\r\t"[i%5]
			}
		}
		checkString(t, s, 200)
	}
	for spare := range 300 {
		checkString(t, bytes.Repeat([]byte{'"'}, 100), spare)
		checkString(t, make([]byte, 40), spare)
	}
	checkString(t, append(event(3*runBytes), "\x00\xff"...), 0)
}

func FuzzAppendString(f *testing.F) {
	f.Add(event(200), uint16(300))
	f.Add([]byte(strings.Repeat("é\xff\xa2\xdc\x89\t\x19\\", 9)+"\x00"), uint16(70))
	f.Fuzz(func(t *testing.T, s []byte, spare uint16) { checkString(t, s, int(spare)) })
}

// event returns about size bytes of JSON whose quotes follow no pattern.
func event(size int) []byte {
	r, b := rand.New(rand.NewPCG(1, 2)), []byte("{")
	for len(b) < size {
		b = fmt.Appendf(b, `"%s":"%s",`, "abcdefghij"[r.IntN(9):], "klmnopqrstuvwxyz"[r.IntN(16):])
	}
	return append(b[:len(b)-1], '}')
}

func BenchmarkAppendString(b *testing.B) {
	text, out := event(256<<10), make([]byte, 0, 1<<20)
	for _, size := range []int{8, 64, 1024} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.SetBytes(256 << 10)
			for b.Loop() {
				for at, out := 0, out; at < 256<<10; at += size {
					out = AppendString(out, text[at:at+size])
				}
			}
		})
	}
	b.Run("portable", func(b *testing.B) {
		b.SetBytes(int64(len(text)))
		for b.Loop() {
			escapeWords(out[:cap(out)], text)
		}
	})
}
