package tier

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

const dayMs = uint64(24 * time.Hour / time.Millisecond)

// The lengths of the random parts of names. They keep apart the files of topics that had the same name, and of
// histories that have forked.
const (
	folderRandomBytes = 6
	fileRandomBytes   = 8
)

func randomText(n int) string { return strings.ToLower(rand.Text()[:n]) }

// newManifest is that of a topic without files.
func newManifest(b *broker.Broker, t *engine.Topic) *engine.Manifest {
	folder := t.Name() + "/" + ownerOf(b).ID + "-" + randomText(folderRandomBytes)
	return &engine.Manifest{Topic: t.ID(), Name: t.Name(), Folder: folder, Branch: b.Branch()}
}

// newFileName is within a manifest's folder.
func newFileName(number, storedMs uint64, fork string) string {
	day := time.UnixMilli(int64(storedMs)).UTC().Format(time.DateOnly)
	return fmt.Sprintf("day=%s/%010d-%s.parquet", day, number, randomText(fileRandomBytes)+fork)
}

// forkOf returns what newFileName was given.
func forkOf(file string) string {
	random := strings.TrimSuffix(file[strings.LastIndexByte(file, '-')+1:], ".parquet")
	return random[min(len(random), fileRandomBytes):]
}

var fileNameForm = regexp.MustCompile(`^(day=\d+-\d\d-\d\d/)(\.?)((\d{10,19})-[a-z0-9]+\.parquet)(\.[A-Z0-9]+\.tmp)?$`)

// parseFileName recognizes a name of newFileName, and that of a write to it which a directory has not completed.
func parseFileName(name string) (file string, number uint64, ours bool) {
	match := fileNameForm.FindStringSubmatch(name)
	if match == nil || (match[2] != "" && match[5] == "") {
		return "", 0, false
	}
	number, _ = strconv.ParseUint(match[4], 10, 64) // 19 digits fit
	return match[1] + match[3], number, true
}

// parsePath is parseFileName for a name in the store.
func parsePath(path string) (folder, file string, number uint64, ours bool) {
	if parts := strings.SplitN(path, "/", 3); len(parts) == 3 {
		if file, number, ours = parseFileName(parts[2]); ours {
			folder = parts[0] + "/" + parts[1]
		}
	}
	return folder, file, number, ours
}

// pathOf is the name in the store of something in a manifest's folder.
func pathOf(m *engine.Manifest, name string) string { return m.Folder + "/" + name }

// forked reports that the log was restored or cut since a manifest's owner wrote it. That server may still run.
func forked(b *broker.Broker, m *engine.Manifest) bool { return m.Branch != b.Branch() }

// wasRestored reports that the log has had another branch, whose server may have written to the same folders.
func wasRestored(b *broker.Broker) bool {
	for _, epoch := range b.NumberedEpochs() {
		if epoch.Branch != b.Branch() || epoch.RestoredMs != 0 { // a repair may have lost the epochs before
			return true
		}
	}
	return false
}

// mayHaveFiles is also true for a log that a restore has taken back to before all tiering.
func mayHaveFiles(b *broker.Broker) bool { return b.Engine().TiersInUse() || wasRestored(b) }

// hasFiles may be called with nil.
func hasFiles(m *engine.Manifest) bool { return m != nil && (m.First < m.Next || m.Pending != nil) }

// ruleOf returns the rule by which a topic is uploaded, if it is. The topic may be nil.
func ruleOf(e *engine.Engine, t *engine.Topic) (rule engine.TierRule, on bool) {
	if t == nil {
		return rule, false
	}
	rule, found := e.TierRuleOf(t)
	return rule, found && !rule.Off && t.WhyUntierable() == "" && !awaitsArrival(e, t)
}

