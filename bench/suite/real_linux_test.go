package main

import (
	"os"
	"os/exec"
	"path/filepath"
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
	if text, err := exec.Command("go", "build", "-o", bin+"/", "../ayder-bench",
		"../../cmd/ayder").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, text)
	}
	names := []string{"cold", "tails", "writes", "pages", "keyed"}
	if network, err := netns.New(1); err != nil {
		t.Log("the parts in network namespaces are left out:", err)
	} else {
		testkit.Must(t, network.Close())
		names = append(names, "pauses", "catchup")
		build := exec.Command("go", "build", "-C", "../kafka", "-buildvcs=false", "-o", bin+"/kafka-clients")
		if text, err := build.CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, text)
		}
	}
	l := testLab(t, settings{
		ayder: filepath.Join(bin, "ayder"), bench: filepath.Join(bin, "ayder-bench"),
		nodeFlags: testkit.SmallLog,
		shrink:    100, rounds: 1, duration: time.Second,
		kills: 1,
		tools: bin, storeMiB: 10, gapMiB: 20, parts: names,
		builds: []string{filepath.Join(bin, "ayder")},
	})
	for _, name := range l.parts {
		p, _ := findPart(name)
		if err := l.runPart(p); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	wants := map[string][]string{
		"tails":   {"| 5 k/s, beside queries | ayder A |"},
		"cold":    {"| cold fetch, 64 partitions | ayder A |", "the disk reads"},
		"pages":   {"| 5 k/s beside a reader | ayder A |", "loopback carries"},
		"pauses":  {"| franz-go | cut | 1 |", "| ayder produce | kill | 1 |"},
		"catchup": {"| 10 | missed 20 MiB, ", "| 10 | one bit | "},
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
	if text, err := exec.Command("go", "build", "-o", bin+"/", "../../cmd/ayder").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, text)
	}
	build := exec.Command("go", "build", "-C", "../backlog", "-buildvcs=false", "-o", bin+"/libraries/")
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, text)
	}
	l := testLab(t, settings{
		ayder: bin + "/ayder", tools: bin, rounds: 1, shrink: 100, duration: 50 * time.Millisecond,
	})
	p, _ := findPart(librariesPart)
	testkit.Must(t, l.runPart(p))
	for _, name := range []string{"Python, today", "Python, ayder", "Node, ayder"} {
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

func TestRealRoutes(t *testing.T) {
	testkit.LongOnly(t)
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		t.Skip("slowdisk needs root and FUSE")
	}
	bin := t.TempDir()
	for _, dir := range []string{"../ayder-bench", "../slowdisk", "../../cmd/ayder"} {
		build := exec.Command("go", "build", "-C", dir, "-buildvcs=false", "-o", bin+"/")
		if text, err := build.CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, text)
		}
	}
	l := testLab(t, settings{
		ayder: filepath.Join(bin, "ayder"), bench: filepath.Join(bin, "ayder-bench"), tools: bin,
		nodeFlags: testkit.SmallLog, shrink: 10, rounds: 1, duration: 50 * time.Millisecond,
	})
	p, _ := findPart("routes")
	testkit.Must(t, l.runPart(p))
	for _, target := range routesTargets(l) {
		if !target.measured() {
			t.Errorf("not measured: %s", target.text)
		}
	}
	limit := l.median(routesFact("disk MB/s"))
	if mb := l.median(routesFact("MB/s", direct, 1)); mb > 1.5*limit {
		t.Errorf("%v MB/s on disks of %v", mb, limit)
	}
	if n := l.most(routesFact("stored", "killed")); n > 0 {
		t.Errorf("a killed cluster has stored %v writes", n)
	}
}
