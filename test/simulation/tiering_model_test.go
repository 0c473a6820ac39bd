//go:build sim

package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/client"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/tier"
	"ayder/tier/parquetfile"
)

// tiering is the model of what is in the bucket. It reads every file that a server sends, and asks a manifest only
// for its local floors.
type tiering struct {
	*world
	bucket    *bucket
	fileBytes int
	uploads   chan *node // gets a node of the main site when it sends a file, if somebody waits
	readBacks chan *node // likewise, a leader that has read the last of a file's bytes
	claimants chan *node // likewise, one that sends a claim
	ownership

	ledgers  map[string]*ledger                     // by topic, without the digits of a name that it has moved to
	guests   map[string]func(value []byte) *message // the topics of other workloads, which have no ledger
	readings map[string]*message                    // by value
	folders  map[string]*tierFolder
	files    map[string]*tierFile // the last of each name that has arrived, also if it is gone

	erasing      bool // was asked for. The leader may get to a topic much later, and then takes all that is deleted.
	archivesToo  bool // likewise
	lateDeletion bool // of scratchTopic may be on its way
}

// tierFolder belongs to one life of a topic.
type tierFolder struct {
	name, topic string
	arrived     []*tierFile // all that ever have
	sealed      bool        // by a restore, until the operator resumes
	pruned      bool        // the operator has asked for it, at some time
	eviction    *eviction

	givenUp []missingFile // the operator has asked for that, at some time
}

// tierFile is the content of one Put.
type tierFile struct {
	name    string
	folder  *tierFolder
	data    []byte
	rows    map[client.Position]*message
	sent    time.Time
	arrived time.Time
	receipt      // of the name's first Put, before which its entry was logged
	late    bool // it has arrived when its sender no longer waited or led, so the leader may not know of it
	harmed  bool // by somebody; it still counts as having its rows

	readBack bool   // a leader has got all of it as it was sent
	unread   []byte // until then, 1 for each byte that none has got
}

func (w *world) newTiering() *tiering {
	t := &tiering{
		world: w, bucket: newBucket(2 * time.Millisecond), uploads: make(chan *node), readBacks: make(chan *node),
		claimants: make(chan *node), guests: map[string]func([]byte) *message{}, readings: map[string]*message{},
		ledgers: map[string]*ledger{}, folders: map[string]*tierFolder{}, files: map[string]*tierFile{},
	}
	t.stale = map[string]map[string][]byte{}
	if w.varied {
		t.bucket.latency, t.fileBytes = between(time.Millisecond, 50*time.Millisecond), pick(0, 30_000, 8000)
		t.bucket.versioned = oneIn(2)
	}
	return t
}

// stored returns the servers' files that are in the bucket now, by name.
func (t *tiering) stored() (all []*tierFile) {
	for _, name := range t.bucket.names() {
		if f := t.files[name]; f != nil {
			all = append(all, f)
		}
	}
	return all
}

// present returns nil unless the bucket has a server's file of that name.
func (t *tiering) present(name string) *tierFile {
	if t.bucket.objects[name] == nil {
		return nil
	}
	return t.files[name]
}

// undone reports whether a fork may have taken the file's entry back.
func (t *tiering) undone(f *tierFile) bool { return !t.main.keeps(f.receipt) }

// seal forbids or allows writes to the folders that a topic has now, and to new ones; "*" stands for all. t may be nil.
func (t *tiering) seal(topic string, sealed bool) {
	if t == nil {
		return
	}
	t.sealed = sealed
	for _, f := range t.folders {
		if topic == "*" || topic == f.topic {
			f.sealed = sealed
		}
	}
}

// writeTo returns the folder of a name, in which the node must be allowed to write.
func (t *tiering) writeTo(n *node, name string) *tierFolder {
	t.mayChange(n, name)
	path, _, _ := strings.Cut(name, "/day=")
	topic, _, _ := strings.Cut(path, "/")
	if t.folders[path] == nil {
		t.folders[path] = &tierFolder{name: path, topic: topic}
	}
	f := t.folders[path]
	if f.sealed && n.site == t.main && !f.pruned { // A prune also takes the folders that the restore has forgotten.
		t.found("%s changes %s, though it has been restored, and that topic is not resumed", n.name, name)
	}
	return f
}

