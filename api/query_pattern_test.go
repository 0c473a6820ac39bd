package api

import (
	"testing"

	"ayder/internal/record"
)

func TestPatternGoesOnWithoutADeletedTopic(t *testing.T) {
	for path, body := range map[string]string{
		"/broker/query":  `{"source":{"pattern":"o.*"}}`,
		"/broker/search": `{"pattern":"o.*","from_ts_ms":1}`,
		"/broker/join":   `{"left":{"pattern":"o.*"},"right":{"pattern":"o.*"},"on":{"left_key":"n","right_key":"n"}}`,
	} {
		f := newFixture(t, "auto")
		for _, topic := range []string{"o.gone", "o.kept"} {
			f.createTopic(topic, 1)
			f.produceTo(topic, 0, `{"n":1}`)
		}
		kept := uint32(2)
		reading, release := f.holdReads()
		answered := make(chan map[string]any, 1)
		go func() {
			defer close(answered)
			answered <- f.expect(200, "POST", path, body)
		}()
		waitFor(t, "it reads", reading)
		f.expect(200, "DELETE", "/broker/topics/o.gone", "")
		f.log.Set(func(m *memLog) { m.Frames = framesWith(m.Frames, kept) })
		release(false)
		answer := <-answered
		wantAt(t, answer, `["o.gone"]`, "deleted_topics")
		switch path {
		case "/broker/query":
			wantAt(t, answer, `[{"n":1}]`, "rows")
			wantAt(t, answer, `{"o.kept/0":1}`, "source", "next_offsets")
		case "/broker/search":
			wantAt(t, answer, `1`, "count")
			wantAt(t, answer, `{"o.kept/0":1}`, "to_offsets")
		default:
			wantAt(t, answer, `1`, "stats", "rows")
			wantAt(t, answer, `{"o.kept/0":1}`, "next_offsets", "left")
		}
	}
}

// framesWith returns the frames that have a topic's messages, as if the others had been reclaimed.
func framesWith(frames [][]byte, topic uint32) (kept [][]byte) {
	for _, frame := range frames {
		h, _ := record.ReadHeader(frame)
		f := record.Frame{Header: h, Payload: frame[record.FrameHeaderBytes:h.Size]}
		it := f.Iter()
		if sec, ok := it.Next(); ok && sec.Stream.Topic == topic {
			kept = append(kept, frame)
		}
	}
	return kept
}
