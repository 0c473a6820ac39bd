package repair

import (
	"errors"
	"io/fs"
	"testing"

	"ayder/aof"
)

type forbiddenFS struct{ aof.FS }

func (forbiddenFS) Open(string, aof.Mode) (aof.File, error) { return nil, fs.ErrPermission }

func TestAnUnreadableDirectoryIsNoInterruptedRepair(t *testing.T) {
	_, err := Finish(forbiddenFS{}, "data")
	if !errors.Is(err, fs.ErrPermission) || errors.Is(err, aof.ErrRepairing) {
		t.Error(err)
	}
}
