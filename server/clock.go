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

func (st *store) loadClockNotes() (notes broker.ClockNotes) {
	text, err := aof.ReadFile(st.o.FS, filepath.Join(st.o.Config.DataDir, clockFile))
	if err == nil {
		err = json.Unmarshal(text, &notes)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		st.o.Logger.Warn("the notes about the clock are lost: retention counts its jumps as time", "error", err)
		return broker.ClockNotes{}
	}
	return notes
}

func (st *store) keepClockNotes(notes *broker.ClockNotes) error {
	text, _ := json.Marshal(notes) // numbers only
	return st.replaceFile(clockFile, text)
}

// replaceFile durably replaces a small file of the data directory.
func (st *store) replaceFile(name string, text []byte) error {
	dir := st.o.Config.DataDir
	path := filepath.Join(dir, name)
	if err := aof.WriteSynced(st.o.FS, path+".tmp", text); err != nil {
		return err
	}
	if err := st.o.FS.Rename(path+".tmp", path); err != nil {
		return err
	}
	return st.o.FS.SyncDir(dir)
}
