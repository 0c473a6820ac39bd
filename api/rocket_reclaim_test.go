package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestRocketTopicsFreeWhatSealedOnesDo(t *testing.T) {
	f := newFixture(t, "auto")
	seen := map[string]string{}
	for _, mode := range []string{"sealed", "rocket"} {
		f.call("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":1,"mode":%[1]q}`, mode))
		f.call("POST", "/broker/topics/"+mode+"/produce-ndjson", strings.Repeat("1\n12345\n", 500))
		for _, offset := range []int{3, 3, 4, 700, 999, 1000} { // within a chunk, and across several
			status, m := f.call("POST", "/broker/delete-before",
				fmt.Sprintf(`{"topic":%q,"partition":0,"before_offset":%d}`, mode, offset))
			if status != 200 {
				t.Fatal(status, m)
			}
			seen[mode] += fmt.Sprintln(m["freed_bytes"], f.broker.Engine().Topic([]byte(mode)).Partition(0).Bytes())
		}
	}
	if seen["rocket"] != seen["sealed"] {
		t.Errorf("bytes freed and left: %q", seen)
	}
}
