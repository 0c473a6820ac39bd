package cli

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"hash/crc64"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"ayder/broker"
)

// Stored positions depend on these two, and on how a format renders its messages, so none of that may change.
const (
	positionForm = "%d:%x:%d" // messages, their checksum, and the partition count when the import began
	turnMessages = 1000       // so many without a key go to one partition
)

// resumer is produce with --resume. It keeps nothing on the client's disk.
//
// A message's partition depends only on the input. Each append moves that partition's writer position, which says how
// many of its messages are stored and what their checksum is. A run reads the input from the start, and sends nothing
// until the input has matched every position.
type resumer struct {
	*producer
	table       *crc64.Table
	byPartition map[uint64]*partitionInput
	unmatched   int               // partitions that have not been read up to their position
	waiting     []*partitionInput // those with unsent messages, by their first
	heldBytes   int               // of those messages
	messages    int               // read so far
}

// partitionInput is one partition's part of the input.
type partitionInput struct {
	partition    uint64
	read, stored mark
	unsent       []markedLine
}

// mark stands for the first messages of a partitionInput.
type mark struct{ count, sum uint64 }

type markedLine struct {
	line   []byte
	number int  // in the input
	after  mark // includes this line
}

func (p *producer) resumed(source *lineSource) error {
	r := &resumer{producer: p, table: crc64.MakeTable(crc64.ECMA)}
	if err := r.begin(); err != nil {
		return err
	}
	for number := 0; ; {
		lines := source.batch(min(p.batch, resumeLinesMax), p.progress.size > 0) // a file never keeps a batch waiting
		for _, line := range lines {
			number++
			if err := r.take(line, number); err != nil {
				return err
			}
		}
		switch err := r.flush(); {
		case err != nil:
			return err
		case len(lines) > 0:
		case r.unmatched == 0:
			return p.stoppedAfter(number, source.err())
		case source.err() != nil:
			return source.err()
		default:
			return r.changed(number)
		}
	}
}

func (r *resumer) begin() error {
	err := r.countPartitions()
	if err != nil {
		return err
	}
	now := r.partitions
	if r.byPartition, r.partitions, err = r.positions(); err == nil && r.partitions == 0 {
		return errNoPartitionCount
	} else if err == nil && r.partitions != now {
		r.progress.notice(fmt.Sprintf("--resume %s keeps to the topic's first %d partitions", r.prefix, r.partitions))
	}
	r.unmatched = len(r.byPartition)
	return err
}

// positions asks what is stored, and over how many partitions the input is spread.
func (r *resumer) positions() (inputs map[uint64]*partitionInput, partitions uint64, err error) {
	var answer struct {
		Writers []struct {
			Partition uint64
			Position  string
		}
	}
	q := getCall("/broker/topics/"+segment(r.topic)+"/writers", url.Values{"name": {r.prefix}})
	body, err := r.s.doUninterrupted(q)
	if err == nil {
		err = decode(body, &answer)
	}
	if err != nil && refusal(err).Code != "unknown_topic" {
		return nil, 0, fmt.Errorf("read the positions of --resume %s: %w", r.prefix, explainOldServer(err, "not_found"))
	}
	inputs, partitions = map[uint64]*partitionInput{}, r.partitions
	for _, w := range answer.Writers {
		s := &partitionInput{partition: w.Partition}
		if _, err := fmt.Sscanf(w.Position, positionForm, &s.stored.count, &s.stored.sum, &partitions); err != nil {
			return nil, 0, fmt.Errorf("another program writes as %q; give --resume another name", r.prefix)
		}
		inputs[w.Partition] = s
	}
	return inputs, partitions, nil
}

// take compares a line with what is stored, or else holds it for flush.
func (r *resumer) take(line []byte, number int) error {
	if r.blank(line) {
		return nil
	}
	partition, err := r.place(line)
	if err != nil {
		return cmp.Or(r.flush(), fmt.Errorf("%s %d of the input: %w", r.unit(), number, err))
	}
	s := r.byPartition[partition]
	if s == nil {
		s = &partitionInput{partition: partition}
		r.byPartition[partition] = s
	}
	r.messages++
	s.read = mark{s.read.count + 1, crc64.Update(s.read.sum+uint64(len(line)), r.table, line)}
	if s.read.count > s.stored.count {
		if len(s.unsent) == 0 {
			r.waiting = append(r.waiting, s)
		}
		s.unsent = append(s.unsent, markedLine{line, number, s.read})
		r.heldBytes += len(line) + heldLineBytes
		if r.heldBytes > heldBytesMax {
			return r.changed(number)
		}
		return nil
	}
	if s.read.count < s.stored.count {
		return nil
	}
	if s.read != s.stored {
		return r.changed(number)
	}
	r.progress.repeat(int(s.read.count))
	r.unmatched--
	return r.flush() // at once, so that no run leaves more than one batch half stored
}

