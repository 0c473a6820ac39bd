package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// PipelineInput is one input of a pipeline: a topic, one of its partitions, or a pattern.
type PipelineInput struct {
	Topic     uint32
	Partition uint32 // where it is not All
	All       bool   // all partitions, those to come included
	// Start is where reading begins: in partitions 0, 1, … with All, else in Partition alone. Others begin at 0.
	Start []uint64

	// Pattern stands instead of Topic, Partition and Start. It always reads all partitions, whatever All says.
	Pattern *Pattern
	// Starts is where a pattern begins, by topic and partition. Others begin at 0. Source and Saved are ignored.
	Starts []PipelinePosition
}

// start is where reading of a partition begins.
func (in *PipelineInput) start(topic, partition uint32) uint64 {
	switch {
	case in.Pattern != nil:
		at := PipelinePosition{Topic: topic, Partition: partition}
		if i, ok := slices.BinarySearchFunc(in.Starts, at, compareStreams); ok {
			return in.Starts[i].Offset
		}
	case !in.All:
		return in.Start[0]
	case int(partition) < len(in.Start):
		return in.Start[partition]
	}
	return 0
}

// compareStreams orders the positions of one input.
func compareStreams(a, b PipelinePosition) int {
	a.Source = b.Source
	return comparePositions(a, b)
}

// reads reports whether the input has that partition of its topics.
func (in *PipelineInput) reads(partition uint32) bool {
	return in.All || in.Pattern != nil || in.Partition == partition
}

func (in *PipelineInput) valid() bool {
	if in.Pattern == nil {
		return in.Topic != 0 && len(in.Starts) == 0 && len(in.Start) <= TopicPartitionsMax &&
			(in.All || len(in.Start) == 1) && (!in.All || in.Partition == 0)
	}
	for i, at := range in.Starts {
		if !possibleStream(at.Topic, at.Partition) || (i > 0 && compareStreams(in.Starts[i-1], at) >= 0) {
			return false
		}
	}
	return in.Pattern.valid() && in.Topic == 0 && in.Partition == 0 && len(in.Start) == 0
}

// possibleStream reports whether a log can have such a partition.
func possibleStream(topic, partition uint32) bool {
	return topic >= 1 && topic <= topicIDMax && partition < TopicPartitionsMax
}

// PipelineCreator is a token's name and its prefix, which is empty for an operator. It is zero if none was recorded.
type PipelineCreator struct{ Token, Tenant string }

// PipelineSpec defines a pipeline.
//
// Topics are bound by id at creation, so a later topic with the same name is not used. The start offsets are fixed then
// too, so a pipeline that has not taken a step yet starts at the same place on every node.
type PipelineSpec struct {
	Name   string          // ValidName
	Text   []byte          // what it does, for those who run it
	Into   record.Stream   // has its steps, and its rows unless those follow their keys
	ByKey  bool            // they do. It never changes, or a key would be in two partitions
	Inputs []PipelineInput // one, or two of a join

	DeadLetters record.Stream // zero: none
	Creator     PipelineCreator
	Paused      bool
	Revision    uint32 // how often Text was replaced
	Discarded   uint32 // the last revision that has discarded the open windows; 0: none
	FirstText   []byte // of revision 0, once Revision > 0: a state from before the journal was made by it
}

// IsExtended reports whether only nodes that know journals can read the specification.
func (p *PipelineSpec) IsExtended() bool {
	return p.hasPattern() || p.DeadLetters != (record.Stream{}) || p.Creator != (PipelineCreator{}) || p.Paused ||
		p.Revision > 0 || p.ByKey
}

func (p *PipelineSpec) hasPattern() bool {
	return slices.ContainsFunc(p.Inputs, func(in PipelineInput) bool { return in.Pattern != nil })
}

// Reads reports whether s is part of an input that names its topic. For patterns, see Engine.PipelineReads.
func (p *PipelineSpec) Reads(s record.Stream) bool {
	return slices.ContainsFunc(p.Inputs, func(in PipelineInput) bool {
		return in.Pattern == nil && in.Topic == s.Topic && in.reads(s.Partition)
	})
}

