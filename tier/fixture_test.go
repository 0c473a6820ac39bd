package tier_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
	"ayder/tier/parquetfile"
)

const (
	day    = 24 * time.Hour
	claims = "_owners"
)

// bucket is a store in memory.
type bucket struct {
	objstore.Store

	mu       sync.Mutex
	objects  map[string][]byte
	requests map[string]int // by verb

	hook, claimHook hook // for files, and for claims

	expiry *objstore.Expiry            // of every object
	old    map[objstore.Version][]byte // nil unless it keeps versions
	serial int
}

// hook stands in for a request, which do carries out.
type hook func(ctx context.Context, verb, name string, do func() error) error

func newBucket() *bucket { return &bucket{objects: map[string][]byte{}, requests: map[string]int{}} }

func (b *bucket) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *bucket) intercept(h hook) { b.locked(func() { b.hook = h }) }

func (b *bucket) interceptClaims(h hook) { b.locked(func() { b.claimHook = h }) }

func (b *bucket) request(ctx context.Context, verb, name string, effect func() error) error {
	var h hook
	b.locked(func() {
		h = b.hook
		if strings.HasPrefix(name, claims) {
			verb, h = verb+" claim", b.claimHook
		}
		b.requests[verb]++
	})
	do := func() (err error) {
		b.locked(func() { err = effect() })
		return err
	}
	if h != nil {
		return h(ctx, verb, name, do)
	}
	return do()
}

func (b *bucket) Put(ctx context.Context, name string, data []byte, once bool) error {
	data = bytes.Clone(data)
	return b.request(ctx, "put", name, func() error {
		if once && b.objects[name] != nil {
			return objstore.ErrExists
		}
		b.keepVersion(name, false)
		b.objects[name] = data
		return nil
	})
}

func (b *bucket) Get(ctx context.Context, name string) (data []byte, _ error) {
	err := b.request(ctx, "get", name, func() error {
		if data = bytes.Clone(b.objects[name]); data == nil {
			return objstore.ErrNotFound
		}
		return nil
	})
	return data, err
}

func (b *bucket) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, b.Get, name, off, n)
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.request(ctx, "delete", name, func() error {
		b.keepVersion(name, true)
		delete(b.objects, name)
		return nil
	})
}

func (b *bucket) keepVersion(name string, withMarker bool) {
	b.serial++
	if b.old != nil && b.objects[name] != nil {
		b.old[objstore.Version{Name: name, ID: fmt.Sprint(b.serial)}] = b.objects[name]
	}
	if b.old != nil && withMarker {
		b.old[objstore.Version{Name: name, ID: fmt.Sprint(-b.serial), Marker: true}] = nil
	}
}

func (b *bucket) Expiry(ctx context.Context, name string) (expiry *objstore.Expiry, _ error) {
	err := b.request(ctx, "ask", name, func() error {
		expiry = b.expiry
		return nil
	})
	return expiry, err
}

func (b *bucket) WalkOld(ctx context.Context, _ string, visit func(objstore.Version) error) error {
	var all []objstore.Version
	err := b.request(ctx, "list old", "", func() error {
		all = slices.Collect(maps.Keys(b.old))
		return nil
	})
	for i := 0; i < len(all) && err == nil; i++ {
		err = visit(all[i])
	}
	return err
}

func (b *bucket) DeleteOld(ctx context.Context, name, id string) error {
	return b.request(ctx, "delete old", name, func() error {
		delete(b.old, objstore.Version{Name: name, ID: id, Marker: id[0] == '-'})
		return nil
	})
}

func (b *bucket) List(context.Context, string, string, func(objstore.Entry) error) error {
	panic("bug: a flat listing")
}

