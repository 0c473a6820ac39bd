package cli

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ayder "ayder/client"
	"ayder/test/testkit"
)

// The input stays open: the failure alone has to end the run.
func TestAStreamOfLinesEndsAtTheFirstThatIsRefused(t *testing.T) {
	var stored atomic.Int32
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.URL.Query().Has("after"):
			http.Error(w, `{"error":"out_of_order"}`, http.StatusServiceUnavailable)
		case string(body) == "bad", strings.Contains(string(body), base64.StdEncoding.EncodeToString([]byte("bad"))):
			http.Error(w, `{"error":"body_too_large"}`, http.StatusRequestEntityTooLarge)
		default:
			stored.Add(int32(strings.Count(string(body), "\n")))
			fmt.Fprint(w, "{}")
		}
	})
	open, w := io.Pipe()
	defer w.Close()
	var said strings.Builder
	code := Run(t.Context(), []string{"produce", "t", "--key-separator", ":", "--server", server}, noEnv,
		Streams{In: io.MultiReader(strings.NewReader("k:1\nl:2\nk:bad\nk:4\nl:5\n"), open), Err: &said})
	if code != 1 || stored.Load() != 2 || !strings.Contains(said.String(), "from line 3 of the input") ||
		!strings.Contains(said.String(), "lines 1 to 2 were appended") {
		t.Errorf("exit status %d, %d stored: %s", code, stored.Load(), &said)
	}
}

func TestLinesAreNotSentAgainToAnOldServer(t *testing.T) {
	for _, flag := range []string{"--text", "--key=k", "--key-separator=:"} {
		var requests atomic.Int32
		server := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if !r.URL.Query().Has("route") {
				requests.Add(1)
			}
			http.Error(w, `{"error":"unknown_parameter"}`, http.StatusBadRequest)
		})
		var said strings.Builder
		code := Run(t.Context(), []string{"produce", "t", flag, "--server", server}, noEnv,
			Streams{In: strings.NewReader("k:1\n"), Err: &said})
		if code != 1 || requests.Load() != 0 || !strings.Contains(said.String(), oldServer) {
			t.Errorf("%s: exit status %d, %d requests without route: %s", flag, code, requests.Load(), &said)
		}
	}
}

// countingTopic is a server that counts its requests, and the lines of each partition.
type countingTopic struct {
	partitions, requests atomic.Int32
	lines                [8]atomic.Int32
	onBatch              func(r *http.Request) // runs before its lines are counted; may be nil
	stored               sync.Map              // idempotency keys
	hidesToken           bool                  // as a gateway may
	shrinksTo            int32                 // partitions, after the first request; 0: it does not
}

func (c *countingTopic) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.requests.Add(1)
	if r.URL.Path == "/broker/token" {
		if c.hidesToken {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, "{}")
		return
	}
	body, _ := io.ReadAll(r.Body)
	n, _ := strconv.Atoi(r.URL.Query().Get("partition"))
	partitions := c.partitions.Load()
	if c.shrinksTo > 0 {
		c.partitions.Store(c.shrinksTo)
	}
	if n >= int(partitions) {
		text := fmt.Sprintf(`{"error":"unknown_partition","message":"it has %d partitions"}`, partitions)
		http.Error(w, text, http.StatusNotFound)
		return
	}
	if c.onBatch != nil {
		c.onBatch(r)
	}
	// Like a server, it holds a batch until the one that it names is stored. That may have been refused.
	for after := r.URL.Query().Get("after"); c.shrinksTo > 0 && after != ""; time.Sleep(time.Millisecond) {
		if _, ok := c.stored.Load(after); ok {
			break
		} else if r.Context().Err() != nil {
			return
		}
	}
	c.stored.Store(r.URL.Query().Get("idempotency_key"), true)
	c.lines[n].Add(int32(strings.Count(string(body), "\n")))
	fmt.Fprint(w, "{}")
}

func (c *countingTopic) produce(t *testing.T, lines int, flags ...string) {
	c.partitions.Store(int32(len(c.lines)))
	file := t.TempDir() + "/lines"
	testkit.Must(t, os.WriteFile(file, []byte(strings.Repeat("k:v\n", lines)), 0o600))
	var said strings.Builder
	args := append([]string{"produce", "t", file, "--server", serve(t, c.ServeHTTP)}, flags...)
	if code := Run(t.Context(), args, noEnv, Streams{Err: &said}); code != 0 {
		t.Fatalf("exit status %d: %s", code, &said)
	}
}

func TestAFileWithoutKeysIsSpreadEvenly(t *testing.T) {
	var c countingTopic
	c.produce(t, 12_000)
	for i := range c.lines {
		if got := c.lines[i].Load(); got < 1500-batchLines || got > 1500+batchLines {
			t.Errorf("partition %d has %d lines", i, got)
		}
	}
}

func TestLinesAreSpreadBehindAGatewayThatPassesOnlyProduces(t *testing.T) {
	c := countingTopic{hidesToken: true}
	c.produce(t, 12_000)
	for i := range c.lines {
		if c.lines[i].Load() == 0 {
			t.Errorf("partition %d has no lines", i)
		}
	}
}

func TestBatchesForAllPartitionsAreUnderWayAtOnce(t *testing.T) {
	var c countingTopic
	var seen sync.Map
	var reached atomic.Int32
	waiting, release := context.WithTimeout(t.Context(), 20*time.Second)
	defer release()
	c.onBatch = func(r *http.Request) {
		if _, again := seen.LoadOrStore(r.URL.Query().Get("partition"), true); !again && reached.Add(1) == 8 {
			release()
		}
		<-waiting.Done()
	}
	c.produce(t, 12_000)
	if waiting.Err() != context.Canceled {
		t.Error("a partition had to wait for the response of another")
	}
}

func TestARetryOfASpreadBatchKeepsItsPartition(t *testing.T) {
	var partitions sync.Map
	c := countingTopic{onBatch: func(r *http.Request) {
		key, now := r.URL.Query().Get("idempotency_key"), r.URL.Query().Get("partition")
		if first, again := partitions.LoadOrStore(key, now); !again {
			panic(http.ErrAbortHandler)
		} else if first != now {
			t.Errorf("%s went to partitions %s and %s", key, first, now)
		}
	}}
	c.produce(t, 3000)
}

func TestLinesGoOnInATopicThatHasShrunk(t *testing.T) {
	c := countingTopic{shrinksTo: 1}
	c.produce(t, 3000)
	if got := c.lines[0].Load(); got != 3000 {
		t.Errorf("%d lines are stored", got)
	}
}

func TestALineTakesOneRequest(t *testing.T) {
	for _, flag := range []string{"--text", "--partition=0", "--key=k", "--key-separator=:"} {
		var c countingTopic
		c.produce(t, 1, flag)
		if c.requests.Load() != 1 {
			t.Errorf("%s: %d requests", flag, c.requests.Load())
		}
	}
}

func TestARetryAdvisesAnAddressOnlyIfNoneIsSet(t *testing.T) {
	for servers, want := range map[string]bool{serverDefault: true, "a,b": false} {
		var said string
		c, err := newClient(servers, "", "", 0, func(format string, a ...any) { said = fmt.Sprintf(format, a...) })
		testkit.Must(t, err)
		c.options.OnRetry(ayder.ErrUnreachable)
		if strings.Contains(said, "--server") != want {
			t.Errorf("%s: %s", servers, said)
		}
	}
}
