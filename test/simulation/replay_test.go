//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/test/testkit"
)

const (
	replayers      = 8
	replayMessages = 4000 // for each
)

// replay is a server with one worker for long reads, whose log has a topic of 64 partitions, and before it a key and a
// few messages of a quiet topic. All that is in files only, on a cloud's ordinary disk.
type replay struct{ *openLoad }

func newReplay(t *testing.T) replay {
	s := setup{nodes: 1}.with("--memory-limit=128MiB", "--segment-bytes=16MiB", "--compress-after=off")
	r := replay{&openLoad{world: newWorld(t, s), write: produceOne}}
	r.main.createTopic("t", 4)
	r.main.createTopic("wide", 64)
	r.main.do("PUT", "/kv/settings/colour", "blue")
	r.main.do("POST", "/broker/topics/quiet/produce-ndjson?partition=0", "1\n2\n3\n")
	for range replayMessages * 64 / 100 * 4 / 3 { // the last quarter stays in memory
		var lines strings.Builder
		for range 100 {
			fmt.Fprintf(&lines, `{"key":"k%d","value":"%0160d"}`+"\n", rand.N(1_000_000), 0)
		}
		r.main.do("POST", "/broker/topics/wide/produce-ndjson?envelope=1&route=key", lines.String())
	}
	time.Sleep(time.Minute)
	disk := r.main.leader().disk
	disk.SetSpeed(aoftest.Speed{Latency: ms, OperationsPerSecond: 3000, BytesPerSecond: 125e6})
	disk.DropCaches()
	return r
}

func (r replay) overHTTP(partition int) {
	c := r.connect(client.Options{}, r.main.leader())
	for offset := 0; offset < replayMessages; offset += 1000 {
		var page struct{ Count int }
		target := fmt.Sprintf("/broker/consume/wide/g/%d?offset=%d&limit=1000", partition, offset)
		if err := call(c, "GET", target, "", &page); err != nil || page.Count != 1000 {
			r.Errorf("%s: %d messages, %v", target, page.Count, err)
		}
	}
}

func (r replay) overKafka(partition int) {
	c, err := r.main.kafkaClient(kgo.FetchMaxPartitionBytes(200_000),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"wide": {int32(partition): kgo.NewOffset().At(0)}}))
	testkit.Must(r, err)
	defer c.Close()
	for read := 0; read < replayMessages; {
		fetches := c.PollFetches(ctx)
		testkit.Must(r, fetches.Err())
		read += fetches.NumRecords()
	}
}

// shortReads returns how long the key and the quiet topic take together.
func (r replay) shortReads() time.Duration {
	began := time.Now()
	for _, target := range []string{"/kv/settings/colour", "/broker/consume/quiet/g/0?offset=0&limit=1000"} {
		testkit.Must(r, call(r.main.admin(), "GET", target, "", nil))
	}
	return time.Since(began)
}

func (r replay) check(read func(partition int)) {
	alone := r.run(200, 2*time.Second).at(90)
	r.shortReads() // which brings them into the system's cache
	var readers sync.WaitGroup
	var took time.Duration
	began, left := time.Now(), replayers
	for n := range replayers {
		readers.Go(func() {
			read(8 * n)
			took, left = time.Since(began), left-1
		})
	}
	readers.Go(func() {
		for ; left > 0; time.Sleep(10 * ms) {
			if waited := r.shortReads(); waited != 0 {
				r.Errorf("reads that need no disk have waited for %v", waited)
			}
		}
	})
	var beside waits
	for left > 0 {
		beside = append(beside, r.run(200, 100*ms)...)
	}
	readers.Wait()
	slices.Sort(beside)
	rate := replayers * replayMessages / took.Seconds()
	r.note("%.0f messages a second; the producer's p90 is %v, and %v alone", rate, beside.at(90), alone)
	if rate < 30_000 || beside.at(90) > 2*alone {
		r.Error("the readers or the producer are too slow")
	}
}

func TestAReplaySharesALimitedDisk(t *testing.T) {
	r := newReplay(t)
	r.check(r.overHTTP)
}

func TestAReplayOverKafkaSharesALimitedDisk(t *testing.T) {
	r := newReplay(t)
	r.check(r.overKafka)
}
