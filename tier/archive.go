package tier

import (
	"context"
	"fmt"
	"time"

	"ayder/broker"
	"ayder/engine"
)

// Files that outlive their messages may be an archive, which an erasure of something else must not take along.

// KeepDeletedDefault is Options.KeepDeleted unless the operator has chosen another time.
const KeepDeletedDefault = 30 * 24 * time.Hour

// isArchive is false only if somebody must have deleted the messages on purpose, and nobody has asked to keep files.
func (s *Service) isArchive(e *engine.Engine, m *engine.Manifest) bool {
	t, keep := e.TopicByID(m.Topic), s.options.KeepDeleted
	if t == nil || keep == 0 || keep > KeepDeletedDefault {
		return keep > KeepDeletedDefault
	}
	for i := range t.Partitions() {
		if e.Retention(t, i) != (engine.Policy{}) {
			return true
		}
	}
	return false
}

// whyArchived says what an erasure would take from a topic's archive, or returns "".
func (s *Service) whyArchived(c *broker.Call, m *engine.Manifest) (string, error) {
	if !s.isArchive(c.Engine, m) {
		return "", nil
	}
	var files, bytes uint64
	below := neededFloors(c.Engine, m)
	_, err := entries{c, m}.each(m.First, m.Next, func(f *engine.TierFile) (bool, error) {
		if below.cut(f, m.Erased) && !floors(m.Gone).cover(f) {
			files, bytes = files+1, bytes+f.Bytes
		}
		return !below.uploaded(m).precede(f), nil
	})
	if err != nil || files == 0 {
		return "", err
	}
	return fmt.Sprintf("--tier-keep-deleted keeps %d files with its deleted messages in %s, %d bytes in all: "+
		"to erase those too, run ayder erase --archives %s", files, m.Folder, bytes, m.Name), nil
}

// CheckLeaderSpares refuses an erasure on a follower whose leader may be of 0.8.0, which would take the archives too.
func (s *Service) CheckLeaderSpares(ctx context.Context, log Log, had Folders) error {
	if len(had) == 0 || s.term.Load() != nil {
		return nil
	}
	c, stop := ownCall(ctx, log)
	defer stop()
	for _, m := range had {
		if s.isArchive(c.Engine, m) {
			return c.Broker().RequireArchives()
		}
	}
	return nil
}
