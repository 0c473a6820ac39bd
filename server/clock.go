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
	clockFile         = "clock.json"
	clockSaveInterval = 5 * time.Second // how often clockFile is saved, if its content has changed
)

func (st *store) loadClockNotes() (notes broker.ClockNotes) {
	text, err := aof.ReadFile(st.o.FS, filepath.Join(st.o.Config.DataDir, clockFile))
	if err == nil {
		err = json.Unmarshal(text, &notes)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		st.o.Logger.Warn("cannot read clock.json; after a clock jump, messages may expire early", "error", err)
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
	return aof.WriteAtomically(st.o.FS, filepath.Join(st.o.Config.DataDir, name), text)
}
