package integration

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	ayder "ayder/client"
	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

func TestBinaryPagesGiveWhatJSONGives(t *testing.T) {
	c := newConsuming(t, 1, 0)
	const count = 6
	c.post("/broker/topics/t/produce-ndjson?envelope=1&partition=0", `{"value":""}
{"key":"","null":true}
{"key":"k","value_b64":"/wA=","headers":{"a":"1","b":""}}
{"value":"v","headers":{"quoted":"\"é\""},"delay_ms":5000}
{"value":"v","header_pairs":[["a","MQ=="],["a","/w=="]]}
{"value":"v","header_pairs":[["binary","/w=="]]}
`)
	var binaryPages atomic.Int32
	var records [2][]ayder.Record
	var printed [2]string
	for i := range records {
		way := reverseproxy.Start(t, c.addr, func(w http.ResponseWriter, q *http.Request, server http.Handler) {
			if i == 0 {
				q.Header.Del("Accept")
			} else if strings.Contains(q.Header.Get("Accept"), "vnd.ayder.page") {
				binaryPages.Add(1)
			}
			server.ServeHTTP(w, q)
		})
		_, through := library(t, nil, way)
		member, _ := pulling(t, through.Consume(c.ctx, untilEnd(fmt.Sprint("g", i))))
		reader, _ := pulling(t, through.Read(c.ctx, "t", ayder.Position{}))
		for range count {
			for _, r := range []ayder.Record{member(), reader()} {
				if r.History == "" {
					t.Errorf("%v has no history", r)
				}
				r.History = "" // It changes with each write.
				records[i] = append(records[i], r)
			}
		}
		printed[i] = clitest.Must(t, way, "", "consume", "t", "--format=json")
	}
	if !reflect.DeepEqual(records[0], records[1]) || binaryPages.Load() < 3 {
		t.Errorf("from JSON: %v\nfrom %d binary pages: %v", records[0], binaryPages.Load(), records[1])
	}
	if printed[0] != printed[1] || strings.Count(printed[1], "\n") != count {
		t.Errorf("from JSON:\n%sfrom binary pages:\n%s", printed[0], printed[1])
	}
}

// The first member has fetched ahead when the second joins.
func TestLibraryHandsOverABacklogWithoutRepeats(t *testing.T) {
	const partitions, each = 4, 3000
	c := newConsuming(t, partitions, each)
	var times [partitions][each]int
	g := untilEnd("g")
	g.Member = "a"
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	seen := 0
	for r, err := range c.Consume(ctx, g) {
		testkit.Must(t, err)
		times[r.Partition][r.Offset]++
		seen++
		switch seen {
		case 1:
			c.post("/broker/groups/g/join", `{"member":"b","topics":["t"],"session_ms":300000}`)
		case partitions * each / 2:
			cancel()
		}
	}
	g.Member = "b"
	for r, err := range c.Consume(c.ctx, g) {
		testkit.Must(t, err)
		times[r.Partition][r.Offset]++
	}
	for partition := range times {
		for offset, n := range times[partition] {
			if n != 1 {
				t.Fatalf("%d@%d was handled %d times", partition, offset, n)
			}
		}
	}
}

// fullOutput takes one write, and fails at the next once a function has returned.
type fullOutput struct {
	lines  int
	before func(lines int)
}

func (o *fullOutput) Write(b []byte) (int, error) {
	if o.lines > 0 {
		o.before(o.lines)
		return 0, errors.New("the output is full")
	}
	o.lines = strings.Count(string(b), "\n")
	return len(b), nil
}

func TestConsumeCommandCommitsWhatIsWrittenWhileItsOutputBlocks(t *testing.T) {
	c := newConsuming(t, 1, 0)
	clitest.Must(t, c.addr, strings.Repeat(strings.Repeat("x", 999)+"\n", 100), "produce", "t")
	for _, flags := range []string{"--commit", "--join", "--commit --commit-each-page", "--join --commit-each-page"} {
		t.Run(flags, func(t *testing.T) { // A parallel one could wait for its turn until c.ctx has ended.
			group := "--group=g" + strings.ReplaceAll(flags, " ", "")
			isAt := func(lines int) bool {
				next := clitest.Must(t, c.addr, "", "consume", "t", group, "--limit=1", "--format=%o")
				return next == fmt.Sprint(lines)
			}
			out := &fullOutput{before: func(lines int) {
				if !strings.Contains(flags, "each-page") {
					testkit.Eventually(t, "what was written is committed", func() bool { return isAt(lines) })
				}
			}}
			var stderr testkit.Output
			args := append(strings.Fields("consume t "+flags), group, "--server", c.addr)
			cli.Run(c.ctx, args, func(string) string { return "" }, cli.Streams{Out: out, Err: &stderr})
			if !strings.Contains(stderr.String(), "the output is full") || !isAt(out.lines) {
				t.Errorf("after %d lines: %s", out.lines, &stderr)
			}
		})
	}
}