// awaitsArrival reports that a topic has a rule, and is being moved here. It must wait, because the last step of the
// move may make it a compacted one. With a local limit of its own it does not, since it may be larger than the disk.
func awaitsArrival(e *engine.Engine, t *engine.Topic) bool {
	if t == nil || broker.CheckArrived(t) == nil {
		return false
	}
	rule, found := e.TierRuleOf(t)
	return found && !rule.Off && (rule.Glob != "" || !hasLocalLimit(rule))
}

// at returns a partition's item of a list, which is shorter than a topic that has grown.
func at[T any](list []T, partition int) (item T) {
	if partition < len(list) {
		return list[partition]
	}
	return item
}

func streamOf(topic uint32, partition int) record.Stream {
	return record.Stream{Topic: topic, Partition: uint32(partition)}
}

// uploadedEnd is where a partition's next upload begins. The manifest may be nil.
func uploadedEnd(m *engine.Manifest, partition int) engine.TierEnd {
	if m == nil {
		return engine.TierEnd{}
	}
	return at(m.Ends, partition)
}

// messagesIn counts the offsets in [first, next) that no repair has taken out.
func messagesIn(e *engine.Engine, s record.Stream, first, next uint64) uint64 {
	if next <= first {
		return 0
	}
	n := next - first
	for _, g := range e.Gaps(s, first) {
		n -= min(g.Next, next) - min(max(g.First, first), next)
	}
	return n
}

// floors has an offset for each partition of a topic, below which messages are deleted.
type floors []uint64

// neededFloors are those below which nothing needs a topic's messages. For a deleted topic they cover all its files.
func neededFloors(e *engine.Engine, m *engine.Manifest) floors {
	t := e.TopicByID(m.Topic)
	if t == nil {
		return endFloors(m)
	}
	all := make(floors, t.Partitions())
	for i := range all {
		all[i], _ = e.NeededFrom(streamOf(m.Topic, i))
	}
	return all
}

func endFloors(m *engine.Manifest) floors {
	all := make(floors, len(m.Ends))
	for i, end := range m.Ends {
		all[i] = end.Offset
	}
	return all
}

// endsOf is where the uploads had got to with a file.
func endsOf(f *engine.TierFile) floors {
	all := make(floors, len(f.Parts))
	for i, p := range f.Parts {
		all[i] = p.End.Offset
	}
	return all
}

// exceed reports whether some floor is above its counterpart.
func (fl floors) exceed(other floors) bool {
	for i, floor := range fl {
		if floor > at(other, i) {
			return true
		}
	}
	return false
}

// raisedTo returns the higher floor of each partition.
func (fl floors) raisedTo(other floors) floors {
	all := make(floors, max(len(fl), len(other)))
	for i := range all {
		all[i] = max(at(fl, i), at(other, i))
	}
	return all
}

// uploaded returns floors that no later file of the manifest can be below.
func (fl floors) uploaded(m *engine.Manifest) floors { return fl.loweredTo(endFloors(m)) }

// loweredTo returns the lower floor of each partition that other has.
func (fl floors) loweredTo(other floors) floors {
	all := slices.Clone(other)
	for i := range all {
		all[i] = min(all[i], at(fl, i))
	}
	return all
}

// cover reports whether all offsets of a file are below the floors.
func (fl floors) cover(f *engine.TierFile) bool {
	for i, p := range f.Parts {
		if p.End.Offset > max(p.First, at(fl, i)) {
			return false
		}
	}
	return true
}

// cut reports whether a file has offsets that are below the floors, and were not below earlier ones.
func (fl floors) cut(f *engine.TierFile, earlier floors) bool {
	for i, p := range f.Parts {
		if min(p.End.Offset, at(fl, i)) > max(p.First, at(earlier, i)) {
			return true
		}
	}
	return false
}

// precede reports whether a file, and so each later one, begins at the floors or above.
func (fl floors) precede(f *engine.TierFile) bool {
	for i, floor := range fl {
		if at(f.Parts, i).First < floor {
			return false
		}
	}
	return true
}
