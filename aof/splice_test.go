package aof_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const spliceDir = rigDir + "/incoming"

// replicas are two logs with the same frames, whose segments end at different indexes.
type replicas struct {
	t                *testing.T
	leader, follower *rig
	fetched          []aof.FileInfo
	change           func(f aof.FileInfo, b []byte) error // to a file on its way
	opened           func()                               // called when the follower has opened the new log
}

// newReplicas gives both logs some frames, and then the leader more, of which it reclaims those of stream one.
func newReplicas(t *testing.T, shared, missed int) *replicas {
	x := &replicas{t: t, leader: newRig(t, small), follower: newRig(t, small, func(o *aof.Options) {
		o.SegmentBytes += 2 * aof.BlockBytes
	})}
	putMixed(x.follower, shared)
	putMixed(x.leader, shared+missed)
	x.leader.cover()
	x.leader.reclaim(floors{one: x.leader.next[one] - 2}.live())
	putMixed(x.leader, 3)
	return x
}

func putMixed(r *rig, frames int) {
	for i := range frames {
		r.add(0, []record.Stream{one, two}[i%2], 2000)
		r.loops[0].sub.CompleteAll()
		r.log.Step()
	}
	r.log.Step()
}

// splice has the follower fetch the leader's files up to an index.
func (x *replicas) splice(upTo uint64) (names []string, err error) {
	files, last, err := x.leader.log.Files(func() uint64 { return upTo })
	testkit.Must(x.t, errors.Join(err, x.follower.fs.MakeDir(spliceDir)))
	x.fetched = nil
	return x.follower.log.Splice(aof.SpliceOptions{
		Files: files, Last: last, Committed: x.follower.log.Durable(), Dir: spliceDir,
		Fetch: func(f aof.FileInfo) (string, error) {
			in, err := x.leader.log.OpenFile(f.Name, f.ID)
			testkit.Must(x.t, err)
			b := make([]byte, f.Size)
			_, err = in.ReadAt(b, 0)
			testkit.Must(x.t, errors.Join(err, in.Close()))
			if x.change != nil {
				if err := x.change(f, b); err != nil {
					return "", err
				}
			}
			x.fetched = append(x.fetched, f)
			path := filepath.Join(spliceDir, f.Name+".part")
			x.follower.fs.Put(path, b)
			return path, nil
		},
	})
}

// moveIntoPlace cuts the follower's power, and gives it the new log.
func (x *replicas) moveIntoPlace(names []string) {
	f, l := x.follower, x.leader
	f.crash()
	for _, path := range f.fs.Paths() {
		if dir, name := filepath.Split(path); dir == rigDir+"/" && aof.Owns(name) && !slices.Contains(names, name) {
			f.fs.Delete(path)
		}
	}
	for _, path := range f.fs.Paths() {
		if filepath.Dir(path) == spliceDir {
			testkit.Must(x.t, f.fs.Rename(path, filepath.Join(rigDir, filepath.Base(path))))
		}
	}
	f.o.ReplayAfter = l.o.ReplayAfter
	f.values = l.values
	f.next = l.next
}

// install starts the follower with the new log, and checks that it has what is alive.
func (x *replicas) install(names []string) {
	f := x.follower
	x.moveIntoPlace(names)
	before := f.fs.Traffic()
	f.mustOpen()
	if read := f.fs.Traffic().Sub(before).ReadBytes; read > 2*rigSegment+int64(len(names))*aof.BlockBytes {
		x.t.Errorf("the start has read %d bytes", read)
	}
	if got := f.offsets(one); !slices.Equal(got[len(got)-2:], from(f.next[one]-2, f.next[one])) {
		x.t.Error("stream one:", got)
	}
	if x.opened != nil {
		x.opened()
	}
	f.put(500)
	f.reopenAndExpect(map[record.Stream][]uint64{two: from(0, f.next[two])})
}

// Wherever the follower's segments end among the leader's, it fetches no more than it has missed and two segments.
func TestSplice(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const missed = 40
	for shared := 0; shared < 200; shared += 6 {
		x := newReplicas(t, shared, missed)
		names, err := x.splice(x.leader.log.Durable())
		testkit.Must(t, err)
		sent := int64(0)
		for _, f := range x.fetched {
			sent += f.Size
		}
		if sent > missed*2000+x.leader.o.SegmentBytes+x.follower.o.SegmentBytes {
			t.Errorf("with %d frames of its own, the follower has fetched %d bytes", shared, sent)
		}
		x.install(names)
	}
}

