package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Tiered topics on full disks and in little memory.

// mustBeTiered wants each of the pieces once in a directory store.
func (p *pieces) mustBeTiered(t *testing.T, store string) {
	t.Helper()
	next := 0
	eachTiered(t, store, "fill", func(offset uint64, value []byte) {
		if offset != uint64(next) || !bytes.Equal(value, testkit.Counted(next, pieceBytes)) {
			t.Fatalf("in place of message %d, the files have %d: %.30q", next, offset, value)
		}
		next++
	})
	if next != p.count {
		t.Fatalf("the files have %d messages of %d", next, p.count)
	}
}

// The disk fills while the store is away. Uploads must then work without any free space.
func TestUploadsGoOnOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachDisk(t, func(t *testing.T, d *proc.Disk, o proc.Options) {
		store := filepath.Join(t.TempDir(), "late")
		o.Args = []string{"--tier-to", store}
		s := proc.Run(t, o)
		p := piecesOf(t, s)
		testkit.Eventually(t, "a message is taken", p.add)
		p.Must("PUT", "/broker/topics/fill/tier", uploadSoon)
		p.fill()
		takeTheRest(d)
		awaitTier(t, s.Addr, "fill", func(s tierStatus) bool { return s.State == "failing" })
		testkit.Must(t, s.Kill())
		testkit.Must(t, os.Mkdir(store, 0o755))
		s = s.Again(t)
		awaitTier(t, s.Addr, "fill", tierStatus.caughtUp)
		p.mustBeTiered(t, store)

		p.Must("DELETE", "/broker/topics/fill", "")
		testkit.Eventually(t, "a message is taken", p.Keep)
		p.mustBeTiered(t, store) // until --tier-keep-deleted has passed
		testkit.Must(t, s.Stop())
		testkit.Must(t, s.CheckData())
	})
}

func TestAFullStoreGetsNoPartOfAFile(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	d := memoryDisk(t, 4<<20)
	rest := takeTheRest(d)
	s := proc.Run(t, proc.Options{Args: []string{"--tier-to", d.Mount}})
	p := piecesOf(t, s)
	p.add()
	p.Must("PUT", "/broker/topics/fill/tier", uploadSoon)
	awaitTier(t, s.Addr, "fill", func(s tierStatus) bool {
		return s.State == "failing" && strings.Contains(s.Reason, "no space")
	})
	p.add()
	if files := tierFiles(t, d.Mount); len(files) > 0 {
		t.Errorf("%d files on a full disk", len(files))
	}
	testkit.Must(t, os.Remove(rest))
	awaitTier(t, s.Addr, "fill", tierStatus.caughtUp)
	p.mustBeTiered(t, d.Mount)
}

// Bytes that do not compress take the most memory, and a leader has the least to spare.
func TestSmallMemoryTiersInCluster(t *testing.T) {
	testkit.LongOnly(t)
	const limit, count = 128 * mib, 1000
	store := t.TempDir()
	c := cluster.Prepare(t, 3, proc.Options{
		DefaultSizes: true, Args: slices.Concat(cluster.LongTimeouts, []string{"--tier-to", store}),
	})
	for _, n := range c.Nodes {
		n.Options = inGroup(t, n.Options, limit)
	}
	c.Start(c.Nodes...)
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	c.MustDo("PUT", "/broker/topics/t/tier", "")
	waiting := map[uint64][sha256.Size]byte{}
	body := make([]byte, mib/2)
	for range count {
		rand.Read(body)
		waiting[c.Produce("t", 0, body).Offset] = sha256.Sum256(body)
	}
	c.MustDo("PUT", "/broker/topics/t/tier", uploadSoon)
	status := awaitTier(t, c.Leader().Addr(), "t", tierStatus.caughtUp)
	t.Logf("%d files of %d KiB on average", status.Files, status.Bytes/status.Files>>10)
	for _, n := range c.Nodes {
		mustHaveSurvived(t, n.Process(), limit)
	}
	eachTiered(t, store, "t", func(offset uint64, value []byte) {
		if waiting[offset] != sha256.Sum256(value) {
			t.Fatalf("message %d is wrong, or there twice", offset)
		}
		delete(waiting, offset)
	})
	if len(waiting) > 0 {
		t.Errorf("the files lack %d messages", len(waiting))
	}
}