// PipelineReads reports whether an input of a pipeline reads a topic now. A pattern leaves out the pipeline's own
// output and dead letters. It also leaves out the topics that cannot be replayed, and then ignored says why. Any
// goroutine may ask.
func (e *Engine) PipelineReads(p *PipelineSpec, source int, t *Topic) (reads bool, ignored string) {
	switch in := &p.Inputs[source]; {
	case in.Pattern == nil:
		return in.Topic == t.id, ""
	case t.id == p.Into.Topic, t.id == p.DeadLetters.Topic, !in.Pattern.Matches(t.Name()):
		return false, ""
	case t.Mode() != Sealed:
		return false, "it is a rocket topic, whose messages cannot be read again after a restart"
	case e.CompactedSoon(t) || e.MayHaveHoles(record.Stream{Topic: t.id}):
		return false, "it is or was compacted, so messages may be missing"
	}
	return true, ""
}

// namedStreams returns a partition of each topic that the specification has by id, the output first.
func (p *PipelineSpec) namedStreams() []record.Stream {
	all := []record.Stream{p.Into}
	for i := range p.Inputs {
		if in := &p.Inputs[i]; in.Pattern == nil {
			all = append(all, record.Stream{Topic: in.Topic, Partition: in.Partition})
		}
	}
	if p.DeadLetters.Topic != 0 {
		all = append(all, p.DeadLetters)
	}
	return all
}

// same reports whether two specifications ask for the same, wherever they begin and whoever asks.
func (p *PipelineSpec) same(q *PipelineSpec) bool {
	return p.Name == q.Name && p.Into == q.Into && bytes.Equal(p.Text, q.Text) && p.DeadLetters == q.DeadLetters &&
		slices.EqualFunc(p.Inputs, q.Inputs, func(a, b PipelineInput) bool {
			return a.Topic == b.Topic && a.Partition == b.Partition && a.Pattern.Equal(b.Pattern) &&
				(a.All == b.All || a.Pattern != nil)
		})
}

// startBytes is the memory of a PipelinePosition.
const startBytes = 32

// bytes is the memory of the parts that can be large.
func (p *PipelineSpec) bytes() int {
	n := len(p.Text) + len(p.FirstText)
	for i := range p.Inputs {
		n += len(p.Inputs[i].Starts) * startBytes
	}
	return n
}

func (p *PipelineSpec) validate() error {
	switch {
	case !ValidName(p.Name):
		return ErrPipelineName
	case len(p.Text) < 1 || len(p.Text) > PipelineTextMax, len(p.FirstText) > PipelineTextMax,
		(p.Revision > 0) != (len(p.FirstText) > 0), p.Discarded > p.Revision:
		return ErrPipelineText
	case p.Into.Topic == 0 || len(p.Inputs) < 1 || len(p.Inputs) > PipelineInputsMax,
		p.DeadLetters != (record.Stream{}) && !possibleStream(p.DeadLetters.Topic, p.DeadLetters.Partition):
		return ErrPipelineInputs
	}
	for i := range p.Inputs {
		switch in := &p.Inputs[i]; {
		case !in.valid() || in.Topic == p.Into.Topic:
			return ErrPipelineInputs
		case in.Pattern == nil && in.Topic == p.DeadLetters.Topic:
			return errPipelineDeadLetters
		case len(in.Starts) > PipelineStartsMax:
			return errPipelineStarts
		}
	}
	return nil
}

// The versions of an encoded specification. The first is used wherever it can be, since every release reads it.
const (
	pipelineVersion         = 1
	pipelineVersionExtended = 2
)

// The flags of an extended one.
const (
	specPaused = 1 << iota
	specByKey
)

// What an encoded input reads.
const (
	inputPartition = iota
	inputTopic
	inputPattern
)

const pipelineHeadBytes = 16 // a specification without its parts

// appendTo encodes a specification as docs/FORMAT.md specifies.
func (p *PipelineSpec) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	version := byte(pipelineVersion)
	if p.IsExtended() {
		version = pipelineVersionExtended
	}
	dst = append(dst, version, byte(len(p.Inputs)), byte(len(p.Name)), 0)
	dst = le.AppendUint32(dst, uint32(len(p.Text)))
	dst = le.AppendUint32(dst, p.Into.Topic)
	dst = le.AppendUint32(dst, p.Into.Partition)
	dst = append(dst, p.Name...)
	for i := range p.Inputs {
		dst = p.Inputs[i].appendTo(dst)
	}
	dst = append(dst, p.Text...)
	if version == pipelineVersion {
		return dst
	}
	dst = append(dst, flagIf(p.Paused, specPaused)|flagIf(p.ByKey, specByKey))
	dst = appendUvarints(dst, uint64(p.Revision), uint64(p.Discarded))
	dst = appendUvarints(dst, uint64(p.DeadLetters.Topic), uint64(p.DeadLetters.Partition))
	return appendPrefixed(appendPrefixed(dst, p.Creator.Token, p.Creator.Tenant), p.FirstText)
}

