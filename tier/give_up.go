package tier

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/tier/parquetfile"
)

// Giving up a lost file has two steps:
//
//  1. Log a gap for each needed offset that cannot be read from it.
//  2. Replace it by a file with the other messages, which may be none.
//
// The entry stays, and the new file has all that is needed of it. So listings, checks, erasures and retention treat it
// like any other, and so they do the old file if that comes back. Between the steps the file is still lost, and a
// second call finishes the work.

// Loss is what GiveUp has done.
type Loss struct {
	File     string        `json:"file"`    // in the topic's folder
	Problem  string        `json:"problem"` // FileMissing or FileDamaged
	Messages uint64        `json:"messages"`
	Kept     uint64        `json:"kept_messages"`
	Offsets  []OffsetRange `json:"offsets"` // the new gaps
}

// OffsetsText is for a line in the log. It has PARTITION:FIRST-LAST for each gap.
func (l Loss) OffsetsText() string {
	var ranges []string
	for _, r := range l.Offsets {
		ranges = append(ranges, fmt.Sprintf("%d:%d-%d", r.Partition, r.FirstOffset, r.NextOffset-1))
	}
	return strings.Join(ranges, ",")
}

// GiveUp makes gaps of the messages that are lost with a file, whose name may begin with its folder. It refuses unless
// it finds the file missing or damaged now. Beside an error, the Loss is what it has tried to give up, if anything.
func (s *Service) GiveUp(c *broker.Call, t *engine.Topic, name string) (Loss, error) {
	m := c.Engine.Manifest(t.ID())
	f, err := findOnlyCopy(c, m, name)
	if err != nil {
		return Loss{}, err
	}
	if !s.HasStore() {
		return Loss{}, problem.TierConflict.With("%s", reasonNoStore)
	} else if forked(c.Broker(), m) {
		return Loss{}, problem.TierConflict.With("topic %q is paused: %s", m.Name, reasonForked)
	}
	left := &remains{entry: f}
	err = s.runFor(c, func(r *runner) error {
		left.runner, left.source = r, r.files()
		return r.inTurnOf(m, func(own *topic, m *engine.Manifest) error {
			left.manifest = m
			if err := left.giveUp(c, t); err != nil {
				return err
			}
			s.options.Logger.Info("replaced a lost file in the tier store", "topic", m.Name, "file", f.Name,
				"problem", left.loss.Problem, "kept_messages", left.loss.Kept)
			return r.noteFile(own, m, f.Number, "")
		})
	})
	return left.loss, err
}

// findOnlyCopy returns the entry of a file that the log cannot replace. The manifest may be nil.
func findOnlyCopy(c *broker.Call, m *engine.Manifest, name string) (f *engine.TierFile, err error) {
	file, number, ours := parseFileName(path.Join(path.Base(path.Dir(name)), path.Base(name)))
	if ours && m != nil {
		f, err = entries{c, m}.firstIn(max(number, m.First), min(number+1, m.Next))
	}
	switch {
	case err != nil:
		return nil, err
	case f == nil || f.Name != file:
		return nil, problem.TierConflict.With("the topic has no such file; ayder topic tier TOPIC --status names " +
			"the lost ones, such as day=2026-01-31/0000000007-abcdefgh.parquet")
	case !isOnlyCopy(m, neededFloors(c.Engine, m), f):
		return nil, problem.TierConflict.With("%s is not the only copy of any message: they are deleted, or the log "+
			"has them, and the leader uploads them again", f.Name)
	}
	return f, nil
}

// remains is what is left of a lost file.
type remains struct {
	*runner
	source   fileSource
	manifest *engine.Manifest
	entry    *engine.TierFile

	writer *parquetfile.Writer
	kept   digest
	next   []uint64         // by partition: the offsets below these are kept, lost, or not needed
	lost   [][]engine.Range // by partition
	loss   Loss
}

func (r *remains) path() string { return pathOf(r.manifest, r.entry.Name) }

// giveUp asks whose store this is before and after it reads: a file that is not in another one is not lost. The gaps
// are the client's write, for the audit log.
func (r *remains) giveUp(c *broker.Call, t *engine.Topic) error {
	if err := r.own(); err != nil {
		return err
	}
	data, err := r.collect()
	if err == nil {
		err = r.stillOwn()
	}
	if err != nil {
		return err
	}
	err = c.GiveUp(t, r.lost, "topic", t.Name(), "file", r.entry.Name, "messages", r.loss.Messages,
		"offsets", r.loss.OffsetsText())
	if err == nil {
		err = c.ConfirmLeading() // there may have been nothing to log
	}
	if err != nil {
		return err
	}
	c.YieldTurn(func() { err = r.replace(data) }) // the write has taken the turn back
	if err != nil {
		return problem.TierUnavailable.With("its messages are given up, but the file counts as lost until this "+
			"call is repeated: %v", err)
	}
	return nil
}

