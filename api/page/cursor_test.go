package page

import (
	"reflect"
	"testing"
)

func TestTopicCursorFitsARequestLine(t *testing.T) {
	c := TopicCursor{Topic: 7}
	for i := range uint64(1024) {
		c.Offsets = append(c.Offsets, 1<<50+i%2*10_000_000_000)
	}
	text := c.String()
	if back, _ := ParseTopicCursor([]byte(text)); len(text) > 7000 || !reflect.DeepEqual(back, c) {
		t.Errorf("%d bytes for %v", len(text), back)
	}
}

func FuzzTopicCursor(f *testing.F) {
	f.Add(TopicCursor{Topic: 3, Offsets: []uint64{9, 0, 1<<63 - 1}}.String())
	f.Add(TopicCursor{Topic: 3, Offsets: []uint64{9}}.String() + ".iq8zk.5.3.abcde-_012")
	f.Add("________________")
	f.Fuzz(func(t *testing.T, text string) {
		c, ok := ParseTopicCursor([]byte(text))
		if back, _ := ParseTopicCursor([]byte(c.String())); ok && !reflect.DeepEqual(back, c) {
			t.Errorf("%v came back as %v", c, back)
		}
	})
}
