package kafka

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/test/testkit"
)

// The drivers here run many members in one process, so what these say has one order. With the arguments
// "members HOST PORT" a driver connects to the test, and takes a command from each line:
//
//	join MEMBER NAME=VALUE...    with Java's settings, and topics: a list with commas, or a pattern that begins with ^
//	leave MEMBER
//
// It answers with a line for each event. A member says that it has a partition before it reads it, and that it has
// given one up before its client tells the server:
//
//	MEMBER assigned|revoked|lost TOPIC/PARTITION
//	MEMBER read TOPIC/PARTITION VALUE
//	MEMBER error TEXT
//	MEMBER left
var memberDrivers = map[string]func(*testing.T) []string{
	"java":       func(t *testing.T) []string { return java(installed(t, "members"), "Members") },
	"librdkafka": python("members.py"),
	"franz-go":   itself("franz-go"),
}

// The values of group.protocol.
const classic, incremental = "classic", "consumer"

// driver is a process that runs members.
type driver struct {
	program
	client, addrs string
	conn          net.Conn
	groups        sync.Map // by name
}

func startDriver(t *testing.T, client string, addrs ...string) *driver {
	l, err := net.Listen("tcp", net.JoinHostPort(testkit.Loopback, "0"))
	testkit.Must(t, err)
	defer l.Close()
	host, port, _ := net.SplitHostPort(l.Addr().String())
	d := &driver{client: client, addrs: strings.Join(addrs, ",")}
	d.program = start(t, append(memberDrivers[client](t), "members", host, port)...)
	testkit.Must(t, l.(*net.TCPListener).SetDeadline(time.Now().Add(patience)))
	d.conn, err = l.Accept()
	testkit.Must(t, err)
	t.Cleanup(func() { _ = d.conn.Close() })
	go func() {
		for lines := bufio.NewScanner(d.conn); lines.Scan(); {
			name, event, _ := strings.Cut(lines.Text(), ":")
			g, _ := d.groups.Load(name)
			g.(*group).note(event)
		}
	}()
	return d
}

// group is what the members of one group have said. It fails its test if a partition ever has two owners.
type group struct {
	program
	driver  *driver
	name    string
	mayLose bool // its members may be expelled, and then read on for a moment

	mu      sync.Mutex
	owners  map[string]string // by partition
	reads   map[string]int    // by value
	changes map[string]int    // how many partitions a member has got or given up
	errors  map[string]string // by member
	gone    map[string]bool
	history []string // all events but reads
	faults  []string
}

// group's name begins with that of the client.
func (d *driver) group(t *testing.T, name string) *group {
	g := &group{
		program: program{d.Process, t}, driver: d, name: d.client + "-" + name, owners: map[string]string{},
		reads: map[string]int{}, changes: map[string]int{}, errors: map[string]string{}, gone: map[string]bool{},
	}
	d.groups.Store(g.name, g)
	t.Cleanup(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if (len(g.faults) > 0 && !g.mayLose) || t.Failed() {
			t.Errorf("%s: %.2000q\n%.10000s", g.name, g.faults, strings.Join(g.history, "\n"))
		}
	})
	return g
}

func (g *group) note(event string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	words := append(strings.Fields(event), "")
	member := words[0]
	what := words[1]
	partition := words[2]
	owner := g.owners[partition]
	if (what == "assigned" && owner != "") || (what == "read" && owner != member) || what == "lost" {
		g.faults = append(g.faults, fmt.Sprintf("%s, and its owner is %q", event, owner))
	}
	switch what {
	case "read":
		g.reads[words[3]]++
		return
	case "assigned":
		g.owners[partition] = member
		g.changes[member]++
	case "revoked", "lost":
		if owner == member {
			delete(g.owners, partition)
		}
		g.changes[member]++
	case "error":
		g.errors[member] += event
	case "left":
		g.gone[member] = true
	}
	g.history = append(g.history, time.Now().Format("15:04:05.000 ")+event)
}

func (g *group) command(verb, member string, settings ...string) {
	_, err := fmt.Fprintln(g.driver.conn, strings.Join(append([]string{verb, g.name + ":" + member}, settings...), " "))
	testkit.Must(g.t, err)
}

func (g *group) join(member, protocol, topics string, settings ...string) {
	g.command("join", member, append(settings,
		"bootstrap.servers="+g.driver.addrs, "group.id="+g.name, "group.protocol="+protocol, "topics="+topics)...)
}

func (g *group) leave(member string) {
	g.t.Helper()
	g.command("leave", member)
	g.until(member+" has left", func() bool { return g.gone[member] })
}

