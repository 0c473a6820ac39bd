package integration

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/backup"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/tenant"
)

// These tests write a manifest by hand, so no store or uploader takes part. Its topic is the log's first.

// changeHead calls PutManifest with a changed copy of the head.
func changeHead(t *testing.T, s *servertest.Server, change func(*engine.Manifest) *engine.TierFile) {
	t.Helper()
	c, cancel := s.Broker().OwnCall()
	defer cancel()
	old := c.Engine.Manifest(1)
	next := engine.Manifest{Topic: 1, Folder: "folder", Branch: s.Broker().Branch()}
	if old != nil {
		next = *old
	} else {
		next.Name = c.Engine.TopicByID(1).Name()
	}
	_, err := c.PutManifest(1, old, &next, change(&next))
	testkit.Must(t, err)
}

func addEntries(t *testing.T, s *servertest.Server, names ...string) {
	t.Helper()
	for _, name := range names {
		changeHead(t, s, func(m *engine.Manifest) *engine.TierFile {
			m.Next++
			return &engine.TierFile{Number: m.Next - 1, Name: name}
		})
	}
}

func mustHaveEntries(t *testing.T, s *servertest.Server, want ...string) {
	t.Helper()
	c, cancel := s.Broker().OwnCall()
	defer cancel()
	var names []string
	var failed error
	m := c.Engine.Manifest(1)
	testkit.Must(t, c.Offload(func(r broker.Reader) error {
		_, err := r.Read(engine.ManifestStream(1), m.First, m.Next, true, func(sec record.Section) bool {
			var entry record.Record
			for it := sec.Records(); failed == nil && it.Read(&entry); {
				var f *engine.TierFile
				if f, failed = engine.ReadTierFile(&entry); failed == nil {
					names = append(names, f.Name)
				}
			}
			return true
		})
		return err
	}))
	if failed != nil || !slices.Equal(names, want) {
		t.Fatalf("the entries are %q, want %q: %v", names, want, failed)
	}
}

func TestTheLogKeepsAManifestsEntriesUntilTheyAreDead(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", "/broker/topics", `{"name":"secret-topic","partitions":1}`)
	addEntries(t, s.Server, "secret-old", "secret-new")
	s.must("DELETE", "/broker/topics/secret-topic", "")
	changeHead(t, s.Server, func(m *engine.Manifest) *engine.TierFile {
		m.First = 1
		return nil
	})
	erase(t, s.Server)
	s.crash()
	mustHaveEntries(t, s.Server, "secret-new")
	if left := fmt.Sprint(secretsOn(s.Disk())); strings.Contains(left, "secret-old") {
		t.Errorf("left are %s", left)
	}
	c, cancel := s.Broker().OwnCall()
	defer cancel()
	_, err := c.PutManifest(1, c.Engine.Manifest(1), nil, nil)
	testkit.Must(t, err)
	mustErase(t, s.Server)
	testkit.Must(t, s.Stop())
	mustPassCheck(t, s.Server)
}

func TestAManifestChangesOnAFullDisk(t *testing.T) {
	s, u := startOnDisk(t, oneLoop, 20<<20)
	for u.Write("/broker/topics/a/produce?partition=0", tenant.Slab) {
	}
	s.Disk().SetSpace(0)
	addEntries(t, s, "before")
	testkit.Must(t, s.PowerCut())
	s.Start()
	u.MustBeUnready(s.Addr)
	addEntries(t, s, "after")
	mustHaveEntries(t, s, "before", "after")
	if b := s.Broker(); !b.EpochIsDue() || b.Branch() == "" || b.Branch() != b.Engine().Manifest(1).Branch {
		t.Errorf("the log's branch is %q, and the manifest %+v", b.Branch(), b.Engine().Manifest(1))
	}
}

func TestAManifestGoesOnAfterACut(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*servertest.Server) error{
		"in a checkpoint": (*servertest.Server).Stop, "only in the log": (*servertest.Server).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			s := startSingle(t, servertest.Options{})
			s.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
			addEntries(t, s.Server, "first", "damaged", "third", "fourth")
			testkit.Must(t, stop(s.Server))
			// A killed server's segment may still have a spare's name.
			for _, path := range append(filesLike(s.Server, "0*.aof"), filesLike(s.Server, "spare-*.ready")...) {
				data, _ := s.Disk().Get(path)
				s.Disk().Put(path, bytes.ReplaceAll(data, []byte("damaged"), []byte("DAMAGED")))
			}
			var said strings.Builder
			_, err := backup.Repair{FS: s.Disk(), Cut: true, Apply: true}.Run(servertest.Dir, &said)
			if err != nil || !strings.Contains(said.String(), "the entries of tiered files 1 to 1 of topic t") {
				t.Fatalf("%v\n%s", err, &said)
			}
			s.start()
			if b := s.Broker(); b.Branch() == b.Engine().Manifest(1).Branch {
				t.Error("the log is still on the manifest's branch")
			}
			addEntries(t, s.Server, "fifth")
			s.crash()
			mustHaveEntries(t, s.Server, "first", "third", "fourth", "fifth")
			testkit.Must(t, s.Stop())
			mustPassCheck(t, s.Server)
		})
	}
}

// A node gets the entries in rewritten segments, and then leads with another number of loops.
func TestAManifestGoesOnFromFetchedFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	o := servertest.Options{Args: []string{cluster.IgnorePriorities, "--loops=2"}}
	a := &archive{testCluster: startThree(t, o)}
	a.Lead(a.Nodes[0])
	leader, away := a.Machine(a.Nodes[0]), a.Nodes[2]
	a.add(1)
	addEntries(t, leader, "seen")
	a.powerCut(away)
	addEntries(t, leader, "missed")
	a.miss(away, 3)
	a.powerCut(a.Others(away)...)
	a.Start(a.Others(away)...)
	a.Machine(away).Args = []string{cluster.IgnorePriorities, "--loops=3"}
	a.Begin(away)
	a.WaitLog(away, fetching)
	a.mustHaveAll(away)
	a.Lead(away)
	addEntries(t, a.Machine(away), "own")
	mustHaveEntries(t, a.Machine(away), "seen", "missed", "own")
	if b := a.Machine(away).Broker(); b.Branch() != b.Engine().Manifest(1).Branch {
		t.Error("a failover has changed the branch")
	}
}
