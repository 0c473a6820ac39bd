package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/netns"
)

// TestRealCluster runs the parts that need the product itself, in their shortest form. What they measure is not
// looked at.
func TestRealCluster(t *testing.T) {
	testkit.LongOnly(t)
	bin := t.TempDir()
	build(t, "go", "build", "-o", bin+"/", "../ayder-bench", "../../cmd/ayder")
	names := []string{"tails", "writes"}
	if network, err := netns.New(1); err != nil {
		t.Log("the parts in network namespaces are left out:", err)
	} else {
		testkit.Must(t, network.Close())
		names = append(names, "pauses")
		build(t, "go", "build", "-C", "../goclients/lines", "-buildvcs=false", "-o", bin+"/")
	}
	l := testLab(t, settings{
		ayder: filepath.Join(bin, "ayder"), bench: filepath.Join(bin, "ayder-bench"),
		nodeFlags: testkit.SmallLog,
		shrink:    100, rounds: 1, duration: time.Second,
		kills: 1,
		tools: bin, parts: names,
		builds: []string{filepath.Join(bin, "ayder")},
	})
	for _, name := range l.parts {
		p, _ := findPart(name)
		if err := l.runPart(p); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	wants := map[string][]string{
		"tails":  {"| 5 k/s, beside queries | ayder A |"},
		"writes": {"| 1 MiB writes | ayder A |", "the disk reads"},
		"pauses": {"| franz-go | cut | 1 |", "| ayder produce | kill | 1 |"},
	}
	if lost, twice := l.most("pauses lost"), l.most("pauses twice"); lost+twice > 0 {
		t.Errorf("of what real clients wrote, %v messages are lost and %v are there twice", lost, twice)
	}
	text := l.report()
	for _, name := range l.parts {
		for _, want := range wants[name] {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in\n%s", want, text)
			}
		}
	}
}

// TestRealLibraries runs our own libraries from their sources. The peers are not installed for tests.
func TestRealLibraries(t *testing.T) {
	testkit.LongOnly(t)
	clients, _ := filepath.Abs("../../clients")
	if _, err := os.Stat(clients + "/typescript/dist"); err != nil {
		t.Skipf("run clients/install.sh first: %v", err)
	}
	bin := t.TempDir()
	testkit.Must(t, os.CopyFS(bin+"/libraries", os.DirFS("libraries")))
	testkit.Must(t, os.Mkdir(bin+"/node_modules", 0o755))
	testkit.Must(t, os.Symlink(clients+"/typescript", bin+"/node_modules/ayder"))
	testkit.Must(t, os.CopyFS(bin+"/libraries/ayder", os.DirFS(clients+"/python/ayder")))
	build(t, "go", "build", "-o", bin+"/", "../../cmd/ayder")
	build(t, "go", "build", "-C", "../goclients/backlog", "-buildvcs=false", "-o", bin+"/libraries/")
	l := testLab(t, settings{
		ayder: bin + "/ayder", tools: bin, rounds: 1, shrink: 100, duration: 50 * time.Millisecond,
	})
	p, _ := findPart(librariesPart)
	testkit.Must(t, l.runPart(p))
	for _, name := range []string{loneProduce.name, "Python, ayder", "Node, ayder"} {
		for _, load := range []string{"produce", "consume"} {
			if l.find(librariesPart, name, load).messagesPerS == 0 {
				t.Errorf("not measured: %s, %s", name, load)
			}
		}
	}
	for _, c := range backlogReaders {
		if c.server == uring && l.find(librariesPart, c.name, backlogLoad).messagesPerS == 0 {
			t.Errorf("not measured: %s, %s", c.name, backlogLoad)
		}
	}
}

