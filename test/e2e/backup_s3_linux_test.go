package e2e

import (
	"bytes"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The continuous backup of real servers.

// awaitBackup waits until the backup has what the log has now.
func awaitBackup(t *testing.T, s *proc.Server) {
	t.Helper()
	b := onServer(t, s)
	defer b.c.Close()
	index := int(b.now().Index)
	testkit.Eventually(t, "the backup", func() bool { return gaugeOf(t, s.Addr, "ayder_backup_index") >= index })
}

func TestALostDiskComesBackFromRealS3(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.OnEachS3(t, loseTheDisk)
}

func loseTheDisk(t *testing.T, endpoint string) {
	env := proc.S3Env(endpoint)
	place := "s3://" + proc.S3Bucket + "/shop"
	key := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(key, []byte(rand.Text()+rand.Text()), 0o600))
	b := onServer(t, proc.Run(t, proc.Options{Env: env, Args: []string{
		"--backup-to", place, "--backup-every", "100ms", "--backup-key-file", key, "--restore-if-empty",
	}}))
	b.fill()
	for round := 1; round <= 2; round++ { // the second time, the bucket has two histories
		stop := b.load()
		b.change(round)
		var taken struct{ Messages []struct{ Receipt string } }
		decode(t, b.must("POST", "/broker/queues/kept/q/take?lease_ms=3600000", "").Body, &taken)
		stop()
		b.list()
		want := show(t, b.server.Addr)
		awaitBackup(t, b.server)
		testkit.Must(t, b.server.Kill())
		testkit.Must(t, os.RemoveAll(b.server.Dir))

		b = onServer(t, b.server.Again(t))
		same(t, "restored", show(t, b.server.Addr), want)
		b.must("POST", "/broker/queues/kept/q/ack?receipt="+taken.Messages[0].Receipt, "")
	}

	// Killed under a writer, it loses only what was written after the last upload.
	awaitBackup(t, b.server)
	var batches []uint64
	for first, now := gaugeOf(t, b.server.Addr, "ayder_backup_index"), 0; now < first+500; {
		batches = append(batches, b.c.MustProduce(t, "last", 0, testkit.Counted(len(batches), 5000)).BatchID)
		now = gaugeOf(t, b.server.Addr, "ayder_backup_index")
	}
	uploaded := uint64(gaugeOf(t, b.server.Addr, "ayder_backup_index"))
	testkit.Must(t, b.server.Kill())
	dir := filepath.Join(t.TempDir(), "data")
	if out, code := ayder(t, env, "restore", place, dir); code != 1 || !strings.Contains(out, "is encrypted") {
		t.Errorf("without the key: exit status %d: %s", code, out)
	}
	if out, code := ayder(t, env, "restore", place, dir, "--backup-key-file", key); code != 0 {
		t.Fatalf("exit status %d: %s", code, out)
	}
	c := proc.Run(t, proc.Options{Dir: dir}).Connect(t)
	end, err := c.Each("last", 0, 0, func(*testkit.Message) error { return nil })
	if least, _ := slices.BinarySearch(batches, uploaded+1); err != nil || end < uint64(least) {
		t.Fatalf("%d messages, but %d were uploaded: %v", end, least, err)
	}
	for offset := range end {
		c.MustFind(t, "last", 0, offset, testkit.Counted(int(offset), 5000))
	}
	t.Logf("%d of %d messages", end, len(batches))
}

func TestWritesDoNotWaitForTheBucket(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	asked := make(chan bool, 100)
	s3 := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- true
		<-t.Context().Done()
	}))
	t.Cleanup(s3.Close)
	s := proc.Run(t, proc.Options{
		Env: proc.S3Env(s3.URL), Args: []string{"--backup-to", "s3://logs", "--shutdown-timeout", "1s"},
	})
	<-asked
	mustServe(t, s)
	testkit.Must(t, s.Stop())
	mustSay(t, s, "cannot back up")
}

func TestAStopUploadsTheLastWrites(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dest := filepath.Join(t.TempDir(), "late")
	s := proc.Run(t, proc.Options{Args: []string{"--backup-to", dest, "--backup-every", "24h"}})
	mustSay(t, s, "the directory must exist")
	mustServe(t, s)
	testkit.Must(t, os.Mkdir(dest, 0o755))
	testkit.Must(t, s.Stop())
	mustExit(t, 0, "messages 1,", "restore", dest, t.TempDir())
}

// A restore saves what is readable, and so does a copy.
func TestWhatIsReadableOfADamagedBucket(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dest, fetched := t.TempDir(), t.TempDir()
	s := proc.Run(t, proc.Options{Args: []string{"--backup-to", dest, "--backup-every", "100ms"}})
	c := s.Connect(t)
	for i := range 3 {
		c.MustProduce(t, "t", 0, testkit.Counted(i, 200_000))
		awaitBackup(t, s)
	}
	testkit.Must(t, s.Kill())
	blobs, _ := filepath.Glob(filepath.Join(dest, "blobs", "*"))
	testkit.Must(t, os.Remove(blobs[len(blobs)-2]))
	mustExit(t, 3, "is missing", "check", dest)
	mustExit(t, 3, "lost: topic t partition 0 offsets 1 to 1", "restore", dest, t.TempDir())
	mustExit(t, 3, "lost: topic t partition 0 offsets 1 to 1", "backup", fetched, "--from", dest)
	mustExit(t, 3, "messages 2,", "restore", fetched, t.TempDir())
}

// Bytes that do not compress take the most memory.
func TestSmallMemoryBacksUpToRealS3(t *testing.T) {
	testkit.LongOnly(t)
	key := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(key, bytes.Repeat([]byte("k"), 32), 0o600))
	s := proc.Run(t, inGroup(t, proc.Options{Env: proc.S3Env(proc.MinIO.Run(t)), Args: []string{
		"--backup-to", "s3://" + proc.S3Bucket, "--backup-every", "1s", "--backup-key-file", key, "--restore-if-empty",
	}}, 128*mib))
	c := s.Connect(t)
	body := make([]byte, mib/2)
	count := 1000
	for range count {
		rand.Read(body)
		c.MustProduce(t, "t", 0, body)
	}
	awaitBackup(t, s)
	mustHaveSurvived(t, s, 128*mib)
	testkit.Must(t, s.Kill())
	testkit.Must(t, os.RemoveAll(s.Dir))
	s = s.Again(t)
	s.Connect(t).MustFind(t, "t", 0, uint64(count-1), body)
	mustHaveSurvived(t, s, 128*mib)
}
