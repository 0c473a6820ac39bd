package proc

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// Group is a control group. Removing its directory ends it, once its processes have gone.
type Group struct {
	Dir string
	V1  bool
}

// NewGroup makes a control group below this process's own, of version 1 if that has the controller.
func NewGroup(controller string) (g Group, err error) {
	own, _ := os.ReadFile("/proc/self/cgroup")
	parent := ""
	ofV1 := regexp.MustCompile(`(?m)^\d+:((?:\w+,)*` + controller + `(?:,\w+)*):(.*)`)
	if found := ofV1.FindSubmatch(own); found != nil {
		parent, g.V1 = "/sys/fs/cgroup/"+string(found[1])+string(found[2]), true
	} else if found := regexp.MustCompile(`(?m)^0::(.*)`).FindSubmatch(own); found != nil {
		parent = "/sys/fs/cgroup" + string(found[1])
	} else {
		return g, errors.New("this system has no control groups")
	}
	g.Dir, err = os.MkdirTemp(parent, "ayder-test-")
	return g, err
}

// LimitMemory has the kernel kill a process of the group if they take more than so many bytes.
func (g Group) LimitMemory(bytes int) error {
	file := "memory.max"
	if g.V1 {
		file = "memory.limit_in_bytes"
	}
	return os.WriteFile(filepath.Join(g.Dir, file), []byte(strconv.Itoa(bytes)), 0)
}

// Wrap is the Options.Wrap of a server that is to run in the group.
func (g Group) Wrap() []string {
	return []string{"/bin/sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, g.Dir}
}