// deliveryLab has all that Ayder's deliveries need, for turns of a quarter of a second.
func deliveryLab(t *testing.T, rounds int) *lab {
	testkit.LongOnly(t)
	bin := t.TempDir()
	build(t, "go", "build", "-o", bin+"/", "../ayder-bench", "../../cmd/ayder")
	build(t, "go", "build", "-C", "../goclients", "-buildvcs=false", "-o", bin+"/", "./delivery", "./shapes")
	return testLab(t, settings{
		ayder: bin + "/ayder", builds: []string{bin + "/ayder"}, bench: bin + "/ayder-bench", tools: bin,
		zonesScript: "../cloud/zones.py", nodeFlags: testkit.SmallLog,
		rounds: rounds, shrink: 1000, duration: 50 * time.Millisecond,
	})
}

// TestRealDelivery has Ayder and the floor take their turns.
func TestRealDelivery(t *testing.T) {
	l := deliveryLab(t, 2)
	l.floor, l.floorMiB = l.tools+"/floor", 1
	build(t, "cc", "-std=c23", "-o", l.floor, "../floor/floor.c")
	p, _ := findPart(oneNode.part)
	testkit.Must(t, l.runPart(p))
	var order []string
	for _, s := range l.runs {
		order = append(order, s.Server)
		if got := s.Result.Delivery.Count; got != int64(oneNode.rate/4) {
			t.Errorf("%s delivered %d messages in a quarter of a second, at %d a second", s.Server, got, oneNode.rate)
		}
	}
	if want := []string{uring, floor, floor, uring}; !slices.Equal(order, want) {
		t.Errorf("the turns were %q, want %q", order, want)
	}
}

func TestRealTail(t *testing.T) {
	l := deliveryLab(t, 2)
	l.floor, l.floorMiB = l.tools+"/floor", 1
	build(t, "cc", "-std=c23", "-o", l.floor, "../floor/floor.c")
	p, _ := findPart(tailPart)
	testkit.Must(t, l.runPart(p))
	if want := 2 * 2 * len(tailCases); len(l.runs) != want {
		t.Errorf("%d turns, want %d", len(l.runs), want)
	}
}

// TestRealShapes relies on the load generator, which fails unless all messages arrive.
func TestRealShapes(t *testing.T) {
	l := deliveryLab(t, 1)
	p, _ := findPart(shapesPart)
	testkit.Must(t, l.runPart(p))
	if len(l.runs) != 2*len(shapes) {
		t.Errorf("%d measurements, want each shape with both clients", len(l.runs))
	}
}

// TestRealZones holds waits only against what they must exceed, however slow the machine is.
func TestRealZones(t *testing.T) {
	for _, need := range []string{"/usr/include/fuse3", "/dev/fuse", "/dev/net/tun", "/dev/loop-control"} {
		if _, err := os.Stat(need); err != nil || os.Geteuid() != 0 {
			t.Skip("it needs root and ", need)
		}
	}
	l := deliveryLab(t, 1)
	rigs := t.TempDir()
	t.Setenv("TMPDIR", rigs)
	for _, name := range []string{threeZones.part, overlap.part, loadPart} {
		p, _ := findPart(name)
		testkit.Must(t, l.runPart(p))
	}
	e := emulation
	for d, trip := range map[delivery]float64{threeZones: e.ZoneTripMs, distantZones: e.DistantTripMs} {
		s, least := d.find(l, threePlain), trip+e.ZoneTripMs+e.DiskMs
		writes := l.results(d.part, threePlain, d.load)[0].DiskWrites
		if min(d.lowerBoundMs(l), s.latency.P50/1000, s.delivery.P50/1000) < least || writes == 0 {
			t.Errorf("%s: lower bound %v ms, %d disk writes, %+v", d.name, d.lowerBoundMs(l), writes, s)
		}
	}
	for _, s := range []summary{overlap.find(l, threeTwoCommits), loadPoint(l, ayderNative, loadRates[0])} {
		if s.latency.P50/1000 < e.DiskMs {
			t.Errorf("quicker than the disk: %+v", s)
		}
	}
	if left, _ := filepath.Glob(rigs + "/cloud.*"); len(left) > 0 {
		t.Errorf("the zones have left %q", left)
	}
}

func build(t *testing.T, compiler string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath(compiler); err != nil {
		t.Skip(err)
	}
	if text, err := exec.Command(compiler, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", compiler, args, err, text)
	}
}