// until waits for ok, which may read what the members have said.
func (g *group) until(what string, ok func() bool) {
	g.t.Helper()
	g.await(g.name+": "+what, func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return ok()
	})
}

// awaitShares waits until exactly these members own so many partitions, in equal shares. It returns the owners.
func (g *group) awaitShares(partitions int, members ...string) (owners map[string]string) {
	g.t.Helper()
	g.until(fmt.Sprint(members, " share the partitions"), func() bool {
		owners = maps.Clone(g.owners)
		shares := map[string]int{}
		for _, owner := range owners {
			shares[owner]++
		}
		return !slices.ContainsFunc(members, func(m string) bool { return shares[m] != partitions/len(members) })
	})
	return owners
}

// awaitReads waits until the values from 0 up to count are read. It returns how many reads were repeats.
func (g *group) awaitReads(count int) (repeats int) {
	g.t.Helper()
	g.until(fmt.Sprint(count, " records are read"), func() bool {
		repeats = 0
		for n := range count {
			reads := g.reads[fmt.Sprint(n)]
			if reads == 0 {
				return false
			}
			repeats += reads - 1
		}
		return true
	})
	return repeats
}

// awaitError waits until a member has shown an error with a text, which is in lower case.
func (g *group) awaitError(member, text string) {
	g.t.Helper()
	var shown string
	g.until(member+" shows an error", func() bool {
		shown = g.errors[member]
		return strings.Contains(strings.ToLower(shown), text)
	})
	g.t.Logf("%.400s", shown)
}

// changesOf is how many partitions these members have got or given up so far.
func (g *group) changesOf(members ...string) (n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range members {
		n += g.changes[m]
	}
	return n
}

// franzMembers is the driver of franz-go.
func franzMembers(host, port string) {
	test, running := get(net.Dial("tcp", net.JoinHostPort(host, port))), map[string]context.CancelFunc{}
	for lines := bufio.NewScanner(test); lines.Scan(); {
		words, config := strings.Fields(lines.Text()), map[string]string{}
		if words[0] == "leave" {
			running[words[1]]()
			continue
		}
		for _, setting := range words[2:] {
			name, value, _ := strings.Cut(setting, "=")
			config[name] = value
		}
		stay, leave := context.WithCancel(ctx)
		running[words[1]] = leave
		go franzRun(stay, config, func(format string, args ...any) {
			get(fmt.Fprintln(test, words[1], fmt.Sprintf(format, args...)))
		})
	}
}

func franzRun(stay context.Context, config map[string]string, say func(format string, args ...any)) {
	c := get(kgo.NewClient(franzOptions(config, say)...))
	for stay.Err() == nil {
		fetches := c.PollFetches(stay)
		fetches.EachError(func(_ string, _ int32, err error) { say("error %v", err) })
		fetches.EachRecord(func(r *kgo.Record) { say("read %s/%d %s", r.Topic, r.Partition, r.Value) })
		c.AllowRebalance()
	}
	c.CloseAllowingRebalance()
	say("left")
}

func franzOptions(config map[string]string, say func(format string, args ...any)) []kgo.Opt {
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(config["bootstrap.servers"], ",")...), kgo.MetadataMinAge(often),
		kgo.ConsumeTopics(strings.Split(config["topics"], ",")...),
	}
	if config["group.protocol"] == "share" {
		return append(options, kgo.ShareGroup(config["group.id"]))
	}
	tell := func(what string) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(ctx context.Context, c *kgo.Client, topics map[string][]int32) {
			if what == "revoked" {
				_ = c.CommitUncommittedOffsets(ctx) // if it fails, records are read again, which the tests count
			}
			for topic, partitions := range topics {
				for _, p := range partitions {
					say("%s %s/%d", what, topic, p)
				}
			}
		}
	}
	options = append(options, kgo.ConsumerGroup(config["group.id"]), kgo.AutoCommitInterval(often),
		kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsAssigned(tell("assigned")),
		kgo.OnPartitionsRevoked(tell("revoked")), kgo.OnPartitionsLost(tell("lost")))
	if config["group.protocol"] == incremental {
		options = append(options, kgo.ServerSideBalancer())
	}
	if config["auto.offset.reset"] == "latest" {
		options = append(options, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	}
	if config["group.remote.assignor"] == "range" {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if id := config["group.instance.id"]; id != "" {
		options = append(options, kgo.InstanceID(id))
	}
	if strings.HasPrefix(config["topics"], "^") {
		options = append(options, kgo.ConsumeRegex())
	}
	return options
}
