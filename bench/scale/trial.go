package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	probePause   = 200 * time.Microsecond // between the producer's messages
	quietRound   = 500 * time.Millisecond // five rounds include a pass of retention
	segmentBytes = 64 << 20
)

// errRefused is a result, not a failure: an older binary may not know a parameter.
var errRefused = errors.New("refused")

// trial is one server with a data directory of its own.
type trial struct {
	*table
	server *proc.Server
	topics int
	rounds int    // of each call
	size   string // "tenth" or "full"; it starts the names of the facts
	only   string // the name of a part, or none for all
	facts  result.Facts
}

func (t *trial) note(name string, value float64) { t.facts[t.size+" "+name] = []float64{value} }

func (t *trial) manyTopics() error {
	// With "wide" there are as many groups as topics.
	err := cmp.Or(t.fill(t.topics, createTopic), t.addCPU("creating the topics"),
		t.fill(t.topics, produce), t.fill(t.topics-1, commit("")), t.fill(t.topics/10, commit("wide")))
	if err != nil {
		return err
	}
	if err := t.restarts("topics"); err != nil {
		return err
	}
	if err := t.beside("no call", func() error { time.Sleep(quietRound); return nil }); err != nil {
		return err
	}
	for _, target := range []string{
		"/broker/topics", "/broker/topics?limit=1000", "/broker/groups", "/broker/groups/wide", "/metrics",
	} {
		if err := t.beside("GET "+target, func() error { return t.get(target) }); err != nil {
			return err
		}
	}
	return t.beside("a segment and its checkpoint", t.fillSegment)
}

// fillSegment writes as much as a segment holds by default, and leaves time for the checkpoint that follows.
func (t *trial) fillSegment() error {
	c, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	message := make([]byte, 128<<10)
	for range segmentBytes / len(message) {
		if _, err := c.Produce(name(1), 0, message); err != nil {
			return err
		}
	}
	time.Sleep(quietRound)
	return nil
}

func (t *trial) manyKeys() error {
	if err := t.fill(t.topics*keysPerTopic, produceWithKey); err != nil {
		return err
	}
	return t.restarts("keys")
}

// restarts measures a start that replays the log, and one from a checkpoint.
func (t *trial) restarts(what string) error {
	if err := t.restart("start after a crash, "+what, t.server.Kill); err != nil {
		return err
	}
	return t.restart("start after a stop, "+what, t.server.Stop)
}

func (t *trial) restart(row string, end func() error) error {
	if err := end(); err != nil {
		return err
	}
	s, err := proc.Start(t.server.Options)
	if err != nil {
		return err
	}
	t.server = s
	return t.addCPU(row)
}

// addCPU reports the processor time that the server has used since it started.
func (t *trial) addCPU(row string) error {
	used, err := procfs.RunTime(t.server.Pid())
	t.add(row, "cpu "+ms(used))
	t.note(row, used.Seconds())
	return err
}

// get discards the answer as it comes: collecting megabytes would hold up the producer in this process.
func (t *trial) get(target string) error {
	r, err := http.Get("http://:dev@" + t.server.Addr + target)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode/100 == 4 {
		return errRefused
	}
	_, err = io.Copy(io.Discard, r.Body)
	return testkit.Succeeded(testkit.Response{Status: r.StatusCode}, err)
}

// beside reports the server's processor time per round of work, and the producer's longest wait in the median round
// and in the worst.
func (t *trial) beside(row string, work func() error) error {
	c, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	before, err := procfs.RunTime(t.server.Pid())
	if err != nil {
		return err
	}
	waits := make([]time.Duration, t.rounds)
	for i := range waits {
		all, err := waitsDuring(c, work)
		if err == errRefused {
			t.add(row, "refused")
			return nil
		} else if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		waits[i] = slices.Max(all)
	}
	after, err := procfs.RunTime(t.server.Pid())
	slices.Sort(waits)
	t.note(row, waits[t.rounds/2].Seconds()*1000)
	cpu := (after - before) / time.Duration(t.rounds)
	t.add(row, fmt.Sprintf("cpu %-6s wait %s (%s)", ms(cpu), ms(waits[t.rounds/2]), ms(waits[t.rounds-1])))
	return err
}

// waitsDuring produces until work is done, and returns how long each message took.
func waitsDuring(c *testkit.Client, work func() error) (waits []time.Duration, _ error) {
	done := make(chan error, 1)
	go func() { done <- work() }()
	target, body := produce(0)
	for {
		began := time.Now()
		if err := testkit.Succeeded(c.Post(target, []byte(body))); err != nil {
			return nil, err
		}
		waits = append(waits, time.Since(began))
		select {
		case err := <-done:
			return waits, err
		case <-time.After(probePause):
		}
	}
}
