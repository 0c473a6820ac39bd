package link

import (
	"fmt"
	"strings"
	"testing"
)

func TestALinkRemembersItsFirstAndItsLatestWriters(t *testing.T) {
	for copies, want := range map[uint64]string{1: "99 98 97 96 95 94 93! 0", 20: "99 80 60 40 20 2 1 0"} {
		var before *body
		for n := range uint64(100) {
			b := body{History: fmt.Sprint(n), Diverged: []uint32{0}, Reached: []Position{{}}, Before: before}
			if n%copies == 0 {
				b.Reached[0].Next = n + 1
			}
			before = b.asFormer()
		}
		var got []string
		for b := before; b != nil; b = b.Before {
			if b.Trimmed {
				b.History += "!"
			}
			got = append(got, b.History)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("with a copy in every %d: got %v, want %s", copies, got, want)
		}
	}
}
