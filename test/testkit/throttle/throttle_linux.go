package throttle

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"ayder/test/testkit"
)

// Disks slows the nodes' disks.
//
// It throttles a real disk: every node is in its own control group, and the kernel limits the group's writes per second
// to the device that holds the data. The servers bypass the page cache, so their commits wait for that limit, with no
// help from the program under test. Both cgroup version 1 (blkio.throttle) and version 2 (io.max) are supported; see
// cgroup-v1/blkio-controller and cgroup-v2 in the kernel's documentation.
type Disks struct {
	groups []string // directory of each node's group
	device string   // major:minor
	v2     bool
}

// New makes a group for each node. dir is where the data will be.
func New(dir string, nodes int) (*Disks, error) {
	return newBelow("/sys/fs/cgroup", dir, nodes)
}

func newBelow(root, dir string, nodes int) (*Disks, error) {
	device, err := deviceOf(dir)
	if err != nil {
		return nil, err
	}
	d := &Disks{device: device}
	parent := filepath.Join(root, "blkio")
	if _, err := os.Stat(filepath.Join(parent, "blkio.throttle.write_iops_device")); err != nil {
		parent, d.v2 = root, true
		if err := os.WriteFile(filepath.Join(parent, "cgroup.subtree_control"), []byte("+io"), 0o644); err != nil {
			return nil, fmt.Errorf("no control group can slow a disk down here: %w", err)
		}
	}
	for i := range nodes {
		group := filepath.Join(parent, fmt.Sprintf("ayder-%d-%d", os.Getpid(), i+1))
		if err := os.Mkdir(group, 0o755); err != nil {
			return nil, errors.Join(err, d.Close())
		}
		d.groups = append(d.groups, group)
	}
	return d, nil
}

// deviceOf is the whole disk that holds dir: limits are kept by disks, not by partitions.
func deviceOf(dir string) (string, error) {
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return "", fmt.Errorf("stat %s: %w", dir, err)
	}
	major, minor := st.Dev>>8&0xfff, st.Dev&0xff|st.Dev>>12&0xfff00
	number := fmt.Sprintf("%d:%d", major, minor)
	sys, err := filepath.EvalSymlinks("/sys/dev/block/" + number)
	if err != nil {
		return "", fmt.Errorf("%s is not on a disk that could be slow: %w", dir, err)
	}
	if _, err := os.Stat(filepath.Join(sys, "partition")); err == nil {
		sys = filepath.Dir(sys)
	}
	text, err := os.ReadFile(filepath.Join(sys, "dev"))
	if err != nil {
		return "", err
	}
	return string(text[:len(text)-1]), nil
}

// Join puts a process into a node's group.
func (d *Disks) Join(node, pid int) error {
	return os.WriteFile(filepath.Join(d.groups[node], "cgroup.procs"), []byte(strconv.Itoa(pid)), 0o644)
}

// Limit sets how many writes a second a node's disk takes; 0: as many as it can.
func (d *Disks) Limit(node, writes int) error {
	name, text := "blkio.throttle.write_iops_device", fmt.Sprintf("%s %d", d.device, writes)
	if d.v2 {
		name, text = "io.max", d.device+" wiops=max"
		if writes > 0 {
			text = fmt.Sprintf("%s wiops=%d", d.device, writes)
		}
	}
	return os.WriteFile(filepath.Join(d.groups[node], name), []byte(text), 0o644)
}

// Close removes the groups; their processes have ended.
func (d *Disks) Close() error {
	var errs []error
	for _, g := range d.groups {
		errs = append(errs, remove(g))
	}
	return errors.Join(errs...)
}

// remove waits for the kernel, which counts a process in its group for a moment after its end.
func remove(group string) (err error) {
	testkit.Within(time.Minute, func() bool { err = os.Remove(group); return !errors.Is(err, syscall.EBUSY) })
	return err
}
