package main

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const (
	pausesMore         = 20                     // acknowledgements from which on a client counts as recovered
	pausesEvery        = 5 * time.Millisecond   // between a client's messages
	pausesGiveUp       = 20 * time.Second       // a fault is undone after so long, even if a client still waits
	pausesCalm         = 500 * time.Millisecond // under load, between the recovery and undoing the fault
	pausesMessageBytes = 64
)

const pausesAbout = "Real clients with their default settings and all three addresses each write one message after " +
	"the other. The leader is killed, or cut off from the other nodes while clients still reach it, in turns. A " +
	"pause is a client's longest time between two acknowledgements. In the end every node is asked for all messages."

//go:embed Lines.java
var linesJava []byte

var (
	// Only these are on the page. docs/guide/kafka.md has the pauses of Kafka clients, in more faults.
	ownPausesClients = []string{"ayder produce", "Go", "Python", "TypeScript"}
	pausesClients    = slices.Concat(ownPausesClients, []string{"franz-go", "Java"})
	pausesFaults     = []string{"kill", "cut"}
)

// lineClient is a program that writes each line of its input, and prints a line once that is acknowledged.
type lineClient struct {
	name, topic string
	gaps        ackGaps
}

func pauseFact(fault, client string) string { return "pauses " + fault + " " + client + " ms" }

// pausesCommand is nil for a client that is not installed.
func (l *lab) pausesCommand(a *netnsCluster, c *lineClient) []string {
	brokers, servers := strings.Join(a.kafka, ","), "http://"+strings.Join(a.Addrs(), ",http://")
	script := func(interpreter, name string) []string {
		if path := filepath.Join(l.tools, "libraries", name); contents(path) != "" {
			return []string{interpreter, path, servers, c.topic}
		}
		return nil
	}
	switch {
	case c.name == "ayder produce":
		return []string{l.ayder, "produce", c.topic, "--server", servers, "--token", "dev", "--json-answer"}
	case c.name == "Go":
		return []string{filepath.Join(l.tools, "lines"), "go", servers, c.topic}
	case c.name == "Python":
		return script("python3", "lines.py")
	case c.name == "TypeScript":
		return script("node", "lines.mjs")
	case c.name == "franz-go":
		return []string{filepath.Join(l.tools, "lines"), "franz-go", brokers, c.topic}
	case l.kafka != "":
		jars, source := filepath.Join(l.kafka, "*"), filepath.Join(l.work, "Lines.java")
		return []string{"java", "-cp", jars, source, brokers, c.topic}
	}
	return nil
}

func runPauses(l *lab) error {
	if err := os.WriteFile(filepath.Join(l.work, "Lines.java"), linesJava, 0o644); err != nil {
		return err
	}
	return l.withNetnsCluster("pauses", func(a *netnsCluster) error {
		ctx, cancel := context.WithCancelCause(l.ctx) // a client that gives up ends the part
		var running sync.WaitGroup
		stop := func() { cancel(nil); running.Wait() }
		defer stop()
		var clients []*lineClient
		for _, name := range pausesClients {
			c := &lineClient{name: name, topic: fileName(name), gaps: ackGaps{last: time.Now()}}
			argv := l.pausesCommand(a, c)
			if argv == nil {
				continue
			}
			if err := l.createTopic(a, c.topic, 0); err != nil {
				return err
			}
			clients = append(clients, c)
			running.Go(func() { cancel(c.write(ctx, slices.Concat(a.network.Client(), argv))) })
		}
		for i := range l.kills * len(pausesFaults) {
			if err := l.pauseTrial(ctx, a, clients, pausesFaults[i%len(pausesFaults)]); err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
		}
		stop()
		return l.auditLines(a, clients)
	})
}

// write feeds the program until ctx ends, or until it fails.
func (c *lineClient) write(ctx context.Context, argv []string) error {
	cmd, said := exec.CommandContext(ctx, argv[0], argv[1:]...), new(testkit.Output)
	cmd.Stderr = said
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	for number, acks := 0, bufio.NewScanner(out); ; number++ {
		if _, err := io.WriteString(in, numbered(number)+"\n"); err != nil || !acks.Scan() {
			return fmt.Errorf("%s has given up: %w\n%s", c.name, errors.Join(err, cmd.Wait()), said)
		}
		c.gaps.record(time.Now())
		time.Sleep(pausesEvery)
	}
}

