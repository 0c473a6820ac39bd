package api

import (
	"fmt"
	"testing"
)

// invoice is an atomic request that produces, and commits an offset of the group g.
func invoice(offset int) string {
	return fmt.Sprintf(`POST /broker/atomic {"ops":[{"produce":{"topic":"t","partition":1,"value":"invoice"}},`+
		`{"commit":{"topic":"t","group":"g","partition":0,"offset":%d}}]}`, offset)
}

func TestARepeatedAtomicCommitIsAProblem(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", func(o *settings) { o.CommitIsLast, o.Loops = true, loops })
		f.sections(2)
		repeat := func(offset int, listed bool) {
			t.Helper()
			for range 11 {
				f.answersWith(invoice(offset), 200, "", "Ayder-Compat", "off")
			}
			counts := f.expect(200, "GET", "/admin/problems", "")["counts"].(map[string]any)
			if _, is := counts["repeated_commit"]; is != listed {
				t.Errorf("%d loops, offset %d: the problems are %v", loops, offset, counts)
			}
		}
		repeat(1, true)
		f.answersWith("GET /admin/problems", 200, `"subject":"g"`)
		repeat(2, false) // the end, where there is no message to repeat
	}
}