// collect finds out what is lost, and returns a file with the rest. It reads a damaged file twice, so a fault of one
// download loses nothing.
func (r *remains) collect() ([]byte, error) {
	decode := func(uint32, uint64, uint64, *record.Record) error { return nil }
	_, found, err := r.source.verify(r.engine, r.manifest, r.entry, decode)
	if found == FileMissing || found == FileDamaged {
		r.begin(found)
		if found, err = problemOf(r.read()); found != FileArchived && err == nil {
			return r.end()
		}
	}
	switch {
	case found == FileArchived:
		return nil, problem.TierConflict.With("%s is archived, and not lost: restore it in the store", r.entry.Name)
	case isOpaque(err):
		return nil, problem.TierConflict.With("%s may be intact: %v", r.entry.Name, err)
	case err != nil:
		return nil, problem.TierUnavailable.With("nothing is given up: %v", err)
	}
	return nil, problem.TierConflict.With("%s is intact, so there is nothing to give up", r.entry.Name)
}

func (r *remains) begin(found string) {
	r.loss = Loss{File: r.entry.Name, Problem: found, Offsets: []OffsetRange{}}
	r.writer = parquetfile.NewWriter(r.path(), parquetfile.Limits{GroupBytes: r.groupBytes})
	r.lost = make([][]engine.Range, len(r.entry.Parts))
	for i, part := range r.entry.Parts {
		r.next = append(r.next, firstNeeded(r.engine, r.manifest.Topic, i, part.First, part.End.Offset))
	}
}

// read keeps the row groups that are intact.
func (r *remains) read() error {
	file, err := r.source.open(r.path())
	if err != nil {
		return err
	}
	var pace broker.Pacer
	for i := range file.Groups {
		data, err := file.group(i)
		if err != nil {
			return err
		}
		sections, err := file.Decode(i, data, 0, parquetfile.Decoding{SectionBytes: chunkBytes, Step: pace.Step})
		if errors.Is(err, parquetfile.ErrDamaged) {
			continue
		}
		for i := 0; i < len(sections) && err == nil; i++ {
			err = rowVisitor(r.keep).section(sections[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keep is a rowVisitor.
func (r *remains) keep(partition uint32, offset, frameMs uint64, m *record.Record) error {
	i := int(partition)
	if offset >= r.entry.Part(i).End.Offset || offset < r.next[i] {
		return nil
	}
	r.loseBelow(i, offset)
	r.next[i] = offset + 1
	r.loss.Kept++
	return errors.Join(r.kept.add(partition, offset, frameMs, m), r.writer.Add(partition, offset, frameMs, m))
}

// loseBelow leaves out what the log has, and what is a gap already.
func (r *remains) loseBelow(partition int, offset uint64) {
	lacking := engine.Range{First: r.next[partition], Next: min(offset, at(r.manifest.Local, partition).Offset)}
	if lacking.First < lacking.Next {
		s := streamOf(r.manifest.Topic, partition)
		r.lost[partition] = append(r.lost[partition], r.engine.OutsideGaps(s, lacking)...)
	}
}

func (r *remains) end() ([]byte, error) {
	for i, part := range r.entry.Parts {
		r.loseBelow(i, part.End.Offset)
		for _, gap := range r.lost[i] {
			r.loss.Offsets = append(r.loss.Offsets, OffsetRange{uint32(i), gap.First, gap.Next})
			r.loss.Messages += gap.Next - gap.First
		}
	}
	var copied digest
	data, err := r.writer.Close()
	if err == nil {
		_, err = parquetfile.Read(r.path(), data, r.manifest.Topic, rowVisitor(copied.add).section)
	}
	if err != nil || copied.sum != r.kept.sum {
		return nil, errors.Join(fmt.Errorf("%s is left as it is, because its copy differs", r.path()), err)
	}
	return data, nil
}

// replace holds on to the data until it has read an intact file back. A missing file that has come back stays.
func (r *remains) replace(data []byte) error {
	for try := range replaceTries {
		err := r.put(r.manifest, r.entry.Name, data, r.loss.Problem == FileMissing && try == 0)
		if err != nil && !errors.Is(err, objstore.ErrExists) {
			return err
		}
		if _, found, err := r.source.verify(r.engine, r.manifest, r.entry, nil); found == "" || found == FileArchived {
			return err
		}
	}
	return fmt.Errorf("%s differs from what was written", r.path())
}
