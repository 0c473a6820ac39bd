package proxy

import (
	"strings"
	"testing"
	"testing/iotest"

	"ayder/api/wire"
)

func TestDataEventIsPassedOnWithItsControlEvent(t *testing.T) {
	const pair = "event: data\ndata:a\n\nevent: control\ndata:{}\n\n"
	body := iotest.OneByteReader(strings.NewReader(":\n\n" + pair + "event: data\ndata:b\n\n"))
	var pieces []string
	err := relay(t.Context(), body, &Answer{ContentType: wire.EventsType}, new(Request),
		func(a *Answer) { pieces = append(pieces, string(a.Body)) })
	if got := strings.Join(pieces, "|"); err != nil || got != "|:\n\n|"+pair {
		t.Errorf("%q %v", got, err)
	}
}
