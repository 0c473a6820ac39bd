package tier_test

import (
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

func TestCheckNamesEachBadFile(t *testing.T) {
	n := start(t).evicted(4)
	n.tier("t", time.Millisecond)
	n.produce("t", 0, 10)
	n.awaitUploaded("t")
	n.deleteBefore("t", 0, 10)
	testkit.Must(t, n.Stop())
	log, err := backup.OpenOffline(n.Disk(), servertest.Dir)
	testkit.Must(t, err)
	defer log.Close()
	state, reader, err := log.State()
	testkit.Must(t, err)
	defer reader.Close()
	check := func() (string, bool, error) {
		var out strings.Builder
		c := tier.Check{Store: n.bucket, State: state, Log: reader, Progress: func(_, _ uint64) {}}
		sound, err := c.Run(t.Context(), &out)
		return out.String(), sound, err
	}

	names, files := n.files("t"), n.bucket.snapshot()
	n.bucket.remove(names[0]) // its messages are deleted
	if out, sound, err := check(); !sound || !strings.Contains(out, "4 of 4 files") {
		t.Fatal(out, err)
	}
	n.bucket.set(names[1], flipped(files[names[1]]))
	n.bucket.set(names[2], edited(t, names[2], files[names[2]], func(offset uint64, _ *uint64, _ *record.Record) bool {
		return offset != 25
	}))
	n.bucket.remove(names[4])
	want := "damaged: " + names[1] + ", with offsets 10 to 19 of partition 0; it is the only copy\n" +
		"damaged: " + names[2] + ", with offsets 20 to 29 of partition 0; it is the only copy\n" +
		"missing: " + names[4] + ", with offsets 40 to 49 of partition 0; the log still has them\n" +
		"tier store: 1 of 4 files"
	if out, sound, err := check(); sound || err != nil || !strings.HasPrefix(out, want) {
		t.Error(out, err)
	}
	n.bucket.intercept(failing("", objstore.ErrUnavailable))
	if out, _, err := check(); err == nil || out != "" {
		t.Errorf("an outage gives %q, %v", out, err)
	}
}