func (t *tiering) sendsPut(n *node, name string, data []byte, once bool) *tierFile {
	f := &tierFile{name: name, data: data, folder: t.writeTo(n, name), sent: time.Now(), receipt: t.main.begin()}
	if n.site == t.main { // What a former owner sends is in no history that survives.
		t.main.acknowledge(&f.receipt)
	}
	t.must(n.name+" sends "+name, t.readRows(f, data))
	t.note("%s sends %s, with %s; once: %v", n.name, name, spansOf(f.rows), once)
	if old := t.present(name); old != nil && !once {
		for at, m := range old.rows {
			if f.rows[at] == nil && !f.folder.hasGivenUp(at) {
				what := fmt.Sprintf("%s rewrites %s without %v", n.name, name, at)
				t.must(what, t.mayDelete(f.folder, m, old.harmed || old.late))
			}
		}
	}
	if n.site == t.main {
		select {
		case t.uploads <- n:
		default:
		}
	}
	return f
}

func (t *tiering) putArrives(n *node, f *tierFile, late bool) {
	f.late = late || n.site != t.main || !n.leads() || slices.ContainsFunc(t.main.others(n), (*node).leads)
	f.arrived = time.Now()
	t.note("%s of %s arrives; late: %v", f.name, n.name, f.late)
	if first := t.files[f.name]; first != nil {
		f.receipt = first.receipt
	}
	t.files[f.name], f.folder.arrived = f, append(f.folder.arrived, f)
	if n.site != t.main || t.undone(f) {
		return
	}
	t.did("tiering")
	for _, other := range f.folder.arrived {
		if other != f && t.present(other.name) == other && !t.undone(other) {
			t.must("without a restore", disjoint(f, other))
		}
	}
}

func disjoint(a, b *tierFile) error {
	for at := range a.rows {
		if b.rows[at] != nil {
			return fmt.Errorf("%v is in two files, %s and %s", at, a.name, b.name)
		}
	}
	return nil
}

func (t *tiering) sendsDelete(n *node, name string) {
	if t.bucket.objects[name] != nil && t.files[name] == nil {
		t.found("%s deletes %s, which no server has written", n.name, name)
	}
	folder, f := t.writeTo(n, name), t.present(name)
	if f == nil || (folder.pruned && t.undone(f)) {
		return
	}
	for at, m := range f.rows {
		t.must(fmt.Sprintf("%s deletes %s, with %v", n.name, name, at), t.mayDelete(folder, m, folder.pruned && f.late))
	}
}

// sendsDeleteOld allows an erasure to take a version whose retained messages are in the file that has replaced it.
func (t *tiering) sendsDeleteOld(n *node, name, id string) {
	t.mayChange(n, name)
	if !t.erasing || t.files[name] == nil {
		t.found("%s deletes a version of %s, which no server has written, or without an erasure", n.name, name)
	}
	for _, v := range t.bucket.old {
		if v.ID != id || v.file == nil || t.undone(v.file) {
			continue
		}
		for at, m := range v.file.rows {
			if t.files[name].rows[at] == nil && !m.mayBeGone(time.Now()) && !v.file.folder.hasGivenUp(at) {
				t.found("%s deletes the version of %s that alone has %v", n.name, name, m)
			}
		}
	}
}

// mayDelete judges the removal of a message from the bucket. With atOnce, it need only be gone from its topic.
func (t *tiering) mayDelete(from *tierFolder, m *message, atOnce bool) error {
	isArchive := from.topic == sizedTopic || from.topic == briefTopic
	switch {
	case !m.mayBeGone(time.Now()):
		return fmt.Errorf("%v is retained", m)
	case atOnce, t.erasing && (t.archivesToo || !isArchive), m.mayBeGone(time.Now().Add(-keepDeleted)):
		return nil
	case t.varied && t.had(clockFaults...): // While a clock is ahead, all from before a start counts as older.
		return nil
	}
	return fmt.Errorf("%v was retained %v ago, and nobody has erased", m, time.Since(m.mayGoAt))
}

