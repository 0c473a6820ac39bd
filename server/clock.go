package server

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"ayder/aof"
	"ayder/broker"
)

const (
	clockFile = "clock.json"
	clockLook = 5 * time.Second // between looks at whether the notes have changed
)

// clockNotes keeps the broker's notes about the clock in a file, which is written only when they change.
type clockNotes struct {
	o       *Options
	current func() *broker.ClockNotes // nil until the node has started
	saved   *broker.ClockNotes
}

func loadClockNotes(o *Options) (notes broker.ClockNotes) {
	text, err := aof.ReadFile(o.FS, filepath.Join(o.Config.DataDir, clockFile))
	if err == nil {
		err = json.Unmarshal(text, &notes)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("the notes about the clock are lost: retention counts its jumps as time", "error", err)
		return broker.ClockNotes{}
	}
	return notes
}

// save tries again at its next call if it fails. The log reports a disk that is full or broken.
func (c *clockNotes) save(time.Time) {
	if c.current == nil {
		return
	}
	notes := c.current()
	if notes == c.saved || c.saved == nil && notes.LeadMs == 0 && notes.Jumps == nil {
		return
	}
	path := filepath.Join(c.o.Config.DataDir, clockFile)
	text, _ := json.Marshal(notes) // numbers only
	if aof.WriteSynced(c.o.FS, path+".tmp", text) == nil && c.o.FS.Rename(path+".tmp", path) == nil &&
		c.o.FS.SyncDir(c.o.Config.DataDir) == nil {
		c.saved = notes
	}
}
