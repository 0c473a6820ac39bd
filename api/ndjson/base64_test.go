package ndjson

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func mustAgree(t *testing.T, body []byte) bool {
	got, ok := readBase64(body)
	if ok {
		want, err := Read(append([]byte(" "), body...), true, len(body)+1) // The space rules out the shortcut.
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%q: %+v, want %+v, %v", body, got, want, err)
		}
	}
	return ok
}

var binaryLines = `{"value_b64":"` + strings.Repeat("ab+/", 20) + `YQ==","key_b64":"aw=="}` + "\n" +
	`{"value_b64":""}` + "\n" + `{"value_b64":"` + strings.Repeat("YWJj", 17) + `","key_b64":""}` + "\n"

func TestTheShortcutAgreesWithTheDecoderAfterAnyChangeOfAByte(t *testing.T) {
	testkit.Slow(t)
	if !mustAgree(t, []byte(binaryLines)) {
		t.Fatal("the shortcut is not taken")
	}
	for i := range binaryLines {
		mustAgree(t, []byte(binaryLines[:i]))
		for c := range 256 {
			for replaced := range 2 {
				mustAgree(t, append(append([]byte(binaryLines[:i]), byte(c)), binaryLines[i+replaced:]...))
			}
		}
	}
}

func FuzzReadBinary(f *testing.F) {
	f.Add([]byte(binaryLines))
	f.Fuzz(func(t *testing.T, body []byte) { mustAgree(t, body) })
}
