package main

import (
	"fmt"

	"ayder/test/testkit/audit"
)

// verdict counts what was found in the log; several add up.
type verdict struct {
	messages int64 // in the log
	lost     int64 // acknowledged, and not at their offsets
	twice    int64 // copies beyond the first
	unasked  int64 // never acknowledged, which is no fault: a writer may be stopped in the middle of a request
}

func (v *verdict) add(o verdict) {
	v.messages, v.lost, v.twice, v.unasked = v.messages+o.messages, v.lost+o.lost, v.twice+o.twice, v.unasked+o.unasked
}

// audit reads what every writer has written, as one node has it.
func (ws *writers) audit(addr string) (v verdict, err error) {
	for _, w := range ws.list {
		found, err := w.audit(addr)
		if err != nil {
			return v, err
		}
		v.add(found)
	}
	return v, nil
}

// audit reads one partition.
func (w *writer) audit(addr string) (v verdict, err error) {
	writes := make(map[int]*audit.Write, len(w.acked))
	for number, offset := range w.acked {
		writes[number] = &audit.Write{Partition: w.partition, Lines: 1, Acked: true, Offset: uint64(offset)}
	}
	v.messages, err = readMessages(addr, writersTopic, w.partition, func(offset int64, message string) error {
		number, err := numberOf(w.partition, message)
		if err != nil || number < 0 {
			return fmt.Errorf("offset %d: %w", offset, err)
		}
		if writes[number] == nil {
			writes[number] = &audit.Write{Partition: w.partition, Lines: 1}
			v.unasked++
		}
		if writes[number].Saw(w.partition, uint64(offset), 0) != nil {
			v.twice++
		}
		return nil
	})
	for _, write := range writes {
		if write.Check() != nil {
			v.lost++
		}
	}
	return v, err
}