// Frames that are not committed stay behind, even if they share a segment with those that are.
func TestFilesEndWithWhatIsCommitted(t *testing.T) {
	x := newReplicas(t, 20, 40)
	committed, next := x.leader.log.Durable(), x.leader.next[one]
	x.leader.put(500)
	names, err := x.splice(committed)
	testkit.Must(t, err)
	x.leader.next[one] = next
	x.install(names)
	mustEqual(t, x.follower.log.LastIndex(), committed+1)
}

// What was fetched stays, even across a power cut.
func TestSpliceContinues(t *testing.T) {
	t.Parallel()
	x := newReplicas(t, 40, 300)
	broken := errors.New("broken")
	x.change = func(aof.FileInfo, []byte) error {
		if len(x.fetched) == 7 {
			return broken
		}
		return nil
	}
	if _, err := x.splice(x.leader.log.Durable()); !errors.Is(err, broken) {
		t.Fatal(err)
	}
	had := x.fetched[len(x.fetched)-1].Name
	testkit.Must(t, x.follower.fs.SyncDir(spliceDir))
	x.follower.crash()
	x.follower.mustOpen()
	x.change = nil
	names, err := x.splice(x.leader.log.Durable())
	testkit.Must(t, err)
	if again := x.fetched[1].Name; again <= had {
		t.Errorf("%s was fetched again", again)
	}
	x.install(names)
}

// A file that is damaged, or that could not be synced, never becomes part of the log.
func TestSpliceVerifies(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(x *replicas, b []byte){
		"flipped bit": func(_ *replicas, b []byte) { b[len(bytes.TrimRight(b, "\x00"))-1] ^= 1 },
		"failed sync": func(x *replicas, _ []byte) { x.follower.fs.FailSync(1) },
	} {
		for bad := range 4 { // the checkpoint, the segment of which only the end is needed, and whole ones
			x := newReplicas(t, 40, 100)
			x.change = func(_ aof.FileInfo, b []byte) error {
				if len(x.fetched) == bad {
					harm(x, b)
				}
				return nil
			}
			_, err := x.splice(x.leader.log.Durable())
			isPart := func(path string) bool { return strings.HasSuffix(path, ".part") }
			if err == nil || slices.ContainsFunc(x.follower.fs.Paths(), isPart) {
				t.Fatalf("%s: file %d was accepted, or left to be continued: %v", name, bad, err)
			}
			x.change = nil
			names, err := x.splice(x.leader.log.Durable())
			testkit.Must(t, err)
			x.install(names)
		}
	}
}

// The follower goes on reclaiming while it fetches. It may merge a segment that the leader has dropped with one that
// the leader still has, and the file then has the name of the first.
func TestSpliceWhileTheFollowerReclaims(t *testing.T) {
	t.Parallel()
	x := &replicas{t: t, leader: newRig(t, small), follower: newRig(t, small)}
	old := record.Stream{Topic: 9}
	for _, r := range []*rig{x.leader, x.follower} {
		for r.log.Segments() < 2 {
			r.add(0, old, 2000)
			r.loops[0].sub.CompleteAll()
			r.log.Step()
		}
		putMixed(r, 100)
	}
	putMixed(x.leader, 40)
	x.leader.cover()
	x.leader.reclaim(floors{old: aof.AllDead, one: x.leader.next[one] - 2}.live())
	putMixed(x.leader, 3)
	names, err := x.splice(x.leader.log.Durable())
	testkit.Must(t, err)
	x.follower.cover()
	x.follower.reclaim(floors{old: x.follower.next[old] - 3, one: aof.AllDead}.live())
	x.install(names)
}

// A leader that has lost its oldest segment looks like one that has dropped it. The follower's copy must survive.
func TestSpliceKeepsWhatTheLeaderHasLost(t *testing.T) {
	t.Parallel()
	x := newReplicas(t, 200, 40)
	x.leader.mustClose()
	for range 2 {
		x.leader.fs.Delete(x.leader.path(".aof", 0))
		x.leader.fs.Delete(x.leader.path(".idx", 0))
	}
	x.leader.mustOpen()
	names, err := x.splice(x.leader.log.Durable())
	testkit.Must(t, err)
	x.install(names)
}

