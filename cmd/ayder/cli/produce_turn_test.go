package cli

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"testing"

	"ayder/internal/fileformat"
	"ayder/test/testkit"
)

// plannedTurn is the first turn of a file with these lines, for a token with these limits.
func plannedTurn(t *testing.T, lines [][]byte, partitions int, limits string) turn {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/broker/token" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprintf(w, `{"error":"unknown_partition","message":"it has %d partitions","limits":%q}`, partitions, limits)
	})
	c, err := newClient(server, "", "", 0, t.Logf)
	testkit.Must(t, err)
	p := producer{s: &session{ctx: t.Context(), client: c}, progress: &progress{size: 1}, query: url.Values{}}
	p.hasRequestLimit = p.askForRequestLimit
	source := newLineSource(fileformat.Options{}, nil)
	defer source.stop()
	source.unread(lines...)
	close(source.lines)
	planned, err := p.planTurn(nil, source, tally{})
	testkit.Must(t, err)
	return planned
}

// numbers get longer, so the first of them are a poor sample.
func numbers(count int) (lines [][]byte) {
	for n := range count {
		lines = append(lines, []byte(strconv.Itoa(n)))
	}
	return lines
}

// The plan is tested and not a run, because a slow machine has the library send batches before they are full.
func TestAShortInputTakesOneRoundOfFewRequests(t *testing.T) {
	for _, c := range []struct{ lines, partitions, batches int }{
		{100_000, 64, 64}, {100_000, 8, 16}, {200_000, 8, 16}, {11_500, 64, 12},
	} {
		lines := numbers(c.lines)
		planned := plannedTurn(t, lines, c.partitions, "bytes=1GB/s")
		var batches, room int
		var sent tally
		for _, line := range lines {
			size := len(`{"value_b64":""}`) + base64.StdEncoding.EncodedLen(len(line)) + 1
			if size > room {
				batches, room = batches+1, planned.options.BatchBytes
			}
			room -= size
			sent.add(tally{1, len(line)})
		}
		if batches != c.batches || batches > planned.options.InFlight || planned.isFull(sent) {
			t.Errorf("%+v: %d batches with %+v", c, batches, planned)
		}
	}
}

func TestATokenWithARequestLimitGetsFullBatches(t *testing.T) {
	for _, limits := range []string{"daily=50", "rate=10/s;burst=20"} {
		planned := plannedTurn(t, numbers(100_000), 64, limits)
		if planned.options.BatchBytes != 0 || planned.isFull(tally{bytes: 1 << 40}) {
			t.Errorf("%s: %+v", limits, planned)
		}
	}
}