// numbered returns a message that holds its number.
func numbered(number int) string { return fmt.Sprintf("%0*d", pausesMessageBytes, number) }

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// writing returns a function that reports whether every client has written some more messages since.
func writing(clients []*lineClient) func() bool {
	before := map[*lineClient]int64{}
	for _, c := range clients {
		before[c] = c.gaps.count()
	}
	return func() bool {
		return !slices.ContainsFunc(clients, func(c *lineClient) bool { return c.gaps.count() < before[c]+pausesMore })
	}
}

// pauseTrial is one fault, from a whole cluster to a whole cluster.
func (l *lab) pauseTrial(ctx context.Context, a *netnsCluster, clients []*lineClient, fault string) error {
	if err := await(ctx, "all clients write", writing(clients)); err != nil {
		return err
	}
	leader, _, err := a.leader(ctx)
	if err != nil {
		return err
	}
	for _, c := range clients {
		c.gaps.reset()
	}
	harm, mend := func() error { return a.isolate(leader) }, func() error { return a.network.Cut(nil) }
	if fault == "kill" {
		harm, mend = leader.Server.Kill, func() error { return a.Launch(leader) }
	}
	if err := harm(); err != nil {
		return err
	}
	recovered := writing(clients)
	testkit.Within(pausesGiveUp, func() bool { return recovered() || ctx.Err() != nil })
	time.Sleep(pausesCalm)
	if err := errors.Join(mend(), await(ctx, "all clients write again", writing(clients))); err != nil {
		return err
	}
	for _, c := range clients {
		pause := c.gaps.longestGap()
		l.fact(pauseFact(fault, c.name), ms(pause))
		fmt.Fprintf(l.log, "%s of %s: %s paused for %.0f ms\n", fault, leader.ID, c.name, ms(pause))
	}
	return await(ctx, leader.ID+" is back", func() bool { return testkit.IsReady(a.Ask(leader, "GET", "/ready", nil)) })
}

// auditCounts is what an audit has found in a node's log.
type auditCounts struct {
	messages int64
	lost     int64 // acknowledged, and not there
	twice    int64 // copies beyond the first
}

func (c *auditCounts) add(o auditCounts) {
	c.messages += o.messages
	c.lost += o.lost
	c.twice += o.twice
}

// auditLines asks every node for the messages that were acknowledged.
func (l *lab) auditLines(a *netnsCluster, clients []*lineClient) error {
	last, err := a.awaitApplied(l.ctx)
	if err != nil {
		return err
	}
	for _, n := range a.Nodes {
		if err := a.awaitCaughtUp(l.ctx, n, last); err != nil {
			return err
		}
		var sum auditCounts
		for _, c := range clients {
			v, err := c.audit(a, n)
			if err != nil {
				return fmt.Errorf("audit of %s on %s: %w", c.name, n.ID, err)
			}
			sum.add(v)
		}
		l.fact("pauses messages", float64(sum.messages))
		l.fact("pauses lost", float64(sum.lost))
		l.fact("pauses twice", float64(sum.twice))
	}
	return nil
}

func (c *lineClient) audit(a *netnsCluster, n *cluster.Node) (v auditCounts, err error) {
	reader, err := a.Dial(n.Addr())
	if err != nil {
		return v, err
	}
	defer reader.Close()
	copies := map[string]int64{}
	_, err = reader.Each(c.topic, 0, 0, func(m *testkit.Message) error {
		v.messages++
		copies[string(m.ValueB64)]++
		return nil
	})
	for number := range int(c.gaps.count()) {
		found := copies[numbered(number)]
		v.lost, v.twice = v.lost+max(1-found, 0), v.twice+max(found-1, 0)
	}
	return v, err
}

func reportPauses(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, client := range pausesClients {
		for _, fault := range pausesFaults {
			if name := pauseFact(fault, client); len(l.facts[name]) > 0 {
				median, longest := number(l.median(name)), number(l.most(name))
				rows = append(rows, words(client, fault, len(l.facts[name]), median, longest))
			}
		}
	}
	if len(rows) == 0 {
		return
	}
	table(b, []string{"client", "fault", "times", "median pause, ms", "longest"}, rows)
	if len(l.facts["pauses lost"]) == clusterNodes {
		fmt.Fprintf(b, "Of the acknowledged messages, a node lacked at most %.0f, and had at most %.0f twice.\n\n",
			l.most("pauses lost"), l.most("pauses twice"))
	}
}
