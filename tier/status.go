package tier

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ayder/broker"
	"ayder/engine"
)

// The states of a topic.
const (
	StateOff         = "off"         // nothing is uploaded, but it may have files
	StateRunning     = "running"     // it is uploaded when it is due
	StateFailing     = "failing"     // the leader tries again by itself
	StatePaused      = "paused"      // the store is left alone until the operator resumes
	StateUnsupported = "unsupported" // a pattern matches it, but it cannot be tiered
)

const reasonNoStore = "the leader has no tier store: start every node with --tier-to"

// From these shares of a limit of retention on, waiting messages are at risk. An upload is due at a half.
const (
	riskWhenStalled = 0.5
	riskAnyway      = 0.9
)

// Status is how a topic's tiering is doing. Only the leader knows it.
type Status struct {
	Topic    string `json:"topic"`
	Deleted  bool   `json:"deleted,omitempty"` // only its files are left
	State    string `json:"state"`
	Reason   string `json:"reason,omitempty"`   // why it is not running; may name the store
	Pattern  string `json:"pattern,omitempty"`  // from which it has its rule
	Location string `json:"location,omitempty"` // the URL of its folder, once it has one
	UploadMs uint64 `json:"upload_ms,omitempty"`

	LocalMs         uint64 `json:"local_ms,omitempty"`
	LocalLimitBytes uint64 `json:"local_bytes,omitempty"`

	// Of the retained messages, in the bytes that max_bytes counts: those in the log, and those only in files.
	StoredLocalBytes uint64 `json:"local_size_bytes"`
	EvictedBytes     uint64 `json:"evicted_bytes"`
	Evicted          bool   `json:"evicted"`                 // at some time, so it cannot be turned off
	EvictionHeld     string `json:"eviction_held,omitempty"` // why what is due is not evicted; may name the store
	Expiring         string `json:"expiring,omitempty"`      // why the store will delete what is evicted; likewise

	Files        uint64 `json:"files"`
	Bytes        uint64 `json:"bytes"`                    // of the files as they were first uploaded
	LastUploadMs uint64 `json:"last_upload_ms,omitempty"` // in this leader's term

	LagMessages uint64 `json:"lag_messages"`
	LagBytes    uint64 `json:"lag_bytes"`
	LagMs       uint64 `json:"lag_ms"`
	Late        bool   `json:"late,omitempty"`    // a message has waited well beyond UploadMs, or a local limit
	AtRisk      bool   `json:"at_risk,omitempty"` // retention is about to delete messages that wait

	SkippedMessages uint64 `json:"skipped_messages"`        // were deleted before their upload
	SkippedAtMs     uint64 `json:"skipped_at_ms,omitempty"` // when that last happened, in this leader's term

	// What the last listing and the scrub have found, with the first few of each kind.
	MissingFiles uint64        `json:"missing_files"`
	LostFiles    uint64        `json:"lost_files"` // those of them that are the only copy, which come first
	Missing      []MissingFile `json:"missing,omitempty"`
	UnknownFiles uint64        `json:"unknown_files"`
	Unknown      []string      `json:"unknown,omitempty"`

	Partitions []PartitionStatus `json:"partitions,omitempty"`
}

// PartitionStatus is how far a partition is uploaded.
type PartitionStatus struct {
	Partition      uint32 `json:"partition"`
	FirstOffset    uint64 `json:"first_offset"`    // the messages below it are deleted, although files may have them
	UploadedOffset uint64 `json:"uploaded_offset"` // the messages below it are uploaded, or were deleted
	NextOffset     uint64 `json:"next_offset"`
	LocalOffset    uint64 `json:"local_offset"` // the log has the messages from here on
}

// MissingFile is one that the store should have, and lacks or has damaged.
type MissingFile struct {
	Name     string        `json:"name"` // in the topic's folder
	Offsets  []OffsetRange `json:"offsets"`
	Problem  string        `json:"problem"`   // FileMissing, FileDamaged or FileArchived
	OnlyCopy bool          `json:"only_copy"` // the log cannot replace it, and reads of its offsets fail
}

// OffsetRange is the offsets of a partition from FirstOffset up to NextOffset.
type OffsetRange struct {
	Partition   uint32 `json:"partition"`
	FirstOffset uint64 `json:"first_offset"`
	NextOffset  uint64 `json:"next_offset"`
}

// String is for people.
func (r OffsetRange) String() string {
	return fmt.Sprintf("offsets %d to %d of partition %d", r.FirstOffset, r.NextOffset-1, r.Partition)
}

func describeFile(f *engine.TierFile, problem string, onlyCopy bool) MissingFile {
	missing := MissingFile{Name: f.Name, Problem: problem, OnlyCopy: onlyCopy}
	for i, p := range f.Parts {
		if p.First < p.End.Offset {
			missing.Offsets = append(missing.Offsets, OffsetRange{uint32(i), p.First, p.End.Offset})
		}
	}
	return missing
}

// Status measures a topic now. It never waits for the store.
func (s *Service) Status(c *broker.Call, t *engine.Topic) (Status, error) {
	m := c.Engine.Manifest(t.ID())
	known := s.term.Load().factsOf(m)
	_, on := ruleOf(c.Engine, t)
	if on {
		var err error
		known.backlog, err = known.backlog.measure(c, t, m)
		if err != nil && !errors.Is(err, errUnreadable) { // that is the runner's to report
			return Status{}, err
		}
	}
	st := s.status(c.Broker(), t, m, known)
	for i := 0; (on || m != nil) && i < int(t.Partitions()); i++ {
		p := t.Partition(uint32(i))
		uploaded := uploadedEnd(m, i).Offset
		if on {
			uploaded = firstWaiting(c.Engine, m, p)
		}
		local := p.Floor()
		if m != nil { // The engine's floor may be of a later manifest than the sizes.
			local = max(local, at(m.Local, i).Offset)
		}
		st.Partitions = append(st.Partitions, PartitionStatus{uint32(i), p.Floor(), uploaded, p.Next(), local})
	}
	return st, nil
}