// The follower may have the only good copy of a frame in its active segment.
func TestSpliceKeepsTheOwnNewestFrames(t *testing.T) {
	t.Parallel()
	const shared = 48
	x := newReplicas(t, shared, 100)
	own := []byte(fmt.Sprintf("%v %d", two, x.follower.next[two]-2))
	x.change = func(_ aof.FileInfo, b []byte) error {
		if at := bytes.Index(b, append(own, '.')); at >= 0 {
			b[at+100] ^= 1
		}
		return nil
	}
	names, err := x.splice(x.leader.log.Durable())
	testkit.Must(t, err)
	x.install(names)
}

// A rewritten segment skips indexes, so damage in the end that the follower needs must not pass for dead frames.
func TestSpliceSkipsNothingInARewrittenSegment(t *testing.T) {
	l, f := replica(t, 64<<10), newRig(t, func(o *aof.Options) { o.Refillable = true })
	x := &replicas{t: t, leader: l, follower: f}
	f.put(5000)
	l.reclaim(floors{two: aof.AllDead}.live())
	l.edit(l.segment(1), flip(inFrame(2)))
	names, err := x.splice(l.log.Durable())
	testkit.Must(t, err)
	x.moveIntoPlace(names)
	f.mustOpen()
	testkit.Must(t, f.refill(replica(t, rigSegment)))
	mustEqual(t, f.offsets(one), from(0, f.next[one]))
}

// A leader that needs this follower for its majority cannot move its checkpoint out of a damaged segment.
func TestSpliceOfDamageBeforeTheCheckpointInItsSegment(t *testing.T) {
	t.Parallel()
	for _, after := range []int{0, 2, 9} { // frames after the checkpoint
		l, f := replica(t, 64<<10), newRig(t, func(o *aof.Options) { o.Refillable = true })
		x := &replicas{t: t, leader: l, follower: f}
		for range after {
			l.put(5000)
			l.log.Step()
		}
		frame := 5 // which must be replayed
		x.change = func(file aof.FileInfo, b []byte) error {
			if file.Name == segmentName(37) {
				flip(inFrame(frame))(b)
			}
			return nil
		}
		if after > 0 {
			_, err := x.splice(l.log.Durable())
			mustBe(t, err, aof.ErrDamaged)
		}
		frame = 1
		names, err := x.splice(l.log.Durable())
		testkit.Must(t, err)
		x.moveIntoPlace(names)
		f.mustOpen()
		mustEqual(t, f.log.Damaged(), []int{37})
		mustEqual(t, f.mustNotSkip(), 1)
		testkit.Must(t, f.refill(l))
		f.put(300)
		f.mustBeWhole()
	}
}

// The follower's copy of the beginning of the checkpoint's segment may be the only good one.
func TestSplicePrefersOwnFramesToDamagedOnes(t *testing.T) {
	for _, shared := range []int{38, 40} {
		l, f := replica(t, 64<<10), newRig(t, func(o *aof.Options) { o.Refillable = true })
		x := &replicas{t: t, leader: l, follower: f}
		for i := range shared {
			f.add(0, []record.Stream{one, two}[i%2], 5000)
			f.loops[0].sub.CompleteAll()
			f.log.Step()
		}
		l.edit(l.segment(37), flip(inFrame(1)))
		names, err := x.splice(l.log.Durable())
		testkit.Must(t, err)
		x.moveIntoPlace(names)
		f.mustOpen()
		mustEqual(t, f.mustNotSkip(), 0)
		testkit.Must(t, f.refill(l))
		f.reopenAndExpect(map[record.Stream][]uint64{one: from(0, f.next[one]), two: from(0, f.next[two])})
	}
}

// What is left of the leader's log may begin within the follower's active segment, or right after it.
func TestSpliceKeepsWhatTheLeaderHasLostUpToTheActiveSegment(t *testing.T) {
	t.Parallel()
	for _, shared := range []int{10, 12, 14} {
		l, f := replica(t, rigSegment), newRig(t, func(o *aof.Options) { o.SegmentBytes = 48 << 10 })
		x := &replicas{t: t, leader: l, follower: f}
		for i := range shared {
			f.add(0, []record.Stream{one, two}[i%2], 5000)
			f.loops[0].sub.CompleteAll()
			f.log.Step()
		}
		l.mustClose()
		for _, first := range []int{1, 6} {
			l.fs.Delete(l.segment(first))
			l.fs.Delete(l.sidecar(first))
		}
		l.mustOpen()
		names, err := x.splice(l.log.Durable())
		testkit.Must(t, err)
		x.install(names)
	}
}

