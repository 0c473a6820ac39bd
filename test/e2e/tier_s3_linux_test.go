package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	parquetPython = "../../bin/parquet/bin/python"

	orderPartitions = 4
	ordersInBatch   = 40
)

// order is a message, as an envelope and as a row that testdata/tier_rows.py prints.
type order struct {
	Partition int               `json:"partition"`
	Offset    int               `json:"offset"`
	TimeMs    int               `json:"ts_ms"`
	Key       []byte            `json:"key_b64"`
	Value     []byte            `json:"value_b64"`
	Headers   map[string]string `json:"headers"`
}

// orderAt is the message that belongs at an offset. Its key is not text.
func orderAt(partition, offset int) []byte {
	sum := sha256.Sum256(fmt.Append(nil, partition, offset))
	line, _ := json.Marshal(order{ // it has only types that cannot fail
		Partition: partition, Offset: offset, TimeMs: 1_700_000_000_000 + 7*offset + partition,
		Key:     append([]byte{0, 0xff}, sum[:4]...),
		Value:   fmt.Appendf(nil, `{"id":"%x","amount":%d,"note":%q}`, sum, sum[0], strings.Repeat("é", int(sum[1]))),
		Headers: map[string]string{"trace": fmt.Sprintf("%x", sum[4:12])},
	})
	return line
}

// produceOrders writes to every partition until the result is called, which returns their numbers of messages.
func produceOrders(t *testing.T, c *cluster.Fixture) (stop func() []int) {
	var stopping atomic.Bool
	var producers sync.WaitGroup
	counts, errs := make([]int, orderPartitions), make([]error, orderPartitions)
	for p := range counts {
		producers.Go(func() {
			client := c.NewClient(p)
			for errs[p] == nil && !stopping.Load() {
				errs[p] = produceOrderBatch(t.Context(), client, p, counts[p])
				counts[p] += ordersInBatch
				time.Sleep(time.Duration(50*(1+p)) * time.Millisecond)
			}
		})
	}
	t.Cleanup(producers.Wait)
	return func() []int {
		stopping.Store(true)
		producers.Wait()
		testkit.Must(t, errors.Join(errs...))
		return counts
	}
}

func produceOrderBatch(ctx context.Context, client *cluster.Client, partition, first int) error {
	var body []byte
	for i := range ordersInBatch {
		body = append(append(body, orderAt(partition, first+i)...), '\n')
	}
	const target = "/broker/topics/orders/produce-ndjson?envelope=1&partition=%d&idempotency_key=%[1]d-%d"
	r, err := client.Do(ctx, "POST", fmt.Sprintf(target, partition, first), body)
	var a testkit.Append
	if err == nil && (r.Status != 200 || r.JSON(&a) != nil || a.First != uint64(first)) {
		err = fmt.Errorf("the batch for offset %d of partition %d: %s", first, partition, &r)
	}
	return err
}

func TestEachOffsetReachesRealS3OnceThroughKillsAndAnOutage(t *testing.T) {
	testkit.Slow(t)
	if _, err := os.Stat(parquetPython); err != nil {
		t.Skip("DuckDB is missing: .ci/run s3 installs it")
	}
	t.Parallel()
	proc.OnEachS3(t, killUploaders)
}

