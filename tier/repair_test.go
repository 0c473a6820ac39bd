package tier_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
	"ayder/tier/parquetfile"
)

// loseCheckpoints repairs a log that has lost its checkpoints, and so all commands up to now.
func (n *node) loseCheckpoints(then func()) {
	n.t.Helper()
	n.erase()
	then()
	testkit.Must(n.t, n.Kill())
	for _, path := range n.paths(".ckp") {
		n.flip(path, 100)
	}
	n.t.Log(n.repair(backup.Repair{Cut: true, Apply: true}))
	n.started()
}

func TestTieringGoesOnAfterAllCheckpointsAreLost(t *testing.T) {
	n := start(t).evicted(2)
	stranger := n.manifest("t").Folder + "/day=2020-01-01/0099999999999-abcdefgh.parquet"
	empty, err := parquetfile.NewWriter(stranger, parquetfile.Limits{}).Close()
	testkit.Must(t, err)
	n.loseCheckpoints(func() {
		n.produce("t", 0, 10)
		n.awaitLocalOffset(30)
	})
	n.bucket.set(stranger, empty) // as an upload whose entry is lost
	if topics := n.resume("recovered-1"); topics != 1 {
		t.Fatalf("%d topics are resumed", topics)
	}
	if n.Broker().Engine().Definitions().Find(tier.Kind, tier.Kind) == nil {
		t.Fatal("nothing runs")
	}
	n.restart()
	if files := n.pruneWhenReady("recovered-1"); !slices.Equal(files, []string{stranger}) {
		t.Errorf("pruned %v", files)
	}
}

// The floor is lost too, so the oldest offsets are in no file.
func TestEvictedMessagesOutliveTheCheckpointsAfterRetention(t *testing.T) {
	n := start(t).evicted(3)
	n.deleteBefore("t", 0, 10)
	n.loseCheckpoints(func() {})
	n.mustRead("recovered-1", span(10, 30))
}

func (n *node) mustRead(topic string, want []uint64) {
	n.t.Helper()
	var read []uint64
	_, err := n.client.Each(topic, 0, 0, func(m *testkit.Message) error {
		read = append(read, m.Offset)
		return nil
	})
	if err != nil || !slices.Equal(read, want) {
		n.t.Errorf("read %v: %v", read, err)
	}
}

func TestASecondRepairFindsTheGapsAmongEvictedMessages(t *testing.T) {
	n := start(t).withFiles(1)
	n.tier("t", time.Hour)
	n.produce("t", 0, 1)
	n.produce("t", 0, 1, []byte(" is lost")...)
	n.produce("t", 0, 1)
	testkit.Must(t, n.Stop())
	n.damage([]byte(" is lost"))
	n.repairAndResume()
	n.limit("t", evictAll)
	n.awaitLocalOffset(13)
	n.loseCheckpoints(func() {})
	n.mustRead("recovered-1", append(span(0, 11), 12))
}

func TestTheScrubJumpsOverTheNumbersThatARepairHasReserved(t *testing.T) {
	const name = "recovered-1"
	n := start(t).evicted(1)
	n.loseCheckpoints(func() {})
	n.resume(name)
	n.limit(name, evictAll)
	n.produce(name, 0, 1)
	n.await(name, "all is evicted", func(tier.Status) bool { return n.manifest(name).Evicted > 1 })
	n.Pass(time.Hour)
	testkit.Eventually(t, "the scrub has begun", func() bool { return n.Tiers().Stats().Scrubbed > 0 })
	for range 3 {
		n.settle()
	}
	if turns := n.Tiers().Stats().Scrubbed; turns > 3 {
		t.Errorf("it has taken %d turns for two files, numbered up to %d", turns, n.manifest(name).Evicted)
	}
}

// drill writes, evicts, damages and repairs at random. It goes by the ids of topics, since a repair may lose a name.
type drill struct {
	*node
	rng     *rand.Rand
	streams []record.Stream
	kept    map[place]string // what was acknowledged, and is neither deleted nor reported as lost
	filed   map[place]string // what a repair has reported as lost, and a file still has
	floors  map[record.Stream]uint64
	writes  int
	pruned  bool
}

