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

func TestRowsThatLookLikeEventsArePassedOn(t *testing.T) {
	for _, csv := range []string{"log\r\n\"id: 1\n\nevent: data\ndata:a\"\r\n  b\r\n", "a\r\nwithout an end"} {
		var got strings.Builder
		err := relay(t.Context(), iotest.OneByteReader(strings.NewReader(csv)), &Answer{ContentType: wire.CSVType},
			new(Request), func(a *Answer) { got.Write(a.Body) })
		if whole := strings.HasSuffix(csv, "\n"); (err == nil) != whole || (whole && got.String() != csv) {
			t.Errorf("of %q, %q is passed on: %v", csv, got.String(), err)
		}
	}
}
