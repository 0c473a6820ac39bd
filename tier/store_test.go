package tier

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestADirectoryThatCannotBeWrittenIsExplained(t *testing.T) {
	dir := t.TempDir()
	r := &runner{Service: &Service{options: Options{URL: dir}}}
	err := r.request("write", "t/file", &fs.PathError{Op: "mkdir", Path: dir + "/t", Err: syscall.EACCES})
	if !strings.Contains(err.Error(), dir+" belongs to user") {
		t.Error(err)
	}
}