type place struct {
	record.Stream
	offset uint64
}

func TestRandomRepairsLoseOnlyWhatTheyReport(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.BriefOrLong(6, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := newDrill(start(t, fmt.Sprint("--loops=", 1+seed%2)), uint64(seed))
			for range 3 {
				for range 12 {
					d.step()
				}
				d.damageAndRepair()
				d.mustRead()
				d.recover()
				d.mustRead()
			}
		})
	}
}

// The original goes on evicting, deleting and erasing after each point.
func TestRandomRestoresReadAllAndChangeNoFile(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.BriefOrLong(2, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := newDrill(start(t, fmt.Sprint("--loops=", 1+seed%2), "--backup-to="+servertest.BackupDir), uint64(seed))
			var indexes []uint64
			var kept []map[place]string
			for range 4 {
				for range 6 {
					d.step()
				}
				d.write(d.streams[0])
				index := d.Broker().Applied()
				indexes, kept = append(indexes, index), append(kept, maps.Clone(d.kept))
				d.awaitBackup(index)
			}
			testkit.Must(t, d.Stop())
			files := d.bucket.snapshot()
			for i, index := range indexes {
				restored := *d
				restored.node, restored.kept = restoredFrom(d.node, backup.Target{Index: &index}).started(), kept[i]
				maps.DeleteFunc(restored.kept, func(at place, _ string) bool { return at.offset < d.floors[at.Stream] })
				restored.mustRead()
				restored.limit("t1", evictAll)
				restored.produce("t1", 0, 1)
				restored.client.MustDo(t, "DELETE", "/broker/topics/t0", "")
				restored.erase()
				restored.Pass(40 * day)
				restored.erase()
				testkit.Must(t, restored.Stop())
				if !maps.EqualFunc(files, d.bucket.snapshot(), slices.Equal) {
					t.Fatalf("the copy of index %d has changed the store", index)
				}
			}
		})
	}
}

func (n *node) awaitBackup(index uint64) {
	testkit.Eventually(n.t, "the backup has it", func() bool {
		n.Pass(10 * time.Second)
		_, err := n.Backup().Restore(n.t.Context(), aoftest.NewMemFS(1), servertest.Dir,
			backup.Target{Index: &index}, func(_, _ int64) {})
		return err == nil
	})
}

func newDrill(n *node, seed uint64) *drill {
	d := &drill{
		node: n, rng: rand.New(rand.NewPCG(seed, 0)),
		kept: map[place]string{}, filed: map[place]string{}, floors: map[record.Stream]uint64{},
	}
	for i, partitions := range []int{3, 1} {
		n.create(fmt.Sprint("t", i), partitions)
		n.tier(fmt.Sprint("t", i), time.Hour)
		for p := range partitions {
			d.streams = append(d.streams, record.Stream{Topic: uint32(i + 1), Partition: uint32(p)})
		}
	}
	for _, s := range d.streams {
		d.write(s)
	}
	return d
}

func (d *drill) topic(s record.Stream) *engine.Topic { return d.Broker().Engine().TopicByID(s.Topic) }

func (d *drill) write(s record.Stream) {
	name, p := d.topic(s).Name(), int(s.Partition)
	d.writes++
	first, count := d.next(name, p), 1+d.rng.IntN(4)
	var lines string
	for _, offset := range span(first, first+uint64(count)) {
		value := fmt.Sprintf(`{"write":%d,"offset":%d}`, d.writes, offset)
		d.kept[place{s, offset}] = value
		lines += value + "\n"
	}
	const target = "/broker/topics/%s/produce-ndjson?partition=%d&idempotency_key=%d&delay_ms=%d"
	d.post(fmt.Sprintf(target, name, p, d.writes, d.writes%3*60_000), "%s", lines)
}

