package wire

import (
	"os"
	"regexp"
	"testing"

	"ayder/broker/problem"
)

// A problem without a status would be answered 500. Package problem keeps no list, so its source is read.
func TestEveryProblemHasOneStatus(t *testing.T) {
	source, err := os.ReadFile("../../broker/problem/codes.go")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int{ErrPrecondition.Code: 1}
	for _, m := range regexp.MustCompile(`=\s+\w+\(\s*"(\w+)"`).FindAllSubmatch(source, -1) {
		want[string(m[1])]++
	}
	for status, problems := range statuses {
		for _, p := range problems {
			want[p.Code]--
			if e := From(&problem.Absent{Err: p.With("why")}); e.Status != status || e.Code != p.Code {
				t.Errorf("%s is answered %d %s, want %d", p.Code, e.Status, e.Code, status)
			}
		}
	}
	for code, n := range want {
		if n != 0 {
			t.Errorf("%s: definitions and statuses differ by %d", code, n)
		}
	}
}
