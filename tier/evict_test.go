package tier_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/tier"
	"ayder/tier/parquetfile"
)

func (n *node) limit(topic string, to engine.TierSettings) {
	n.t.Helper()
	testkit.Must(n.t, n.Tiers().Set(n.call(), topic, &to))
}

// evictAll is a rule under which every message is uploaded and evicted at once.
var evictAll = engine.TierSettings{LocalBytes: 1}

func (n *node) awaitLocalOffset(offset uint64) tier.Status {
	n.t.Helper()
	return n.await("t", "the local floor is reached", func(st tier.Status) bool {
		return st.Partitions[0].LocalOffset == offset
	})
}

// evicted makes the files of withFiles, and evicts them.
func (n *node) evicted(files int) *node {
	n.t.Helper()
	n.withFiles(files).limit("t", evictAll)
	n.awaitLocalOffset(10 * uint64(files))
	return n
}

func (n *node) awaitHeld(text string) tier.Status {
	n.t.Helper()
	return n.await("t", "eviction is held: "+text, func(st tier.Status) bool {
		return strings.Contains(st.EvictionHeld, text)
	})
}

// editor changes a message and its frame time, or returns false to leave it out.
type editor func(offset uint64, ms *uint64, m *record.Record) bool

// edited returns a file with right checksums, in which edit has changed or left out messages.
func edited(t *testing.T, name string, data []byte, edit editor) []byte {
	w := parquetfile.NewWriter(name, parquetfile.Limits{})
	_, err := parquetfile.Read(name, data, 1, func(sec record.Section) error {
		var m record.Record
		for it, offset := sec.Records(), sec.Base; it.Read(&m); offset++ {
			if ms := sec.FrameMs; edit(offset, &ms, &m) {
				testkit.Must(t, w.Add(sec.Stream.Partition, offset, ms, &m))
			}
		}
		return nil
	})
	testkit.Must(t, err)
	data, err = w.Close()
	testkit.Must(t, err)
	return data
}

func flipped(data []byte) []byte {
	data = bytes.Clone(data)
	data[10] ^= 1
	return data
}

func TestEvictionByAge(t *testing.T) {
	n := start(t)
	n.create("t", 1)
	n.limit("t", engine.TierSettings{LocalMs: uint64(time.Hour.Milliseconds())})
	n.produce("t", 0, 10)
	n.Pass(31 * time.Minute) // half of it
	n.awaitUploaded("t")
	n.produce("t", 0, 10)
	n.settle()
	if st := n.status("t"); st.Evicted || st.EvictedBytes != 0 || st.StoredLocalBytes == 0 {
		t.Fatalf("%+v", st)
	}
	n.Pass(31 * time.Minute)
	n.awaitUploaded("t")
	if st := n.awaitLocalOffset(10); !st.Evicted || st.EvictedBytes == 0 || st.StoredLocalBytes == 0 {
		t.Fatalf("%+v", st)
	}
	n.Pass(31 * time.Minute)
	if st := n.awaitLocalOffset(20); st.StoredLocalBytes != 0 {
		t.Fatalf("%+v", st)
	}
	n.mustHold("t", span(0, 20))
}

func TestAWrongClockEvictsNothing(t *testing.T) {
	n := start(t).withFiles(1)
	n.limit("t", engine.TierSettings{LocalMs: uint64(day.Milliseconds())})
	n.SetClock(n.Now().Add(10 * day))
	n.settle()
	if st := n.status("t"); st.Evicted {
		t.Fatalf("%+v", st)
	}
}

func TestEvictionBySizeStopsAtTheLimit(t *testing.T) {
	n := start(t)
	n.create("t", 2)
	n.limit("t", engine.TierSettings{LocalBytes: 50_000})
	for i := range 8 { // each is more than half of the limit
		n.produce("t", i%2, 3, bytes.Repeat([]byte("."), 10_000)...)
		n.awaitUploaded("t")
	}
	n.await("t", "it is within its limit", func(st tier.Status) bool { return st.StoredLocalBytes <= 50_000 })
	n.settle()
	st := n.status("t")
	if st.Partitions[0].LocalOffset != 12 || st.Partitions[1].LocalOffset != 9 || st.EvictedBytes < 210_000 {
		t.Fatalf("%+v", st)
	}
}