func (b *bucket) Walk(ctx context.Context, folder string, visit func(objstore.Object) error) error {
	return b.request(ctx, "list", folder, func() error {
		for name, data := range b.objects {
			if below, in := strings.CutPrefix(name, strings.TrimPrefix(folder+"/", "/")); in {
				if err := visit(objstore.Object{Name: below, Size: int64(len(data))}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// snapshot leaves out the claims.
func (b *bucket) snapshot() (all map[string][]byte) {
	b.locked(func() { all = maps.Clone(b.objects) })
	maps.DeleteFunc(all, func(name string, _ []byte) bool { return strings.HasPrefix(name, claims) })
	return all
}

// unmount empties the bucket, and returns what puts all back.
func (b *bucket) unmount() (mount func()) {
	objects := map[string][]byte{}
	swap := func() { b.locked(func() { b.objects, objects = objects, b.objects }) }
	swap()
	return swap
}

func (b *bucket) size() (objects int) {
	b.locked(func() { objects = len(b.objects) + len(b.old) })
	return objects
}

func (b *bucket) names() []string { return slices.Sorted(maps.Keys(b.snapshot())) }

func (b *bucket) set(name string, data []byte) { b.locked(func() { b.objects[name] = data }) }

func (b *bucket) remove(name string) { b.locked(func() { delete(b.objects, name) }) }

func (b *bucket) count(verb string) (n int) {
	b.locked(func() { n = b.requests[verb] })
	return n
}

// failing is a hook that fails the requests of a verb, or all.
func failing(only string, err error) hook {
	return func(_ context.Context, verb, _ string, do func() error) error {
		if only == "" || only == verb {
			return err
		}
		return do()
	}
}

// frozen is a hook under which no request is answered.
func frozen(ctx context.Context, _, _ string, _ func() error) error {
	<-ctx.Done()
	return ctx.Err()
}

// valueOf is what the tests produce at an offset.
func valueOf(partition int, offset uint64) []byte {
	return fmt.Appendf(nil, "message %d of partition %d", offset, partition)
}

// offsetsIn returns the sorted offsets of each partition in the Parquet files below a prefix, with any duplicates.
func offsetsIn(files map[string][]byte, prefix string) (map[int][]uint64, error) {
	all := map[int][]uint64{}
	for name, data := range files {
		if !strings.HasPrefix(name, prefix) || !strings.HasSuffix(name, ".parquet") {
			continue
		}
		_, err := parquetfile.Read(name, data, 1, func(sec record.Section) error {
			p := int(sec.Stream.Partition)
			var m record.Record
			for it, offset := sec.Records(), sec.Base; it.Read(&m); offset++ {
				if !bytes.HasPrefix(m.Value, valueOf(p, offset)) {
					return fmt.Errorf("offset %d of partition %d has %.40q", offset, p, m.Value)
				}
				all[p] = append(all[p], offset)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for _, offsets := range all {
		slices.Sort(offsets)
	}
	return all, nil
}

// span is the offsets from first up to next.
func span(first, next uint64) (all []uint64) {
	for ; first < next; first++ {
		all = append(all, first)
	}
	return all
}

// node is a server that tiers to a bucket.
type node struct {
	*servertest.Server
	t      *testing.T
	bucket *bucket
	client *testkit.Client
}

func newNode(t *testing.T, b *bucket, args ...string) *node {
	args = append(args, "--tier-to="+servertest.TierDir)
	n := &node{Server: servertest.New(t, servertest.Options{Args: args}), t: t, bucket: b}
	n.SetTierStore(func() objstore.Store { return b })
	// In the morning, so that neither a new day nor its listing comes unasked.
	n.SetClock(n.Now().Truncate(day).Add(day + time.Hour))
	return n
}

func start(t *testing.T, args ...string) *node {
	t.Parallel()
	return newNode(t, newBucket(), args...).started()
}

func (n *node) started() *node {
	n.t.Helper()
	n.Start()
	n.client = n.Connect(n.t)
	return n
}

func (n *node) restart() {
	n.t.Helper()
	testkit.Must(n.t, n.Kill())
	n.started()
}

func (n *node) post(target, format string, args ...any) testkit.Response {
	n.t.Helper()
	return n.client.MustDo(n.t, "POST", target, fmt.Sprintf(format, args...))
}

func (n *node) create(topic string, partitions int) {
	n.t.Helper()
	testkit.Must(n.t, n.client.CreateTopic(topic, partitions))
}

func (n *node) call() *broker.Call {
	c, cancel := n.Broker().OwnCall()
	n.t.Cleanup(cancel)
	return c
}

func (n *node) tier(topicOrGlob string, upload time.Duration) {
	n.t.Helper()
	to := &engine.TierSettings{UploadMs: uint64(upload.Milliseconds())}
	testkit.Must(n.t, n.Tiers().Set(n.call(), topicOrGlob, to))
}

func (n *node) next(topic string, partition int) uint64 {
	return n.Broker().Engine().Topic([]byte(topic)).Partition(uint32(partition)).Next()
}

// produce adds messages in one request, each followed by a padding.
func (n *node) produce(topic string, partition, count int, padding ...byte) {
	n.t.Helper()
	var lines []byte
	for _, offset := range span(n.next(topic, partition), n.next(topic, partition)+uint64(count)) {
		lines = slices.Concat(lines, valueOf(partition, offset), padding, []byte("\n"))
	}
	n.post(fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=%d&format=lines", topic, partition), "%s", lines)
}

func (n *node) deleteBefore(topic string, partition int, offset uint64) {
	n.t.Helper()
	n.post("/broker/delete-before", `{"topic":%q,"partition":%d,"before_offset":%d}`, topic, partition, offset)
}

func (n *node) status(topic string) tier.Status {
	n.t.Helper()
	st, err := n.Tiers().Status(n.call(), n.Broker().Engine().Topic([]byte(topic)))
	testkit.Must(n.t, err)
	return st
}

func (n *node) await(topic, what string, ok func(tier.Status) bool) (st tier.Status) {
	n.t.Helper()
	reached := false
	defer func() {
		if !reached {
			n.t.Logf("the status is %+v", st)
		}
	}()
	testkit.Eventually(n.t, what, func() bool {
		st = n.status(topic)
		return ok(st)
	})
	reached = true
	return st
}

func (n *node) awaitState(topic, state string) tier.Status {
	n.t.Helper()
	return n.await(topic, "it is "+state, func(st tier.Status) bool { return st.State == state })
}

func (n *node) awaitUploaded(topic string) tier.Status {
	n.t.Helper()
	return n.await(topic, "all is uploaded", func(st tier.Status) bool {
		return st.LagMessages == 0 && st.State == tier.StateRunning && n.manifest(topic).Pending == nil
	})
}

func (n *node) manifest(topic string) *engine.Manifest {
	e := n.Broker().Engine()
	return e.Manifest(e.Topic([]byte(topic)).ID())
}

// withFiles makes a topic "t" of one partition, with ten messages in each of some files.
func (n *node) withFiles(files int) *node {
	n.t.Helper()
	n.create("t", 1)
	n.tier("t", time.Millisecond)
	for range files {
		n.produce("t", 0, 10)
		n.awaitUploaded("t")
	}
	return n
}

// settle returns when the runner has given each topic a turn, by waiting for the uploads of another topic.
func (n *node) settle() {
	n.t.Helper()
	if n.Broker().Engine().Topic([]byte("witness")) == nil {
		n.create("witness", 1)
		n.tier("witness", time.Millisecond)
	}
	for range 2 {
		n.produce("witness", 0, 1)
		n.awaitUploaded("witness")
	}
}

// files returns the names in the bucket of a topic's files.
func (n *node) files(topic string) []string {
	return slices.DeleteFunc(n.bucket.names(), func(name string) bool { return !strings.HasPrefix(name, topic+"/") })
}

func (n *node) holds(topic string, want ...[]uint64) error {
	got, err := offsetsIn(n.bucket.snapshot(), topic+"/")
	for p := 0; p < len(want) && err == nil; p++ {
		if !slices.Equal(got[p], want[p]) {
			err = fmt.Errorf("partition %d of %s has the offsets %v in the store, want %v", p, topic, got[p], want[p])
		}
	}
	return err
}

// mustHold checks that the bucket has exactly these offsets of each partition, once.
func (n *node) mustHold(topic string, want ...[]uint64) {
	n.t.Helper()
	testkit.Must(n.t, n.holds(topic, want...))
}

func (n *node) awaitHolds(topic string, want ...[]uint64) {
	n.t.Helper()
	testkit.Eventually(n.t, "the store has the right offsets", func() bool { return n.holds(topic, want...) == nil })
}

func (n *node) mustHaveLogged(text string) {
	n.t.Helper()
	testkit.Eventually(n.t, "the log says: "+text, func() bool { return strings.Contains(n.Log(), text) })
}

// erase returns why topics were kept.
func (n *node) erase(archives ...string) (reasons string) {
	n.t.Helper()
	var answer struct {
		Kept []struct{ Kind, Name, Reason string }
	}
	list, _ := json.Marshal(archives)
	r := n.post("/admin/erase", `{"archives":%s}`, list)
	testkit.Must(n.t, r.JSON(&answer))
	for _, k := range answer.Kept {
		reasons += fmt.Sprintln(k.Kind, k.Name, k.Reason)
	}
	return reasons
}

func (n *node) resume(topic string) int {
	n.t.Helper()
	done, err := n.Tiers().Resume(n.call(), topic)
	testkit.Must(n.t, err)
	return done.Topics
}

func (n *node) prune(topic string) []string {
	n.t.Helper()
	files, err := n.Tiers().Prune(n.call(), topic)
	testkit.Must(n.t, err)
	return files
}
