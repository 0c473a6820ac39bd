package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestMessagesThatArriveTogetherStayTogether(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", func(o *settings) { o.Loops = loops })
		f.create(2)
		c, r := f.dial()
		used := map[int]bool{}
		for range 12 {
			fmt.Fprint(c, strings.Repeat(post("/broker/topics/t/produce", "m"), 10))
			partitions := map[int]bool{}
			for range 10 {
				var got struct{ Partition int }
				if status, text := answer(t, r, "POST"); status != 200 || json.Unmarshal([]byte(text), &got) != nil {
					t.Fatal(status, text)
				}
				partitions[got.Partition], used[got.Partition] = true, true
			}
			if len(partitions) != 1 {
				t.Errorf("%d loops: one write went to %v", loops, partitions)
			}
		}
		if len(used) != 2 {
			t.Errorf("%d loops: only %v had a turn", loops, used)
		}
	}
}