// An install never skips a live message, whatever was reclaimed, damaged or fetched before. After a refill from the
// leader, only a message without any good copy is unreadable.
func TestSpliceAtRandom(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := range testkit.BriefOrLong[uint64](50, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { newRandomSplice(t, seed).run() })
	}
}

// randomSplice is one history of two replicas.
type randomSplice struct {
	replicas
	*rand.Rand
	dead floors // in the leader's state, which is the later one
}

type message struct {
	stream record.Stream
	offset uint64
}

func newRandomSplice(t *testing.T, seed uint64) *randomSplice {
	x := &randomSplice{Rand: rand.New(rand.NewPCG(seed, 0)), dead: floors{}}
	tune := func(o *aof.Options) {
		o.SegmentBytes = rigSegment + x.Int64N(8)*aof.BlockBytes
		o.TailBytes = 1
		o.Refillable = true
		o.Seeds(x.Uint64)
	}
	x.replicas = replicas{t: t, leader: newRig(t, tune), follower: newRig(t, tune)}
	return x
}

func (x *randomSplice) run() {
	l, f := x.leader, x.follower
	x.grow(x.IntN(50), l, f)
	x.checkpoint(l, f)
	x.retire()
	deadEarlier := maps.Clone(x.dead)
	x.mayReclaim(f, deadEarlier)
	x.grow(x.IntN(12), l, f)
	x.goOn()

	x.flipBit([]*rig{l, l, f}[x.IntN(3)])
	had := x.read(f)

	broken := errors.New("broken")
	for cuts := x.IntN(3); ; cuts-- {
		cutAt := x.IntN(6)
		x.change = func(aof.FileInfo, []byte) error {
			if cuts > 0 && len(x.fetched) == cutAt {
				return broken
			}
			x.mayReclaim(f, deadEarlier)
			return nil
		}
		names, err := x.splice(l.log.Durable())
		if err == nil && cuts <= 0 {
			x.mayReclaim(f, deadEarlier)
			x.moveIntoPlace(names)
			break
		}
		// Damage from the checkpoint on is refused, until the leader has made a later one.
		if err != nil && !errors.Is(err, broken) && (!errors.Is(err, aof.ErrDamaged) || cuts < 0) {
			x.t.Fatal(err)
		}
		if x.IntN(3) > 0 {
			f.crash()
			f.mustOpen()
		}
		x.goOn()
	}
	f.mustOpen()
	mustEqual(x.t, f.log.LastIndex(), l.log.LastIndex())
	x.read(f)
	f.verifyAll()
	refillErr := f.refill(l) // which fails if a frame has no good copy
	leaderHas := x.read(l)
	for range 2 {
		for m, sound := range x.read(f) {
			if !sound && (had[m] || leaderHas[m]) {
				x.t.Fatalf("%v has a good copy, but is damaged: %v", m, refillErr)
			}
		}
		f.reopen()
	}
}

// grow appends the same frames to some logs.
func (x *randomSplice) grow(frames int, logs ...*rig) {
	for range frames {
		s, size := []record.Stream{one, two}[x.IntN(2)], 1000+8*x.IntN(700)
		for _, r := range logs {
			r.add(0, s, size)
			r.loops[0].sub.CompleteAll()
			r.log.Step()
		}
	}
}

func (x *randomSplice) checkpoint(logs ...*rig) {
	for _, r := range logs {
		r.cover()
		r.log.Step()
	}
}

// retire lets more messages die.
func (x *randomSplice) retire() {
	for _, s := range []record.Stream{one, two} {
		if x.IntN(2) == 0 {
			x.dead[s] += x.Uint64N(x.leader.next[s] - x.dead[s] + 1)
		}
	}
}