func (d *drill) step() {
	s := d.streams[d.rng.IntN(len(d.streams))]
	name := d.topic(s).Name()
	d.write(s)
	switch n := d.rng.IntN(10); {
	case n < 3:
		d.t.Log("upload", s)
		d.tier(name, time.Millisecond)
		d.awaitUploaded(name)
		d.limit(name, engine.TierSettings{LocalMs: uint64(d.rng.IntN(2)) * uint64(day.Milliseconds())})
	case n < 5:
		d.t.Log("evict", s)
		d.evict(name)
	case n < 6:
		floor := min(d.floors[s]+uint64(d.rng.IntN(6)), d.next(name, int(s.Partition)))
		d.t.Log("delete", s, floor)
		d.deleteBefore(name, int(s.Partition), floor)
		d.floors[s] = floor
		isDeleted := func(at place, _ string) bool { return at.Stream == s && at.offset < floor }
		maps.DeleteFunc(d.kept, isDeleted)
		maps.DeleteFunc(d.filed, isDeleted)
	case n < 8:
		d.t.Log("erase", d.erase()) // this also rewrites the segments, without evicted messages and commands
	}
}

func (d *drill) evict(name string) {
	d.limit(name, engine.TierSettings{LocalMs: 1})
	e := d.Broker().Engine()
	d.await(name, "all is evicted", func(st tier.Status) bool {
		d.Pass(10 * time.Millisecond)
		return !slices.ContainsFunc(st.Partitions, func(p tier.PartitionStatus) bool {
			s := record.Stream{Topic: e.Topic([]byte(name)).ID(), Partition: p.Partition}
			return e.SkipGaps(s, p.LocalOffset) < p.NextOffset
		})
	})
	d.tier(name, time.Hour)
}

func (n *node) paths(suffix string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(n.Disk().Paths())), func(path string) bool {
		return !strings.HasSuffix(path, suffix) || strings.Contains(path, "quarantine")
	})
}

func (n *node) flip(path string, pos int64) {
	data, _ := n.Disk().Get(path)
	data[pos] ^= 1
	n.Disk().Put(path, data)
}

func (n *node) repair(r backup.Repair) string {
	n.t.Helper()
	var out strings.Builder
	r.FS = n.Disk()
	if sound, err := r.Run(servertest.Dir, &out); !sound || err != nil {
		n.t.Fatalf("%v\n%s", err, &out)
	}
	return out.String()
}

func (d *drill) damageAndRepair() (report string) {
	for range 2 { // Damage to the last frame would pass for an interrupted write.
		d.post("/kv/drill/end", "x")
	}
	testkit.Must(d.t, d.Kill())
	d.repair(backup.Repair{})
	type frame struct {
		path   string
		middle int64
	}
	var frames []frame
	for _, path := range d.paths(".aof") {
		data, _ := d.Disk().Get(path)
		testkit.Must(d.t, repair.SweepPiece(d.Disk(), path, int64(len(data)), func(_ *record.Frame, pos, end int64) {
			frames = append(frames, frame{path, (pos + end) / 2})
		}))
	}
	frames = frames[:len(frames)-2]
	all := len(frames)
	for range d.rng.IntN(4) {
		first := d.rng.IntN(len(frames) + 1)
		next := min(first+[]int{1, 1, 3, 1000}[d.rng.IntN(4)], len(frames))
		for _, f := range frames[first:next] {
			d.flip(f.path, f.middle)
		}
		frames = slices.Delete(frames, first, next)
	}
	for _, path := range slices.Backward(d.paths(".ckp")) {
		// Only the checkpoints know which entries a repair has given up. Without them, a pruned file may be missed.
		if d.rng.IntN(2) == 0 || d.pruned {
			break
		}
		d.flip(path, 100)
	}
	report = d.repair(backup.Repair{Cut: true, Apply: true})
	d.t.Log(report)
	d.started()
	for _, s := range d.streams {
		if d.topic(s) == nil || s.Partition >= d.topic(s).Partitions() {
			d.t.Skip("the log has no trace of a partition any more")
		}
	}
	if len(frames) < all { // checkpoints alone cost no message
		d.forgetLost(report)
	}
	return report
}