// Glance lists the topics that have a rule or files, deleted ones too, by name. It leaves out their partitions, and has
// the bytes and the age of a lag as of the last second. It does not block, and does not look at rights.
func (s *Service) Glance(b *broker.Broker) (all []Status) {
	e := b.Engine()
	if !e.TiersInUse() {
		return nil
	}
	add := func(t *engine.Topic, m *engine.Manifest) {
		all = append(all, s.status(b, t, m, s.term.Load().factsOf(m)))
	}
	for t := range e.AllTopics() {
		m := e.Manifest(t.ID())
		if rule, found := e.TierRuleOf(t); (found && !rule.Off) || hasFiles(m) {
			add(t, m)
		}
	}
	for m := range e.Manifests() {
		if e.TopicByID(m.Topic) == nil {
			add(nil, m)
		}
	}
	all = append(all, s.forgottenStatuses(s.term.Load())...)
	slices.SortStableFunc(all, func(a, b Status) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}

// status takes a topic, a manifest, or both.
func (s *Service) status(b *broker.Broker, t *engine.Topic, m *engine.Manifest, known facts) Status {
	e := b.Engine()
	st := Status{Deleted: t == nil, LastUploadMs: known.lastUploadMs, SkippedAtMs: known.skippedAtMs}
	st.State, st.Reason = s.state(b, t, m, known)
	if m != nil {
		st.Topic = m.Name
		st.Files, st.Bytes = m.Files, m.Bytes
		st.SkippedMessages = m.Skipped
		if s.HasStore() {
			st.Location = s.locationOf(m.Folder)
		}
		folder := known.folder
		st.MissingFiles, st.Missing = uint64(len(folder.missing)+len(folder.lost)), folder.shown
		st.LostFiles, st.Evicted = uint64(len(folder.lost)), m.HasEvicted()
		st.Expiring = folder.expiring
		if st.State != StatePaused { // or they are the owner's
			st.UnknownFiles, st.Unknown = folder.unknownFiles, folder.unknown[:min(len(folder.unknown), namesShown)]
		}
	}
	if t == nil {
		return st
	}
	st.Topic = t.Name()
	rule, on := ruleOf(e, t)
	st.Pattern = rule.Glob
	if !on {
		for i := range t.Partitions() {
			st.StoredLocalBytes += t.Partition(i).Bytes()
		}
		return st
	}
	for i := range t.Partitions() {
		p := t.Partition(i)
		st.LagMessages += messagesIn(e, p.Stream(), firstWaiting(e, m, p), p.Next())
	}
	if tm := s.term.Load(); tm != nil && m != nil {
		st.SkippedMessages = skippedMessages(e, t, tm.topic(m))
	}
	st.UploadMs = uploadMs(rule)
	st.LocalMs, st.LocalLimitBytes = rule.LocalMs, rule.LocalBytes
	st.StoredLocalBytes = known.backlog.localBytes(m)
	st.EvictedBytes = known.backlog.retainedBytes() - st.StoredLocalBytes
	p := s.plan(e, b, t, rule, known.backlog)
	overdue := p.exceedsLocalBytes(m) || (st.LagMessages > 0 && p.evictionDueIn(m, p.backlog.oldestMs()) == 0)
	if overdue && st.State != StateRunning {
		st.EvictionHeld = st.Reason
	} else if hasLocalLimit(rule) {
		st.EvictionHeld = known.held
	}
	if st.LagMessages > 0 {
		st.LagBytes, st.LagMs = p.backlog.bytes(), p.lagMs()
		st.Late = p.late()
		used := p.retentionUsed()
		st.AtRisk = used >= riskAnyway || (used >= riskWhenStalled && (st.Late || st.State != StateRunning))
	}
	return st
}

func (s *Service) locationOf(folder string) string {
	return strings.TrimSuffix(s.options.URL, "/") + "/" + folder
}

// whyPaused says why a folder, which may be nil, must be left alone. Only the leader knows every reason.
func (s *Service) whyPaused(b *broker.Broker, m *engine.Manifest) string {
	if tm := s.term.Load(); tm != nil && tm.keeper.paused() != "" {
		return tm.keeper.paused()
	} else if m != nil && forked(b, m) {
		return reasonForked
	}
	return ""
}

func (s *Service) state(b *broker.Broker, t *engine.Topic, m *engine.Manifest, known facts) (state, reason string) {
	rule, on := ruleOf(b.Engine(), t)
	switch paused := s.whyPaused(b, m); {
	case paused != "" && (on || m != nil):
		return StatePaused, paused
	case !s.HasStore() && (on || hasFiles(m)):
		return StateFailing, reasonNoStore
	case known.failure != "" && (m != nil || (on && hasHadMessages(t))):
		return StateFailing, known.failure
	case on:
		return StateRunning, ""
	case awaitsArrival(b.Engine(), t):
		return StateOff, "it is being moved here, and is uploaded once that is done, or it has a local limit of its own"
	case rule.Glob != "" && !rule.Off:
		return StateUnsupported, t.WhyUntierable()
	}
	return StateOff, ""
}
