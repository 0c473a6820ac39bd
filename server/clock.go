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
	clockSaveInterval = 5 * time.Second  // how often clockFile is saved, if its content has changed
	clockRest         = 30 * time.Second // the same, while nothing is written and no retention depends on it
)

// watchClock keeps clockFile up to date until the store's lifetime ends.
func (st *store) watchClock(b *broker.Broker) {
	st.o.Clock.Poll(st.lifetime, clockSaveInterval, st.clockAlarm, func(time.Time) time.Duration {
		b.SaveClockNotes()
		if st.engine.HasRetention() {
			return 0
		}
		return clockRest
	})
	b.SaveClockNotes()
}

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
