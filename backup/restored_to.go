package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ayder/aof"
)

// restoredToName is the file in which a restore, or a repair's cut, notes where the log then ended.
const restoredToName = "restored.to"

func noteRestoredTo(files aof.FS, dir string, index, timeMs uint64) error {
	return aof.WriteAtomically(files, filepath.Join(dir, restoredToName), fmt.Appendf(nil, "%d %d\n", index, timeMs))
}

// RestoredTo returns the index and the time at which the last restore or cut has left the log in dir. Readers may have
// seen more than that. found is false if there was neither.
func RestoredTo(files aof.FS, dir string) (index, timeMs uint64, found bool, err error) {
	text, err := aof.ReadFile(files, filepath.Join(dir, restoredToName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, false, nil
	}
	if err == nil {
		_, err = fmt.Sscanf(string(text), "%d %d\n", &index, &timeMs)
	}
	return index, timeMs, err == nil, err
}
