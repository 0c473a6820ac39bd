package tier

import (
	"errors"

	"ayder/engine"
	"ayder/tier/parquetfile"
)

// A repair may lose a file's entry, or messages that a file still has. Such a file is an orphan. It counts as unknown,
// and so may be pruned, only once it has no retained message that the known files lack.

func hasGaps(e *engine.Engine, m *engine.Manifest) bool {
	for i, floor := range neededFloors(e, m) {
		if e.TopicByID(m.Topic) != nil && len(e.Gaps(streamOf(m.Topic, i), floor)) > 0 {
			return true
		}
	}
	return false
}

func (l *listing) judgeOrphans() error {
	for _, name := range l.orphans {
		superfluous, err := l.isSuperfluous(name)
		if err != nil {
			return err
		}
		if superfluous {
			l.addUnknown(name)
		} else {
			l.survey.orphans++
		}
	}
	return nil
}

func (l *listing) isSuperfluous(name string) (bool, error) {
	m := l.manifest
	_, number, _ := parseFileName(name)
	kept := m.First <= number && number < m.Next
	entry, err := entries{l.call, m}.firstIn(max(number, m.First), min(number+1, m.Next))
	if err != nil {
		return false, err
	}
	entryIsLost := kept && entry == nil
	file, err := l.footers().open(pathOf(m, name))
	switch {
	case errors.Is(err, parquetfile.ErrDamaged): // its row groups may be sound
		return !entryIsLost || !l.hasGaps, nil
	case isOpaque(err):
		return l.engine.TopicByID(m.Topic) == nil, nil
	case err != nil:
		return false, err
	}
	for _, g := range file.Groups {
		i := int(g.Partition)
		offset := firstNeeded(l.engine, m.Topic, i, g.First, g.Next)
		if messagesIn(l.engine, streamOf(m.Topic, i), offset, g.Next) < g.Next-offset {
			return false, nil // it has messages that the log has given up
		}
		for entryIsLost && offset < g.Next {
			f, err := entries{l.call, m}.find(i, offset)
			if f == nil {
				return false, err
			}
			offset = f.Parts[i].End.Offset
		}
	}
	return true, nil
}