func (r *resumer) changed(number int) error {
	return fmt.Errorf("up to %s %d, the input or the flags are not those that --resume %s has stored, so nothing was "+
		"appended; an input may only grow at its end, and another one needs another name", r.unit(), number, r.prefix)
}

func (r *resumer) place(line []byte) (partition uint64, err error) {
	key, _, found := bytes.Cut(line, []byte(r.separator))
	switch {
	case !found:
		return 0, fmt.Errorf("it has no --key-separator %q", r.separator)
	case r.query.Has("partition"):
		return strconv.ParseUint(r.query.Get("partition"), 10, 32)
	case r.envelope:
		return r.partitionOf(line, r.messages/turnMessages)
	case r.query.Has("key"):
		key = []byte(r.query.Get("key"))
	case r.separator == "":
		return r.partitionInTurn(r.messages / turnMessages), nil
	}
	return uint64(broker.PartitionOfKey(key, uint32(r.partitions))), nil
}

// flush sends what is held, once the input has matched. It halves a refused request until the cause is a single line.
func (r *resumer) flush() error {
	if r.unmatched > 0 {
		return nil
	}
	for _, s := range r.waiting {
		for most := len(s.unsent); len(s.unsent) > 0; {
			piece := s.unsent[:min(most, len(s.unsent))]
			err := r.send(s, piece)
			if len(piece) > 1 && (tooLarge(err) || refusal(err).Status == http.StatusBadRequest) {
				most = (len(piece) + 1) / 2
			} else if err != nil {
				return fmt.Errorf("from %s %d of the input: %w; the same command goes on from what is stored",
					r.unit(), piece[0].number, err)
			}
		}
		s.unsent = nil
	}
	r.waiting, r.heldBytes = nil, 0
	return nil
}

// send appends the first of a partition's unsent messages.
func (r *resumer) send(s *partitionInput, piece []markedLine) error {
	body := make([]byte, 0, min(r.heldBytes/len(r.waiting), batchBytes))
	for _, m := range piece {
		key, value, _ := bytes.Cut(m.line, []byte(r.separator))
		if r.separator != "" {
			body = fmt.Appendf(body, `{"key_b64":"%s","value_b64":"%s"}`+"\n",
				base64.StdEncoding.EncodeToString(key), base64.StdEncoding.EncodeToString(value))
		} else {
			body = r.appendLine(body, m.line)
		}
	}
	done := len(piece)
	q := r.linesCall(body, url.Values{
		"partition": {strconv.FormatUint(s.partition, 10)}, "writer": {r.prefix},
		"from": {r.position(s.stored)}, "to": {r.position(piece[done-1].after)},
	})
	q.repeat = true
	answer, err := r.s.doUninterrupted(q)
	if refusal(err).Code == "position_mismatch" {
		done, err = r.storedMeanwhile(s, err)
	} else if err == nil {
		_, err = r.readAppended(answer)
	}
	if err != nil {
		return err
	}
	for _, m := range s.unsent[:done] {
		r.progress.add(1, len(m.line))
	}
	s.stored, s.unsent = s.unsent[done-1].after, s.unsent[done:]
	return nil
}

// storedMeanwhile counts the unsent messages that have been stored after all: by a request whose response was lost, or
// by the last one of a run that was killed.
func (r *resumer) storedMeanwhile(s *partitionInput, conflict error) (int, error) {
	inputs, _, err := r.positions()
	if err != nil {
		return 0, err
	}
	if now := inputs[s.partition]; now != nil {
		if i := slices.IndexFunc(s.unsent, func(m markedLine) bool { return m.after == now.stored }); i >= 0 {
			return i + 1, nil
		}
	}
	return 0, fmt.Errorf("another run uses --resume %s, or the topic was replaced: %w", r.prefix, conflict)
}

func (r *resumer) position(m mark) string {
	if m.count == 0 {
		return ""
	}
	return fmt.Sprintf(positionForm, m.count, m.sum, r.partitions)
}
