package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
)

// Raft limits entries only by their number: it asks for 64 to make one request, and queues 8,192 for the state machine.
// An entry may have megabytes, so raft gets commands without their data. The transport reads as many as fit into its
// message (appendData), and the state machine as many as it applies next (frame).

// GetLog implements raft.LogStore. A command has no data, and on a leader an old entry may have nothing but its index.
func (s *store) GetLog(index uint64, l *raft.Log) error {
	if index == 1 && s.log.FirstIndex() > 1 {
		// an empty node is offered files at once: entries up to the gap would only take their space
		return raft.ErrLogNotFound
	}
	if !s.unreadable.has(index) {
		if term, known := s.terms.of(index); known {
			*l = raft.Log{Index: index, Term: term, Type: raft.LogCommand}
			return nil
		}
		if s.onlySent(index) {
			*l = raft.Log{Index: index, Type: raft.LogCommand}
			return nil
		}
	}
	return s.describe(index, l)
}

// describe is GetLog for an entry that has to be there, with its true term and type.
func (s *store) describe(index uint64, l *raft.Log) error {
	if !s.cache.get(index, l) {
		h, payload, err := s.read(index, nil)
		if err != nil {
			return err
		}
		*l = raft.Log{Index: index, Term: h.Term, Type: raft.LogCommand}
		if h.Kind == record.KindRaft {
			l.Type, l.Data = raft.LogType(payload[0]), payload[1:]
		}
	}
	if l.Type == raft.LogCommand {
		l.Data = nil
	}
	return nil
}

// appendData implements transport.Options.AppendData.
func (s *store) appendData(b []byte, l *raft.Log) ([]byte, error) {
	var found raft.Log
	start := len(b)
	if s.cache.get(l.Index, &found) {
		b = append(b, found.Data...)
	} else {
		b = append(b, make([]byte, record.FrameHeaderBytes)...)
		h, payload, err := s.read(l.Index, b[len(b):]) // in place, if there is room
		if err != nil {
			s.unreadable.add(l.Index)
			return b[:start], err
		}
		found.Term = h.Term
		if h.Kind == record.KindRaft {
			found.Type = raft.LogType(payload[0])
			b = append(b[:start], payload[1:]...)
		} else {
			b = append(b, payload...)
			record.PutHeader(b[start:], &h, 0)
		}
	}
	if l.Term != 0 && l.Term != found.Term {
		return b[:start], replacedError(l.Index, l.Term)
	}
	l.Term, l.Type = found.Term, found.Type
	return b, nil
}

// frame returns that of a committed command. Its payload stays valid. Since raft has asked for the command, a leader
// whose directory was rolled back may have replaced it: mayTruncate protects only what is applied.
func (s *store) frame(l raft.Log) (f record.Frame, err error) {
	term := l.Term
	if len(l.Data) == 0 && !s.cache.get(l.Index, &l) {
		if f.Header, f.Payload, err = s.read(l.Index, nil); err == nil && f.Term != term {
			err = replacedError(l.Index, term)
		}
		return f, err
	}
	if l.Term != term {
		return f, replacedError(l.Index, term)
	}
	h, err := record.ReadHeader(l.Data)
	if err != nil {
		panic(fmt.Sprintf("bug: committed entry %d is not a frame: %v", l.Index, err))
	}
	h.Index, h.Term = l.Index, l.Term
	return record.Frame{Header: h, Payload: l.Data[record.FrameHeaderBytes:]}, nil
}

func replacedError(index, term uint64) error {
	return fmt.Errorf("entry %d of term %d was replaced by another leader's", index, term)
}

// read is aof.Log.Entry with the errors that raft knows. The frame is a batch, or raft's own with a type.
func (s *store) read(index uint64, buf []byte) (record.Header, []byte, error) {
	cuts := s.terms.cuts.Load()
	h, payload, err := s.log.Entry(index, buf)
	switch {
	case isNotFound(err) || (errors.Is(err, aof.ErrDamaged) && s.beyondRepair()):
		// A follower that needs an entry which nobody can read is offered files, damage and all, so that it can vote.
		return h, nil, raft.ErrLogNotFound
	case err != nil:
		return h, nil, fmt.Errorf("entry %d: %w", index, err)
	case h.Kind == record.KindBatch:
		s.terms.add(index, h.Term, cuts)
	case h.Kind != record.KindRaft:
		return h, nil, fmt.Errorf("entry %d: %w: frame kind %d", index, aof.ErrDamaged, h.Kind)
	case len(payload) == 0:
		return h, nil, fmt.Errorf("entry %d: %w: raft's own frame is empty", index, aof.ErrDamaged)
	}
	s.unreadable.remove(index)
	return h, payload, nil
}
