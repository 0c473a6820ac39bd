package jsonscan

import (
	"bytes"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Whatever follows a message, and however it is cut off, Match loads nothing from the next page.
func TestLayoutStaysInThePage(t *testing.T) {
	mem := testkit.GuardedMemory(t, 4096)
	name, digits := strings.Repeat("n", stepTextBytes-5), strings.Repeat("1", 40)
	for _, value := range []string{"-" + digits, "-1." + digits, `"` + digits + `\n` + digits + `"`, "false"} {
		text := `{"` + name + `":` + value + `,"` + name + name + `":` + value + `}`
		l := learned(text)
		for spare := range 130 {
			for size := range len(text) + 1 {
				at := mem[len(mem)-spare-size:]
				copy(at, bytes.Repeat([]byte("1"), len(at)))
				copy(at, text)
				if checkMatch(t, l, at[:size]) != (size == len(text)) {
					t.Fatalf("%q, %d bytes before the page's end", at[:size], spare)
				}
			}
		}
		if !checkMatch(t, l, mem[:copy(mem, text)]) {
			t.Errorf("%q, at the page's start", text)
		}
	}
}