func TestAFileThatDiffersFromTheLogIsUploadedAgain(t *testing.T) {
	for name, change := range map[string]editor{
		"value": func(_ uint64, _ *uint64, m *record.Record) bool {
			m.Value = m.Value[1:]
			return true
		},
		"key": func(_ uint64, _ *uint64, m *record.Record) bool {
			m.Key, m.HasKey = []byte("k"), true
			return true
		},
		"timestamp": func(_ uint64, _ *uint64, m *record.Record) bool {
			m.TimeMs--
			return true
		},
		"frame time": func(_ uint64, ms *uint64, _ *record.Record) bool {
			*ms++
			return true
		},
		"first":   func(offset uint64, _ *uint64, _ *record.Record) bool { return offset != 0 },
		"middle":  func(offset uint64, _ *uint64, _ *record.Record) bool { return offset != 5 },
		"last":    func(offset uint64, _ *uint64, _ *record.Record) bool { return offset != 9 },
		"a bit":   nil,
		"missing": nil,
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t).withFiles(2)
			file := n.files("t")[0]
			right := n.bucket.snapshot()[file]
			switch name {
			case "a bit":
				n.bucket.set(file, flipped(right))
			case "missing":
				n.bucket.remove(file)
			default:
				n.bucket.set(file, edited(t, file, right, change))
			}
			n.limit("t", evictAll)
			n.awaitLocalOffset(20)
			if !bytes.Equal(n.bucket.snapshot()[file], right) {
				t.Error("the wrong file was evicted")
			}
		})
	}
}

func TestAFileThatCannotBeReadBackIsNotEvicted(t *testing.T) {
	for text, err := range map[string]error{
		"archived": objstore.ErrArchived, "missing": objstore.ErrNotFound, "unavailable": objstore.ErrUnavailable,
	} {
		t.Run(text, func(t *testing.T) {
			n := start(t).withFiles(1)
			n.bucket.intercept(func(_ context.Context, verb, _ string, do func() error) error {
				if verb == "get" {
					return err
				}
				_ = do() // a store that takes files, and does not keep them
				return nil
			})
			n.limit("t", evictAll)
			if st := n.awaitHeld(text); st.Evicted {
				t.Fatalf("%+v", st)
			}
			n.bucket.intercept(nil)
			n.Pass(time.Minute)
			n.awaitLocalOffset(10)
			n.await("t", "nothing holds it", func(st tier.Status) bool { return st.EvictionHeld == "" })
		})
	}
}

func TestASmallNodeReadsALargeFileInParts(t *testing.T) {
	n := start(t)
	n.create("t", 4)
	random := rand.NewChaCha8([32]byte{})
	for i := range 20 {
		padding := make([]byte, 20_000)
		_, _ = random.Read(padding)
		n.produce("t", i%4, 1, bytes.Map(func(r rune) rune { return max(r, ' ') }, padding)...)
	}
	n.tier("t", time.Millisecond)
	n.awaitUploaded("t")
	n.SetTierFileBytes(1000)
	n.restart()
	n.limit("t", evictAll)
	n.awaitLocalOffset(5)
	if gets, puts := n.bucket.count("get"), n.bucket.count("put"); gets < 3 || puts != 1 {
		t.Errorf("%d reads and %d writes", gets, puts)
	}
}