func (in *PipelineInput) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	kind := byte(inputPartition)
	if in.Pattern != nil {
		kind = inputPattern
	} else if in.All {
		kind = inputTopic
	}
	dst = le.AppendUint32(dst, in.Topic)
	dst = le.AppendUint32(dst, in.Partition)
	dst = le.AppendUint16(append(dst, kind, 0), uint16(len(in.Start)))
	for _, offset := range in.Start {
		dst = le.AppendUint64(dst, offset)
	}
	if in.Pattern == nil {
		return dst
	}
	dst = appendUvarints(in.Pattern.appendTo(dst), uint64(len(in.Starts)))
	for _, at := range in.Starts {
		dst = appendUvarints(dst, uint64(at.Topic), uint64(at.Partition), at.Offset)
	}
	return dst
}

// readPipeline decodes all of b, copied, and checks that there may be such a pipeline.
func readPipeline(id, created uint64, b []byte) (*Pipeline, error) {
	d := codec.NewReader(b)
	head := codec.NewReader(d.Bytes(pipelineHeadBytes))
	version := head.Uint8()
	inputs := head.Uint8()
	name := head.Uint8()
	zero := head.Uint8()
	text := head.Uint32()
	p := &Pipeline{id: uint32(id), created: created}
	p.spec.Into = record.Stream{Topic: head.Uint32(), Partition: head.Uint32()}
	p.spec.Name = strings.Clone(string(d.Bytes(uint64(name))))
	for range inputs {
		p.spec.Inputs = append(p.spec.Inputs, readInput(&d))
	}
	p.spec.Text = bytes.Clone(d.Bytes(uint64(text)))
	extended := version == pipelineVersionExtended
	if extended {
		p.spec.readExtension(&d)
	}
	d.Require((extended || version == pipelineVersion) && extended == p.spec.IsExtended())
	if !d.Done() || zero != 0 || id < 1 || id > pipelineIDMax {
		return nil, fmt.Errorf("pipeline %d in %d bytes: %w", id, len(b), record.ErrMalformed)
	}
	return p, p.spec.validate()
}

func (p *PipelineSpec) readExtension(d *codec.Reader) {
	flags := d.Uint8()
	d.Require(flags <= specPaused|specByKey)
	p.Paused, p.ByKey = flags&specPaused != 0, flags&specByKey != 0
	p.Revision = readUint32(d)
	p.Discarded = readUint32(d)
	p.DeadLetters = record.Stream{Topic: readUint32(d), Partition: readUint32(d)}
	p.Creator = PipelineCreator{string(d.Prefixed()), string(d.Prefixed())}
	p.FirstText = append([]byte(nil), d.Prefixed()...)
}

func readInput(d *codec.Reader) PipelineInput {
	in := PipelineInput{Topic: d.Uint32(), Partition: d.Uint32()}
	kind := d.Uint8()
	d.Require(d.Uint8() == 0 && kind <= inputPattern)
	in.All = kind != inputPartition
	for range d.Uint16() {
		in.Start = append(in.Start, d.Uint64())
	}
	if kind != inputPattern {
		return in
	}
	in.Pattern = readPattern(d)
	count := readCount(d)
	in.Starts = slices.Grow(in.Starts, count)
	for range count {
		at := PipelinePosition{Topic: readUint32(d), Partition: readUint32(d), Offset: d.Uvarint()}
		in.Starts = append(in.Starts, at)
	}
	return in
}

// readUint32 reads a varint of at most 32 bits.
func readUint32(d *codec.Reader) uint32 {
	n := d.Uvarint()
	d.Require(n <= math.MaxUint32)
	return uint32(n)
}

// readCount reads how many items follow, each of at least a byte.
func readCount(d *codec.Reader) int {
	n := d.Uvarint()
	if n > uint64(d.Len()) {
		d.Fail()
		return 0
	}
	return int(n)
}
