package server

import (
	"path/filepath"

	"ayder/aof"
	"ayder/raftlog"
	"ayder/server/config"
)

// chooseCompression decides the age from which segments are compressed. Unless the operator has set it, that happens
// only in a directory which no earlier version has used, because those cannot read the result.
func (st *store) chooseCompression() error {
	fsys, c := st.o.FS, &st.o.Config
	member, err := raftlog.HasState(fsys, c.DataDir)
	if err == nil && !member && st.log.LastIndex() == 0 {
		err = aof.MarkForCompression(fsys, c.DataDir)
	}
	if c.CompressAfter != config.CompressAuto {
		st.compressAfter = c.CompressAfter
	} else if _, missing := aof.FileSize(fsys, filepath.Join(c.DataDir, aof.CompressMarker)); missing == nil {
		st.compressAfter = config.CompressAfterNew
	}
	return err
}

// coldBefore implements aof.Options.ColdBefore.
func (st *store) coldBefore() uint64 {
	if st.compressAfter == 0 {
		return 0
	}
	return uint64(max(st.o.Clock.Now().Add(-st.compressAfter).UnixMilli(), 0))
}
