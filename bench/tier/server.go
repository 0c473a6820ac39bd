package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	tierPath = "/broker/topics/" + topic + "/tier"

	// A server rests when it takes less than restCPU in restSpan.
	restSpan = time.Second
	restCPU  = 30 * time.Millisecond
)

// server is a variant that is running, and what it has been sent.
type server struct {
	*proc.Server
	variant
	group proc.Group

	waits    []time.Duration // of all its requests
	sentMB   float64
	loaded   time.Duration // for how long
	uploaded uint64        // messages, in that time
}

// status is that of the topic's tiering.
type status struct {
	State, Reason   string
	Files, Bytes    uint64
	LagMessages     uint64 `json:"lag_messages"`
	SkippedMessages uint64 `json:"skipped_messages"`
}

func (c *config) start(s *server, st *store) (err error) {
	o := proc.Options{Bin: c.ayder, Args: c.flags}
	if o.Dir, err = os.MkdirTemp(c.dir, "data"); err != nil {
		return err
	}
	if s.tiered {
		o.Args, o.Env = append([]string{"--tier-to", st.url}, c.flags...), st.env
	}
	if c.memoryMiB > 0 {
		if s.group, err = proc.NewGroup("memory"); err != nil {
			return err
		}
		if err := s.group.LimitMemory(c.memoryMiB << 20); err != nil {
			return err
		}
		o.Wrap = s.group.Wrap()
	}
	if s.Server, err = proc.Start(o); err != nil {
		return err
	}
	_, err = s.ask("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, topic, partitions))
	if err == nil && s.tiered {
		_, err = s.ask("PUT", tierPath, "")
	}
	if err != nil {
		return err
	}
	return s.awaitRest()
}

// close ends as much as start has begun.
func (s *server) close() (err error) {
	if s.Server != nil {
		err = s.Kill()
	}
	if s.group.Dir != "" && !testkit.Within(time.Minute, func() bool { return os.Remove(s.group.Dir) == nil }) {
		err = errors.Join(err, fmt.Errorf("the control group %s remains", s.group.Dir))
	}
	return err
}

func (s *server) failure(err error) error {
	return fmt.Errorf("%s: %w\n%s", s.name, err, testkit.Excerpt(s.Log()))
}

func (s *server) ask(method, target, body string) (testkit.Response, error) {
	r, err := testkit.Ask(s.Addr, method, target, []byte(body))
	return r, testkit.Succeeded(r, err)
}

// status fails unless uploads are working.
func (s *server) status() (st status, err error) {
	r, err := s.ask("GET", tierPath, "")
	if err == nil {
		err = r.JSON(&st)
	}
	if err == nil && (st.State != "running" || st.SkippedMessages > 0) {
		err = fmt.Errorf("tiering has the status %s", r.Body)
	}
	return st, err
}

func (s *server) awaitRest() error { return procfs.AwaitRest(s.Pid(), restCPU, restSpan) }

// uploadAll has the backlog uploaded now.
func (s *server) uploadAll() (st status, err error) {
	if _, err := s.ask("PUT", tierPath, `{"upload_ms":1000}`); err != nil {
		return st, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), testkit.HangGuard)
	defer cancel()
	ended := s.Await(ctx, func() bool {
		st, err = s.status()
		return err != nil || st.LagMessages == 0
	})
	return st, errors.Join(err, ended)
}

// awaitEviction returns when a topic has nothing on the disk.
func (s *server) awaitEviction(topic string) error {
	type partition struct {
		Local uint64 `json:"local_offset"`
		Next  uint64 `json:"next_offset"`
	}
	var answer testkit.Response
	if !testkit.Within(testkit.HangGuard, func() bool {
		var st struct{ Partitions []partition }
		answer, _ = s.ask("GET", "/broker/topics/"+topic+"/tier", "")
		return answer.JSON(&st) == nil && len(st.Partitions) > 0 &&
			!slices.ContainsFunc(st.Partitions, func(p partition) bool { return p.Local < p.Next })
	}) {
		return fmt.Errorf("%s is not evicted: %s", topic, &answer)
	}
	return nil
}

// saveProfile replaces the server's earlier profile of that kind.
func (s *server) saveProfile(dir, kind, query string) error {
	r, err := s.ask("GET", "/debug/pprof/"+kind+query, "")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, strings.ReplaceAll(s.name, " ", "-")+"."+kind), r.Body, 0o644)
}
