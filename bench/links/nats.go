package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/test/testkit"
)

// nats is the address of a centre, to which the edge connects as a leaf node with a JetStream domain of its own.
type nats string

func startNATS(s *sites, backlog int) (copier, error)       { return newNATS(s, backlog, "2m") }
func startSyncedNATS(s *sites, backlog int) (copier, error) { return newNATS(s, backlog, "always") }

// newNATS always writes the backlog unsynced, which would take many minutes otherwise.
func newNATS(s *sites, backlog int, sync string) (copier, error) {
	edge, err := s.startDomain("edge", "2m", "")
	if err != nil {
		return nil, err
	}
	leaves, err := testkit.FreeAddr()
	if err = cmp.Or(err, fillNATS(edge.Addr, backlog), edge.Stop()); err != nil {
		return nil, err
	}
	centre, err := s.startDomain("centre", sync, fmt.Sprintf("listen: %q, compression: s2_fast", leaves))
	if err != nil {
		return nil, err
	}
	addr, err := s.line.open(leaves)
	if err != nil {
		return nil, err
	}
	remotes := fmt.Sprintf(`remotes: [{url: "nats://%s", compression: s2_fast}]`, addr)
	if edge, err = s.startDomain("edge", sync, remotes); err != nil {
		return nil, err
	}
	s.target = []string{"-target=nats", "-addr", edge.Addr}
	return nats(centre.Addr), nil
}

func (s *sites) startDomain(name, sync, leafnodes string) (*peers.Process, error) {
	addr, err := testkit.FreeAddr()
	dir := filepath.Join(s.data, name)
	if err = cmp.Or(err, os.MkdirAll(dir, 0o700)); err != nil {
		return nil, err
	}
	spec, err := peers.NATSWith(s.nats, addr, dir,
		fmt.Sprintf("domain: %s, sync_interval: %q", name, sync), "leafnodes {"+leafnodes+"}")
	if err != nil {
		return nil, err
	}
	return s.start(spec)
}

func fillNATS(addr string, backlog int) error {
	const step = 5000 // NATS drops messages when too many wait for a stream
	_, err := ask(addr, "$JS.API.STREAM.CREATE.readings", `{"name":"readings","subjects":["readings"]}`)
	for n := 0; n < backlog && err == nil; n += step {
		_, err = ask(addr, "readings", readings[n%len(readings):][:min(step, backlog-n)]...)
	}
	return err
}

// ask publishes bodies, and waits for the reply to the last. If that describes a stream, it returns its length.
func ask(addr, subject string, bodies ...string) (messages int, err error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	out, inbox := bufio.NewWriter(c), ""
	fmt.Fprint(out, "CONNECT {\"verbose\":false}\r\nSUB _INBOX.links 1\r\n")
	for i, body := range bodies {
		if i == len(bodies)-1 {
			inbox = "_INBOX.links "
		}
		fmt.Fprintf(out, "PUB %s %s%d\r\n%s\r\n", subject, inbox, len(body), body)
	}
	if err := cmp.Or(c.SetDeadline(time.Now().Add(time.Minute)), out.Flush()); err != nil {
		return 0, err
	}
	in := bufio.NewScanner(c)
	for in.Scan() {
		if strings.HasPrefix(in.Text(), "MSG ") && in.Scan() {
			var reply struct {
				Error any
				State struct{ Messages int }
			}
			if json.Unmarshal(in.Bytes(), &reply) != nil || reply.Error != nil {
				return 0, fmt.Errorf("%s: %s", subject, in.Text())
			}
			return reply.State.Messages, nil
		}
	}
	return 0, cmp.Or(in.Err(), errors.New(subject+": no reply"))
}

func (n nats) begin(name string) error {
	_, err := ask(string(n), "$JS.API.STREAM.CREATE."+name,
		fmt.Sprintf(`{"name":%q,"sources":[{"name":"readings","external":{"api":"$JS.edge.API"}}]}`, name))
	return err
}

func (n nats) arrived(name string) (int, error) {
	return ask(string(n), "$JS.API.STREAM.INFO."+name, "")
}

func (n nats) end(name string) error {
	_, err := ask(string(n), "$JS.API.STREAM.DELETE."+name, "")
	return err
}