var lostOffsets = regexp.MustCompile(`lost: topic (\S+) partition (\d+) offsets (\d+) (?:to (\d+)|and later)`)

func (d *drill) forgetLost(report string) {
	e, inFiles := d.Broker().Engine(), d.valuesInFiles()
	for _, match := range lostOffsets.FindAllStringSubmatch(report, -1) {
		partition, _ := strconv.Atoi(match[2])
		first, _ := strconv.ParseUint(match[3], 10, 64)
		last, err := strconv.ParseUint(match[4], 10, 64)
		if err != nil {
			last = math.MaxUint64
		}
		s := record.Stream{Topic: e.Topic([]byte(match[1])).ID(), Partition: uint32(partition)}
		for at, value := range d.kept {
			if at.Stream == s && first <= at.offset && at.offset <= last {
				delete(d.kept, at)
				if inFiles[value] && e.SkipGaps(s, at.offset) != at.offset {
					d.filed[at] = value
				}
			}
		}
	}
}

func (d *drill) valuesInFiles() map[string]bool {
	values := map[string]bool{}
	for name, data := range d.bucket.snapshot() {
		_, err := parquetfile.Read(name, data, 1, func(sec record.Section) error {
			var m record.Record
			for it := sec.Records(); it.Read(&m); {
				values[string(m.Value)] = true
			}
			return nil
		})
		testkit.Must(d.t, err)
	}
	return values
}

// deleteAgain repeats the deletions that a repair has lost.
func (d *drill) deleteAgain() {
	for _, s := range d.streams {
		name := d.topic(s).Name()
		if d.topic(s).Partition(s.Partition).Floor() < d.floors[s] {
			d.deleteBefore(name, int(s.Partition), min(d.floors[s], d.next(name, int(s.Partition))))
		}
	}
}

// recover does what an operator would do after a repair, and then evicts all, so that only the files are left.
func (d *drill) recover() {
	d.deleteAgain()
	for _, s := range d.streams {
		name := d.topic(s).Name()
		if s.Partition == 0 {
			d.resume(name)
			d.perhapsPrune(name)
			d.evict(name)
			d.perhapsPrune(name)
			if st := d.status(name); st.MissingFiles > 0 {
				d.t.Fatalf("%+v", st)
			}
		}
	}
}

func (d *drill) perhapsPrune(name string) {
	if d.rng.IntN(3) == 0 {
		files := d.pruneWhenReady(name)
		d.pruned = d.pruned || len(files) > 0
	}
}

// pruneWhenReady tries again while the term has not begun.
func (n *node) pruneWhenReady(topic string) (files []string) {
	n.t.Helper()
	var err error
	testkit.Eventually(n.t, "the runner works", func() bool {
		files, err = n.Tiers().Prune(n.call(), topic)
		return !errors.Is(err, problem.TierUnavailable)
	})
	testkit.Must(n.t, err)
	return files
}

func (d *drill) mustRead() {
	d.t.Helper()
	read := map[place]string{}
	for _, s := range d.streams {
		from := min(d.floors[s], d.topic(s).Partition(s.Partition).Next())
		_, err := d.client.Each(d.topic(s).Name(), int(s.Partition), from, func(m *testkit.Message) error {
			read[place{s, m.Offset}] = string(m.ValueB64)
			return nil
		})
		if err != nil {
			d.t.Fatalf("%v: %v\n%+v", s, err, d.Broker().Engine().Manifest(s.Topic))
		}
	}
	for at, value := range d.kept {
		if read[at] != value {
			d.t.Fatalf("%v is %q, want %q\n%+v", at, read[at], value, d.Broker().Engine().Manifest(at.Topic))
		}
	}
	inFiles := d.valuesInFiles()
	for at, value := range d.filed {
		if !inFiles[value] {
			d.t.Fatalf("the last copy of %v is deleted", at)
		}
	}
}