// readRows fills in a file's rows, each of which must be a message as it was sent and acknowledged.
func (t *tiering) readRows(f *tierFile, data []byte) error {
	f.rows = map[client.Position]*message{}
	_, err := parquetfile.Read(f.name, data, 1, func(s record.Section) error {
		if day := time.UnixMilli(int64(s.FrameMs)).Format("/day=2006-01-02/"); !strings.Contains(f.name, day) {
			return fmt.Errorf("offset %d belongs in %s", s.Base, day)
		}
		at, records := client.Position{Partition: int(s.Stream.Partition), Offset: s.Base}, s.Records()
		for r := (record.Record{}); records.Read(&r); at.Offset++ {
			m, err := t.messageOf(f.folder.topic, at, &r)
			if err != nil {
				return fmt.Errorf("the row of %v: %w", at, err)
			} else if f.rows[at] != nil {
				return fmt.Errorf("it has %v twice", at)
			}
			f.rows[at] = m
		}
		return records.Err()
	})
	return err
}

func (t *tiering) messageOf(topic string, at client.Position, r *record.Record) (*message, error) {
	if identify := t.guests[topic]; identify != nil {
		return identify(r.Value), nil
	}
	headers := map[string]string{}
	for name, value, rest, ok := record.NextHeader(r.Headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		headers[string(name)] = string(value)
	}
	l := t.ledgers[strings.TrimRight(topic, "0123456789")]
	if l == nil {
		return nil, fmt.Errorf("%s is not tiered", topic)
	}
	m := t.identifyLabelled(r.Value, headers)
	a, want := l.attempts[m], m.forClient()
	switch {
	case a == nil || a.refusal != nil:
		return nil, fmt.Errorf("%v was never stored in %s", m, topic)
	case !bytes.Equal(r.Value, want.Value) || r.Null != m.null || string(r.Key) != m.key || r.HasKey != (m.key != ""),
		m.labelled && !maps.Equal(headers, want.Headers),
		!m.time.IsZero() && r.TimeMs != uint64(m.time.UnixMilli()),
		(r.DeliverAtMs > 0) != (m.delay > 0), r.IsDelay != (m.delay > 0 && m.time.IsZero()),
		r.IsDelay && r.DeliverAtMs < r.TimeMs+uint64(m.delay.Milliseconds()):
		return nil, fmt.Errorf("it differs from %v, which is %+v: %+v", m, *m, *r)
	case topic == scratchTopic && t.troubleEnd().After(m.sent): // An attempt may have reached the topic's next life.
	case l.keeps(a.receipt) && a.at != nil && *a.at != at:
		return nil, fmt.Errorf("%v was acknowledged at %v", m, *a.at)
	}
	return m, nil
}

// identifyLabelled is identify for a message that may have no value.
func (w *world) identifyLabelled(value []byte, headers map[string]string) *message {
	if id, err := strconv.Atoi(headers[labelHeader]); err == nil && len(value) == 0 && id < len(w.messages) {
		return w.messages[id]
	}
	return w.identify(value)
}

func spansOf(rows map[client.Position]*message) string {
	spans := map[int][2]uint64{}
	for at := range rows {
		span, is := spans[at.Partition]
		if !is {
			span[0] = at.Offset
		}
		spans[at.Partition] = [2]uint64{min(span[0], at.Offset), max(span[1], at.Offset)}
	}
	return fmt.Sprint("the offsets ", spans)
}

// tieredTopic is what the leader says of a folder.
type tieredTopic struct {
	tierStatus
	ranges []client.Range // nil if the topic is deleted
}

func (tt tieredTopic) retains(at client.Position) bool {
	return at.Partition < len(tt.ranges) && at.Offset >= tt.ranges[at.Partition].Earliest
}