func TestADiskThatFilledDuringAnOutageRecovers(t *testing.T) {
	testkit.Slow(t)
	for _, restart := range []bool{false, true} {
		n := newNode(t, newBucket(), "--segment-bytes=4MiB").started()
		n.create("t", 1)
		n.limit("t", engine.TierSettings{LocalMs: uint64(7 * day.Milliseconds())})
		n.bucket.intercept(failing("", objstore.ErrUnavailable))
		n.Disk().SetVolume(32 << 20)
		taken := func() bool {
			body := append(valueOf(0, n.next("t", 0)), make([]byte, 200<<10)...)
			r, err := n.client.Do("POST", "/broker/topics/t/produce?partition=0", body)
			testkit.Must(t, err)
			return r.Status != 507
		}
		for taken() {
		}
		if restart {
			n.restart()
		}
		n.Pass(time.Minute)
		n.awaitHeld("unavailable")
		n.bucket.intercept(nil)
		n.Pass(time.Minute)
		for range 100 { // more than the disk takes
			testkit.Eventually(t, "a message is taken", taken)
		}
	}
}

func TestANearlyFullDiskEvictsWithoutWaiting(t *testing.T) {
	n := start(t).withFiles(2)
	n.limit("t", engine.TierSettings{LocalMs: uint64(7 * day.Milliseconds())})
	n.produce("t", 0, 1)
	n.settle()
	if st := n.status("t"); st.Evicted {
		t.Fatalf("%+v", st)
	}
	n.Disk().SetVolume(n.Disk().UsedBytes() * 21 / 20)
	n.Pass(time.Minute)
	if st := n.awaitLocalOffset(20); st.LagMessages != 1 || n.status("witness").Evicted {
		t.Errorf("%+v", st)
	}
}

func TestNothingIsEvictedThatTheStoreWillDeleteBeforeRetention(t *testing.T) {
	n := start(t).withFiles(1)
	n.bucket.locked(func() { n.bucket.expiry = &objstore.Expiry{At: n.Now().Add(30 * day), Rule: "clean-up"} })
	n.limit("t", evictAll)
	keep := func(d time.Duration) { n.post("/broker/retention", `{"topic":"t","ttl_ms":%d}`, d.Milliseconds()) }
	for _, ttl := range []time.Duration{0, 31 * day} {
		keep(ttl)
		asked := n.bucket.count("ask")
		n.Pass(time.Minute)
		testkit.Eventually(t, "it asks", func() bool { return n.bucket.count("ask") > asked })
		if st := n.awaitHeld(`rule "clean-up"`); st.Evicted {
			t.Fatalf("%+v", st)
		}
	}
	if gets := n.bucket.count("get"); gets > 1 {
		t.Errorf("the file was downloaded %d times", gets)
	}
	keep(29 * day)
	n.Pass(time.Minute)
	n.awaitLocalOffset(10)

	keep(365 * day)
	n.Pass(day)
	n.await("t", "it is reported", func(st tier.Status) bool { return strings.Contains(st.Expiring, "clean-up") })
	if r := n.client.MustDo(t, "GET", "/admin/problems", ""); !bytes.Contains(r.Body, []byte(`"tier_expiring"`)) {
		t.Errorf("%s", r.Body)
	}
	n.bucket.locked(func() { n.bucket.expiry = nil })
	n.Pass(time.Hour)
	n.await("t", "the report ends", func(st tier.Status) bool { return st.Expiring == "" })
}

// innerRangesFail is a store that gives a file's tail, and zeros for any other part.
type innerRangesFail struct{ *bucket }

func (b innerRangesFail) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	data, size, err := b.bucket.GetRange(ctx, name, off, n)
	if off > 0 {
		clear(data)
	}
	return data, size, err
}

func TestNothingIsEvictedToAStoreThatFailsReaders(t *testing.T) {
	t.Parallel()
	n := newNode(t, newBucket())
	n.SetTierStore(func() objstore.Store { return innerRangesFail{n.bucket} })
	n.started().create("t", 1)
	n.produce("t", 0, 1, noise(2*parquetfile.TailBytes)...)
	n.limit("t", evictAll)
	if st := n.awaitHeld("cannot be read back"); st.Evicted {
		t.Errorf("%+v", st)
	}
}
