package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/broker"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// These tests evict by hand, as those of manifest_test.go upload: they are about the log, and no file exists. The topic
// is the log's first, and has one partition.

// handFiles has the entries that a test has added.
type handFiles struct {
	t    *testing.T
	s    *servertest.Server
	ends []engine.Mark
}

func tierByHand(t *testing.T, s *servertest.Server, rule engine.TierSettings) *handFiles {
	s.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"t","partitions":1}`)
	c, cancel := s.Broker().OwnCall()
	defer cancel()
	testkit.Must(t, c.SetTierRule("t", &rule))
	return &handFiles{t: t, s: s}
}

// visit calls f on the partition's loop.
func (h *handFiles) visit(f func(*engine.Partition)) {
	c, cancel := h.s.Broker().OwnCall()
	defer cancel()
	testkit.Must(h.t, c.Visit(broker.PartitionsOf(c.Engine.TopicByID(1)), f))
}

// upload adds an entry for all new messages.
func (h *handFiles) upload() {
	var part engine.TierPart
	h.visit(func(p *engine.Partition) { part.End.Mark = p.End() })
	if len(h.ends) > 0 {
		part.First = h.ends[len(h.ends)-1].Offset
	}
	h.ends = append(h.ends, part.End.Mark)
	changeHead(h.t, h.s, func(m *engine.Manifest) *engine.TierFile {
		m.Ends = []engine.TierEnd{part.End}
		m.Next++
		return &engine.TierFile{Number: m.Next - 1, Name: fmt.Sprint("file-", m.Next-1), Parts: []engine.TierPart{part}}
	})
}

func (h *handFiles) evict(files int) {
	changeHead(h.t, h.s, func(m *engine.Manifest) *engine.TierFile {
		m.Evicted, m.Local = uint64(files), h.ends[files-1:files]
		return nil
	})
}

const messagesPerHandFile = 10

// fill writes so many files' messages. Their entries, and the messages of a quiet topic, end up in every segment.
func (h *handFiles) fill(files int) {
	c := h.s.Connect(h.t)
	for range files {
		for i := range messagesPerHandFile {
			c.MustProduce(h.t, "t", 0, testkit.Counted(len(h.ends)*messagesPerHandFile+i, reclaimedBytes))
		}
		c.MustProduce(h.t, "quiet", 0, []byte("x"))
		h.upload()
	}
}

// mustHoldFrom checks that a node has all entries, and the messages of the files from one on.
func (h *handFiles) mustHoldFrom(s *servertest.Server, file int) {
	h.t.Helper()
	var names []string
	for i := range h.ends {
		names = append(names, fmt.Sprint("file-", i))
	}
	mustHaveEntries(h.t, s, names...)
	at := file * messagesPerHandFile
	_, err := s.Connect(h.t).Each("t", 0, uint64(at), func(m *testkit.Message) error {
		if !bytes.Equal(m.ValueB64, testkit.Counted(at, reclaimedBytes)) {
			return fmt.Errorf("offset %d is %.30q", at, m.ValueB64)
		}
		at++
		return nil
	})
	if err != nil || at != len(h.ends)*messagesPerHandFile {
		h.t.Fatalf("the local messages end at %d: %v", at, err)
	}
	if e := s.Broker().Engine(); len(e.Gaps(record.Stream{Topic: 1}, 0)) > 0 || strings.Contains(s.Log(), "missing") {
		h.t.Fatalf("messages count as lost:\n%s", s.Log())
	}
}

const (
	evictedFiles, localFiles = 40, 20
	localBytesMax            = localFiles * messagesPerHandFile * reclaimedBytes * 12 / 10
)

// piecesOf is the size of what a backup or a new node gets.
func piecesOf(t *testing.T, s *servertest.Server) (size int64) {
	var contents aof.Contents
	c := s.Connect(t)
	testkit.Must(t, json.Unmarshal(c.MustDo(t, "GET", "/admin/backup", "").Body, &contents))
	for _, p := range contents.Pieces {
		size += p.Size
	}
	return size
}

func awaitOnlyLocal(t *testing.T, s *servertest.Server) {
	t.Helper()
	if !testkit.Within(testkit.HangGuard, func() bool { s.Pass(time.Minute); return piecesOf(t, s) <= localBytesMax }) {
		t.Fatalf("the log has %d bytes, want at most %d", piecesOf(t, s), localBytesMax)
	}
}

func TestBackupsCarryOnlyTheLocalPart(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--loops", "1", "--backup-to", servertest.BackupDir}})
	h := tierByHand(t, s.Server, engine.TierSettings{})
	h.fill(evictedFiles + localFiles)
	before, history := s.Broker().Applied(), t.TempDir()
	clitest.Must(t, s.Addr, "", "backup", history)
	h.evict(evictedFiles)
	awaitOnlyLocal(t, s.Server)
	s.crash()
	h.mustHoldFrom(s.Server, evictedFiles)
	fresh := t.TempDir()
	clitest.Must(t, s.Addr, "", "backup", fresh)
	clitest.Must(t, s.Addr, "", "backup", history)
	testkit.Must(t, s.Stop())
	mustPassCheck(t, s.Server)

	list, err := backup.Load(aof.OS(), fresh)
	testkit.Must(t, err)
	var copied, fetched int64
	for _, f := range list.Files {
		copied += f.Size
	}
	disk := aoftest.NewMemFS(1)
	r, err := s.Backup().Restore(t.Context(), disk, servertest.Dir, backup.Target{},
		func(_, total int64) { fetched = total })
	if err != nil || !r.OK() || max(copied, fetched) > localBytesMax || fetched == 0 {
		t.Fatalf("a backup copies %d bytes and a restore fetches %d, of at most %d: %+v, %v",
			copied, fetched, localBytesMax, r, err)
	}
	restored := servertest.New(t, oneLoop)
	restored.SetDisk(disk)
	restored.Start()
	h.mustHoldFrom(restored, evictedFiles)

	for file, target := range map[int]backup.Target{0: {Index: &before}, evictedFiles: {}} {
		dir := t.TempDir()
		if r, err := backup.Restore(aof.OS(), history, dir, target); err != nil || !r.OK() {
			t.Fatalf("with the messages from file %d on: %+v, %v", file, r, err)
		}
		testkit.Must(t, restored.Kill())
		restored.LoadDir(os.DirFS(dir))
		restored.Start()
		h.mustHoldFrom(restored, file)
	}
}

func TestANewNodeGetsOnlyTheLocalPart(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c, fourth := startThreeOfFour(t, keepingTheLeader)
	leader := c.Machine(c.Leader())
	h := tierByHand(t, leader, engine.TierSettings{})
	h.fill(evictedFiles + localFiles)
	h.evict(evictedFiles)
	for _, n := range c.Nodes {
		awaitOnlyLocal(t, c.Machine(n))
	}
	c.Begin(fourth)
	c.change("add", fourth)
	c.Nodes = append(c.Nodes, fourth)
	c.awaitOffset("t", len(h.ends)*messagesPerHandFile-1, fourth)
	sent := c.SentTo(fourth)
	if sent > localBytesMax {
		t.Errorf("%d bytes were sent, want at most %d", sent, localBytesMax)
	}
	c.powerCut(fourth)
	c.Start(fourth)
	c.awaitOffset("t", len(h.ends)*messagesPerHandFile-1, fourth)
	testkit.Eventually(t, "the local floor", c.Machine(fourth).Broker().Engine().Manifest(1).HasEvicted)
	h.mustHoldFrom(c.Machine(fourth), evictedFiles)
	c.Stop(fourth)
	mustPassCheck(t, c.Machine(fourth))
}

func TestEvictionEndsAFullDisk(t *testing.T) {
	testkit.Slow(t)
	s, u := startOnDisk(t, oneLoop, 20<<20)
	h := tierByHand(t, s, engine.TierSettings{})
	for range 3 {
		for u.Write("/broker/topics/t/produce?partition=0", tenant.Slab) {
		}
		h.upload()
		h.evict(len(h.ends))
		testkit.Eventually(t, "a write", func() bool {
			s.Pass(time.Second)
			return u.Write("/broker/topics/t/produce?partition=0", tenant.Slab)
		})
	}
	testkit.Must(t, s.Stop())
	mustPassCheck(t, s)
}

// A start reads no evicted message, although they have keys and delays. Retention goes on without them too.
func TestStateOutlivesEvictedMessages(t *testing.T) {
	t.Parallel()
	s := startSingle(t, oneLoop)
	h := tierByHand(t, s.Server, engine.TierSettings{})
	const keyed = "/broker/topics/t/produce?partition=0&idempotency_key=once"
	s.must("POST", keyed, "secret-keyed")
	for range 10 {
		s.must("POST", "/broker/topics/t/produce?partition=0", strings.Repeat("secret-plain", 1000))
	}
	s.must("POST", "/broker/topics/t/produce?partition=0&delay_ms=7200000", "secret-delayed")
	h.upload()
	h.evict(1)
	erase(t, s.Server)
	if left := secretsOn(s.Disk()); len(left) > 0 {
		t.Fatalf("the log still has %v", left)
	}
	s.crash()
	if r := s.must("POST", keyed, "secret-keyed"); !bodyHas(r, `"duplicate":true`) {
		t.Errorf("the key is forgotten: %s", &r)
	}
	p := s.Broker().Engine().TopicByID(1).Partition(0)
	awaitFloor := func(policy string, pass time.Duration, least, most uint64) {
		t.Helper()
		s.must("POST", "/broker/retention", `{"topic":"t",`+policy+`}`)
		s.Pass(pass)
		testkit.Eventually(t, policy, func() bool { s.Pass(5 * time.Second); return p.Floor() >= least })
		if p.Floor() > most {
			t.Fatalf("%s has deleted up to %d", policy, p.Floor())
		}
	}
	awaitFloor(`"max_bytes":65000`, 0, 6, 7)
	awaitFloor(`"ttl_ms":1000`, time.Hour, 11, 11)
	awaitFloor(`"ttl_ms":1000`, 2*time.Hour, 12, 12)
	if r := s.do("DELETE", "/broker/topics/t/tier", nil); r.ErrorCode() != "tier_conflict" {
		t.Errorf("turning tiering off: %s", &r)
	}
	testkit.Must(t, s.Stop())
	mustPassCheck(t, s.Server)
}

// Only the rewritten segments are left, which have the entries but no head.
func TestEvictedMessagesSurviveTheLossOfBothCheckpoints(t *testing.T) {
	t.Parallel()
	s := startSingle(t, oneLoop)
	h := tierByHand(t, s.Server, engine.TierSettings{})
	h.fill(2)
	h.evict(1)
	erase(t, s.Server)
	testkit.Must(t, s.Stop())
	for _, path := range filesLike(s.Server, "*.ckp") {
		flipBit(s.Server, path)
	}
	var said strings.Builder
	sound, err := backup.Repair{FS: s.Disk(), Cut: true, Apply: true}.Run(servertest.Dir, &said)
	if !sound || err != nil || !strings.Contains(said.String(), "0 to 9; they are read from the tier store") {
		t.Fatalf("%v\n%s", err, &said)
	}
	s.start()
	e, stream := s.Broker().Engine(), record.Stream{Topic: 1}
	if m := e.Manifest(1); m.Folder != "folder" || e.LocalFloor(stream) != 10 || e.SkipGaps(stream, 0) != 0 {
		t.Errorf("the head is %+v after:\n%s", m, &said)
	}
}

// Half of a segment is dead. It is not rewritten to keep the other half for a few more minutes, unless that stays.
func TestASegmentWaitsForItsEviction(t *testing.T) {
	testkit.Slow(t)
	for _, localMs := range []uint64{0, 3_600_000} {
		t.Run(fmt.Sprint(localMs), func(t *testing.T) {
			s, k := startKeyTable(t, "--compress-after=off")
			tierByHand(t, s, engine.TierSettings{LocalMs: localMs})
			deleted := strings.Repeat("g", ballastBytes)
			for range 3 {
				k.do("POST", "/broker/topics/t/produce", strings.Repeat("t", ballastBytes))
				k.do("POST", "/broker/topics/gone/produce?partition=0", deleted)
			}
			k.pin()
			s.Pass(50 * time.Minute)
			k.do("DELETE", "/broker/topics/gone", "")
			renewCheckpoints(t, s, k)
			isKept := func() bool {
				first, _ := s.Disk().Get(slices.Min(filesLike(s, "*.aof")))
				return bytes.Contains(first, []byte(deleted))
			}
			for range 4 {
				s.Pass(time.Minute)
			}
			if isKept() != (localMs > 0) {
				t.Errorf("the dead half is kept: %v", isKept())
			}
			passDays(s.Pass)
			if isKept() {
				t.Error("it waits for ever for an eviction that does not come")
			}
		})
	}
}