// survey asks the leader about its topics. Those that have no file yet are under a folder that the model lacks.
func (t *tiering) survey() (map[*tierFolder]tieredTopic, error) {
	all, err := t.statuses(t.main.admin())
	topics := map[*tierFolder]tieredTopic{}
	for _, st := range all {
		var described struct {
			Ranges []client.Range `json:"partition_list"`
		}
		if !st.Deleted && err == nil {
			err = t.main.view().get("/broker/topics/"+st.Topic, "", &described)
		}
		topics[t.folderOf(st)] = tieredTopic{st, described.Ranges}
	}
	return topics, err
}

func (t *tiering) folderOf(st tierStatus) *tierFolder {
	for _, f := range t.folders {
		if strings.HasSuffix(strings.TrimSuffix(st.Location, "/"), f.name) {
			return f
		}
	}
	return &tierFolder{topic: st.Topic}
}

// beyondReach reports whether only an erasure can find a file. Its folder has no manifest any longer, and the server
// has had no reason to search the store since.
func (t *tiering) beyondReach(f *tierFile, known map[*tierFolder]tieredTopic) bool {
	_, is := known[f.folder]
	return !is && (f.late || (t.main.forkedSince(f.sent) && t.had(copyBackFaults...)))
}

const eraseArchives = `{"archives":["*"]}`

// aboutToErase notes what is deleted now. What it returns takes the outcome: if that is complete, no file and no old
// version may have any of it, and no folder may be one that the node has forgotten. t may be nil.
func (t *tiering) aboutToErase(n *node, body string) (erased func(complete bool)) {
	if t == nil {
		return func(bool) {}
	}
	older := slices.Collect(maps.Values(t.folders))
	known, err := t.survey()
	began, process := time.Now(), n.process
	t.erasing, t.archivesToo = true, t.archivesToo || body == eraseArchives
	check := func(what string, f *tierFile) {
		// The survey has no ranges for a topic whose tiering was turned on again meanwhile.
		if _, surveyed := known[f.folder]; !slices.Contains(older, f.folder) || (!surveyed && f.sent.After(began)) {
			return
		}
		for at, m := range f.rows {
			if !known[f.folder].retains(at) && m.sent.Before(began) && !isReading(m) {
				t.found("the erasure is complete, and %s of %s still has %v at %v", what, f.name, m, at)
			}
		}
	}
	return func(complete bool) {
		if !complete || err != nil || n.process != process {
			return
		}
		remembered := tier.FoldersOf(n.server.Broker().Engine())
		for _, f := range t.stored() {
			if remembered[f.folder.name] == nil && f.arrived.Before(began) {
				t.found("the erasure is complete, and %s is in a forgotten folder", f.name)
			}
			// A late Put of a name that the leader expects cannot be told from the file that it has replaced.
			if !f.late {
				check("the present version", f)
			}
		}
		for _, v := range t.bucket.old {
			if v.file != nil && (!v.file.late || v.since.Before(began)) {
				check("version "+v.ID, v.file)
			}
		}
	}
}

// checkEnd wants the bucket to hold what the topics retain, once, and nothing else that a server can know of.
func (t *tiering) checkEnd() error {
	if !within(time.Second, func() bool { return t.bucket.underWay == 0 }) { // a retry may meet each step of the scrub
		return errors.New("a request to the bucket is on its way")
	}
	known, err := t.survey()
	if err != nil {
		return err
	}
	files := map[*tierFolder][]*tierFile{}
	for _, f := range t.stored() {
		if t.beyondReach(f, known) {
			continue
		}
		needed := func(at client.Position) bool { return known[f.folder].retains(at) || isReading(f.rows[at]) }
		isIt := func(lost missingFile) bool { return strings.HasSuffix(f.name, lost.Name) }
		standsForGaps := len(f.rows) == 0 || slices.ContainsFunc(f.folder.givenUp, isIt)
		if !slices.ContainsFunc(slices.Collect(maps.Keys(f.rows)), needed) && !standsForGaps {
			return fmt.Errorf("%s is still there, with %s, which are deleted", f.name, spansOf(f.rows))
		}
		files[f.folder] = append(files[f.folder], f)
	}
	listed := map[*ledger]bool{}
	for folder, tt := range known {
		if tt.Topic == tableTopic {
			continue
		}
		if err := t.checkTopic(folder, tt, files[folder]); err != nil {
			return fmt.Errorf("%w; its status is %+v", err, tt.tierStatus)
		}
		listed[t.ledgers[strings.TrimRight(tt.Topic, "0123456789")]] = true
	}
	for topic, l := range t.ledgers {
		if !listed[l] && topic != scratchTopic {
			return fmt.Errorf("%s is not among the tiered topics", topic)
		}
	}
	return nil
}