func killUploaders(t *testing.T, endpoint string) {
	g := newGate(t, endpoint)
	c := cluster.Prepare(t, 3, proc.Options{
		Env:  proc.S3Env(g.URL),
		Args: []string{cluster.IgnorePriorities, "--tier-to", "s3://" + proc.S3Bucket + "/history"},
	})
	backends := proc.Backends(t)
	for i, n := range c.Nodes {
		n.Options.Backend = backends[i%len(backends)]
	}
	c.Start(c.Nodes...)
	c.MustDo("POST", "/broker/topics", fmt.Sprintf(`{"name":"orders","partitions":%d}`, orderPartitions))
	c.MustDo("PUT", "/broker/topics/orders/tier", uploadSoon)
	stop := produceOrders(t, c)

	const kills = 20
	for kill := range kills {
		if kill == kills/2 {
			outage(t, c, g)
		}
		killUploader(t, c, g, kill)
	}
	counts := stop()
	status := awaitTier(t, c.Leader().Addr(), "orders", tierStatus.caughtUp)
	if status.SkippedMessages+status.MissingFiles+status.UnknownFiles > 0 {
		t.Errorf("%+v", status)
	}
	t.Logf("%d kills in uploads, %d requests in the outage, %v messages in %d files", kills, g.broken.Load(), counts,
		status.Files)
	duckDBFinds(t, endpoint, status, counts)
}

// killUploader kills the leader while it waits for the response to an upload. What the store gets of that depends on
// the number of the kill.
func killUploader(t *testing.T, c *cluster.Fixture, g *gate, kill int) {
	var u *heldUpload
	var leader *cluster.Node
	testkit.Retry(t, func() error { // an election may come in between
		leader, u = c.Leader(), g.hold(t)
		if c.Leader() != leader || u.Context().Err() != nil {
			return errors.New("the upload is not the leader's, or it has given up")
		}
		return nil
	})
	const (
		nothing = iota
		half
		whole
		late // the whole file, after the successor has written it
	)
	switch kill % 4 {
	case nothing, late:
	case half:
		g.deliverHalf(t, u)
	case whole:
		if status := g.deliver(t, u); status != http.StatusOK {
			t.Fatalf("the store has responded %d to %s", status, u.URL)
		}
	}
	passed := g.uploads.Load()
	c.Crash(leader)
	testkit.Eventually(t, "the upload ends with its sender", func() bool { return u.Context().Err() != nil })
	// In the other cases, the next kill may hit the successor while it repeats the same file.
	if kill%4 == late {
		testkit.Eventually(t, "the successor is past that file", func() bool { return g.uploads.Load() > passed+1 })
		if status := g.deliver(t, u); status != http.StatusPreconditionFailed {
			t.Fatalf("the store has responded %d to %s, which it should have by now", status, u.URL)
		}
	}
	c.Start(leader)
}

// outage lasts until two leaders have reported it. Producers go on meanwhile.
func outage(t *testing.T, c *cluster.Fixture, g *gate) {
	g.down.Store(true)
	lag := 0
	reported := func() {
		lag = awaitTier(t, c.Leader().Addr(), "orders", func(s tierStatus) bool {
			return s.State == "failing" && s.LagMessages > lag+50*ordersInBatch
		}).LagMessages
	}
	reported()
	leader := c.Leader()
	c.Crash(leader)
	c.Start(leader)
	reported()
	g.down.Store(false)
}

// duckDBFinds wants exactly the orders that were produced in the bucket, as another S3 client lists it.
func duckDBFinds(t *testing.T, endpoint string, status tierStatus, counts []int) {
	cmd := exec.CommandContext(t.Context(), parquetPython, "testdata/tier_rows.py", status.Location)
	cmd.Env = append(proc.S3Env(endpoint), "HOME="+t.TempDir(), "AWS_EC2_METADATA_DISABLED=true")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	testkit.Must(t, err)
	rows := json.NewDecoder(bytes.NewReader(out))
	var found struct{ Files, Bytes int }
	testkit.Must(t, rows.Decode(&found))
	if found.Files != status.Files || found.Bytes != status.Bytes {
		t.Errorf("the bucket has %+v, but the status is %+v", found, status)
	}
	for partition, count := range counts {
		for offset := range count {
			var row order
			err := rows.Decode(&row)
			if got, _ := json.Marshal(row); err != nil || !bytes.Equal(got, orderAt(partition, offset)) {
				t.Fatalf("the row %s, want %s: %v", got, orderAt(partition, offset), err)
			}
		}
	}
	if rows.More() {
		t.Error("there are more rows than messages")
	}
}