func (x *randomSplice) mayReclaim(r *rig, dead floors) {
	if x.IntN(3) > 0 {
		return
	}
	if _, err := r.log.Reclaim(dead.live(), aof.ReclaimOptions{}); err != nil {
		mustBe(x.t, err, aof.ErrDamaged)
	}
}

// goOn lets the leader continue alone.
func (x *randomSplice) goOn() {
	x.grow(x.IntN(30), x.leader)
	x.checkpoint(x.leader)
	x.retire()
	x.mayReclaim(x.leader, x.dead)
	x.mayReclaim(x.leader, x.dead)
	x.grow(x.IntN(8), x.leader)
}

// flipBit damages a sealed segment or its sidecar. The log may then restart, and lose the sidecar. A log that is
// damaged from its checkpoint on does not open, so that is left to a leader that keeps running.
func (x *randomSplice) flipBit(r *rig) {
	firsts := r.log.Verifiable()
	covered, _ := slices.BinarySearch(firsts, r.o.ReplayAfter+1)
	if covered < 2 {
		return
	}
	restart := x.IntN(2) == 0
	if restart || r == x.follower {
		firsts = firsts[:covered-1]
	}
	first := int(firsts[x.IntN(len(firsts))])
	path := r.segment(first)
	if x.IntN(8) == 0 {
		path = r.sidecar(first)
	}
	r.edit(path, func(b []byte) {
		at := x.IntN(len(bytes.TrimRight(b, "\x00")))
		if path == r.segment(first) && at < aof.BlockBytes {
			at %= 64 // most of the header's block is unused
		}
		b[at] ^= 1 << x.IntN(8)
	})
	if restart {
		r.mustClose()
		if x.IntN(2) == 0 {
			r.fs.Delete(r.sidecar(first))
		}
		r.mustOpen()
	}
}

// read tells of each live message whether it is sound. It must be that, or reported as damaged.
func (x *randomSplice) read(r *rig) map[message]bool {
	x.t.Helper()
	sound := map[message]bool{}
	reader := r.log.NewReader()
	defer reader.Close()
	for _, s := range []record.Stream{one, two} {
		for at := x.dead[s]; at < r.next[s]; at++ {
			var value []byte
			_, err := reader.Read(s, at, at+1, true, func(sec record.Section) bool {
				records := sec.Records()
				rec, _ := records.Next()
				value = bytes.Clone(rec.Value)
				return true
			})
			if !errors.Is(err, aof.ErrDamaged) && !bytes.HasPrefix(value, fmt.Appendf(nil, "%v %d.", s, at)) {
				x.t.Fatalf("offset %d of %v holds %.20q: %v", at, s, value, err)
			}
			sound[message{s, at}] = err == nil
		}
	}
	return sound
}

// A leader that has just started may not know that all of its checkpoint's state is committed.
func TestACheckpointAheadOfTheFiles(t *testing.T) {
	x := newReplicas(t, 20, 40)
	committed, next := x.leader.log.Durable(), x.leader.next[one]
	x.leader.put(500)
	testkit.Must(t, x.leader.log.WriteCheckpoint(committed, []byte("state")))
	x.leader.o.ReplayAfter = committed
	names, err := x.splice(committed)
	testkit.Must(t, err)
	x.leader.next[one], x.opened = next, func() { mustEqual(t, x.follower.log.CheckpointAhead(), true) }
	x.install(names)
	mustEqual(t, x.follower.log.CheckpointAhead(), false)
}

// The header of an offered segment says where it ended at the time, so a later offer does not continue it.
func TestASegmentThatIsFetchedAgainHasAnotherID(t *testing.T) {
	x := &replicas{t: t, leader: newRig(t), follower: newRig(t)}
	putMixed(x.leader, 2)
	x.leader.cover()
	var ids []string
	for range 2 {
		names, err := x.splice(x.leader.log.Durable())
		testkit.Must(t, err)
		x.moveIntoPlace(names)
		x.follower.mustOpen()
		mustEqual(t, x.follower.offsets(two), from(0, x.leader.next[two]))
		c, err := x.follower.log.Contents(nil)
		testkit.Must(t, err)
		p := c.Pieces[len(c.Pieces)-1]
		mustEqual(t, p.First, 1)
		ids = append(ids, p.ID)
		putMixed(x.leader, 8)
	}
	if ids[0] == ids[1] {
		t.Error("both files have the id", ids[0])
	}
}