func (t *tiering) checkTopic(folder *tierFolder, tt tieredTopic, files []*tierFile) error {
	if tt.Deleted || tt.State != "running" || tt.Lag+tt.Missing+tt.Unknown > 0 || tt.Files != len(files) {
		return fmt.Errorf("%s has not come to rest with its %d files", tt.Topic, len(files))
	}
	rows := map[client.Position]*message{}
	for _, f := range files {
		for at, m := range f.rows {
			if rows[at] != nil || at.Partition >= len(tt.ranges) || at.Offset >= tt.ranges[at.Partition].Next {
				return fmt.Errorf("%s has %v, which is in another file too, or not in the topic", f.name, at)
			}
			rows[at] = m
		}
	}
	views := []view{t.main.view()}
	if t.mayFailReads() { // A node reports a file that it could not read until it has.
		for _, n := range t.main.members {
			views = append(views, n.view())
		}
	}
	var wrong error
	for p, r := range tt.ranges {
		compare := func(got *testkit.Message) {
			at, m := client.Position{Partition: p, Offset: got.Offset}, t.identifyIn(tt.Topic, got)
			if rows[at] != m {
				wrong = fmt.Errorf("%s has %v at %v, and its files have %v", tt.Topic, m, at, rows[at])
			}
		}
		for _, v := range views {
			if err := v.eachNotGivenUp(folder, p, r, compare); err != nil {
				return err
			}
		}
	}
	return errors.Join(wrong, t.checkSkipped(folder, tt))
}

func (f *tierFolder) hasGivenUp(at client.Position) bool {
	return slices.ContainsFunc(f.givenUp, func(lost missingFile) bool { return lost.has(at) })
}

// eachNotGivenUp is each, but leaves out the offsets that may be gaps.
func (v view) eachNotGivenUp(f *tierFolder, p int, r client.Range, visit func(*testkit.Message)) error {
	for next := r.Earliest; next <= r.Next; next++ {
		if next < r.Next && !f.hasGivenUp(client.Position{Partition: p, Offset: next}) {
			continue
		}
		if err := v.each(f.topic, p, client.Range{Earliest: r.Earliest, Next: next}, visit); err != nil {
			return err
		}
		r.Earliest = next + 1
	}
	return nil
}

func (t *tiering) identifyIn(topic string, got *testkit.Message) *message {
	if identify := t.guests[topic]; identify != nil {
		return identify(got.ValueB64)
	}
	return t.identifyLabelled(got.ValueB64, got.Headers)
}

// checkSkipped wants the count of messages that were never in a file. It is exact unless a file's fate is in doubt.
func (t *tiering) checkSkipped(folder *tierFolder, tt tieredTopic) error {
	surely, perhaps := map[client.Position]bool{}, map[client.Position]bool{}
	for _, f := range folder.arrived {
		for at := range f.rows {
			perhaps[at] = true
			if !f.late && !f.harmed && !t.undone(f) {
				surely[at] = true
			}
		}
	}
	all := 0
	for _, r := range tt.ranges {
		all += int(r.Next)
	}
	least, most := all-len(perhaps), all-len(surely)
	// What is deleted while tiering is off need not be counted, and a guest is older than its rule.
	if tt.Topic == toggledTopic || t.guests[tt.Topic] != nil {
		least = 0
	}
	if tt.Skipped < least || tt.Skipped > most {
		return fmt.Errorf("%d to %d messages of %s have never been in a file", least, most, tt.Topic)
	}
	return nil
}
