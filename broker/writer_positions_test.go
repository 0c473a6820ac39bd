package broker

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func (f *fixture) move(p *engine.Partition, moves ...Move) <-chan error {
	return f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		to, err := l.Appender(0, MoveBytes, p)
		for i := 0; i < len(moves) && err == nil; i++ {
			if err = l.CheckMove(p, moves[i]); err == nil {
				p.MoveWriter(to.Batch(), moves[i].Writer, moves[i].To)
			}
		}
		return to.Batch(), err
	})
}

func TestMovesInFlightCount(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	p := f.Engine().Topic([]byte("t")).Partition(0)
	f.hold()
	first := f.move(p, Move{"w", "", "1"})
	next := f.move(p, Move{"w", "1", "2"})
	retry := f.move(p, Move{"w", "", "1"})
	if len(retry) > 0 {
		t.Fatal("a position was told that is not durable: ", <-retry)
	}
	f.releaseThen(func(*Loop) error { return nil })
	testkit.Must(t, errors.Join(<-first, <-next))
	if err := <-retry; !errors.Is(err, problem.PositionMismatch) {
		t.Error("the retry: ", err)
	}

	var others []Move
	for i := range writersMax - 1 {
		others = append(others, Move{fmt.Sprintf("%05d", i), "", "1"})
	}
	testkit.Must(t, <-f.move(p, others...))
	if err := <-f.move(p, Move{"more", "", "1"}); !errors.Is(err, problem.LimitReached) {
		t.Error("one writer too many: ", err)
	}
	testkit.Must(t, <-f.move(p, Move{"w", "2", "3"}, Move{"schedule:s", "", "1"}))
}

func TestTheLongestMoveFitsItsReservation(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	p := f.Engine().Topic([]byte("t")).Partition(0)
	m := Move{Writer: strings.Repeat("w", engine.NameBytesMax), To: strings.Repeat("1", PositionBytesMax)}
	testkit.Must(t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		to, err := l.Appender(0, m.Bytes(), p)
		if err != nil {
			return nil, err
		}
		before := to.Batch().Size()
		to.Move(p, m)
		if took := to.Batch().Size() - before; took > m.Bytes() {
			t.Errorf("it takes %d bytes of %d", took, m.Bytes())
		}
		return to.Batch(), nil
	}))
}
