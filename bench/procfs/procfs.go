// Package procfs reads what Linux tells about a running process: processor time and
// memory, from /proc/PID (proc(5)). ayder-bench reads it around a run, suite for idle
// servers and after a restart.
//
// utime and stime in stat are clock ticks of 10 ms (USER_HZ is 100 on every port
// that Go runs on), scaled by the kernel so that their sum is the precise run time.
// They include threads which have ended. For a server that does nothing 10 ms is too
// coarse; RunTime reads the process's clock, which is in nanoseconds.
package procfs

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"ayder/bench/result"
)

const (
	ticksPerS   = 100     // USER_HZ
	pidMax      = 1 << 22 // Linux's; a larger number could overflow into the name of another process's clock
	restWaitMax = 2 * time.Minute
)

// CPU reads fields 14 and 15 of /proc/PID/stat.
func CPU(pid int) (result.CPU, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return result.CPU{}, fmt.Errorf("processor time of %d: %w", pid, err)
	}
	cpu, err := parseStat(text)
	if err != nil {
		return result.CPU{}, fmt.Errorf("processor time of %d: %w", pid, err)
	}
	return cpu, nil
}

// parseStat skips the command name, which may hold blanks and parentheses itself.
func parseStat(text []byte) (result.CPU, error) {
	end := bytes.LastIndexByte(text, ')')
	fields := strings.Fields(string(text[end+1:]))
	const utime, stime = 14 - 3, 15 - 3 // the first field after the name is number 3
	if end < 0 || len(fields) <= stime {
		return result.CPU{}, fmt.Errorf("stat has %d fields after the name", len(fields))
	}
	user, err := strconv.ParseInt(fields[utime], 10, 64)
	if err != nil {
		return result.CPU{}, fmt.Errorf("utime: %w", err)
	}
	system, err := strconv.ParseInt(fields[stime], 10, 64)
	if err != nil {
		return result.CPU{}, fmt.Errorf("stime: %w", err)
	}
	return result.CPU{UserS: float64(user) / ticksPerS, SystemS: float64(system) / ticksPerS}, nil
}

// Memory reads resident size in bytes, now and at its highest, from /proc/PID/status.
func Memory(pid int) (rss, peak int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, 0, fmt.Errorf("memory of %d: %w", pid, err)
	}
	return parseKiB(text, "VmRSS:"), parseKiB(text, "VmHWM:"), nil
}

// DiskBytes reads from /proc/PID/io what a process has moved from and to disks. The page cache's hits do not count.
// Both are 0 where the kernel keeps no such account, or keeps it from this user.
func DiskBytes(pid int) (read, written int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	return parseField(text, "read_bytes:"), parseField(text, "write_bytes:")
}

// OwnIO returns the bytes that this process has read and written, those of sockets included.
func OwnIO() (read, written int64) {
	text, _ := os.ReadFile("/proc/self/io")
	return parseField(text, "rchar:"), parseField(text, "wchar:")
}

// Switches adds up how often the living threads have left a core, of their own accord or not.
func Switches(pid int) (sum int64) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, file := range files {
		text, _ := os.ReadFile(file) // the thread may have ended since
		sum += parseField(text, "voluntary_ctxt_switches:") + parseField(text, "nonvoluntary_ctxt_switches:")
	}
	return sum
}

// parseKiB finds "NAME: n kB" and returns bytes, 0 if it is not there.
func parseKiB(text []byte, name string) int64 { return parseField(text, name) << 10 }

func parseField(text []byte, name string) int64 {
	_, after, ok := strings.Cut("\n"+string(text), "\n"+name)
	fields := strings.Fields(after)
	if !ok || len(fields) == 0 {
		return 0
	}
	n, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// RunTime is what all threads of a process have run, also those that have ended.
func RunTime(pid int) (time.Duration, error) {
	if pid < 1 || pid > pidMax {
		return 0, fmt.Errorf("run time of %d: no such process", pid)
	}
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &t); err != nil { // as clock_getcpuclockid(3) names the clock
		return 0, fmt.Errorf("run time of %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// AwaitRest returns once a process has run for less than cpu within span. That keeps a server's background work out of
// another's turn.
func AwaitRest(pid int, cpu, span time.Duration) error {
	before, err := RunTime(pid)
	for began := time.Now(); err == nil; {
		time.Sleep(span)
		var now time.Duration
		now, err = RunTime(pid)
		if now-before < cpu {
			break
		}
		before = now
		if time.Since(began) > restWaitMax {
			return fmt.Errorf("process %d does not come to rest", pid)
		}
	}
	return err
}

// RunTimeOf adds up what the living threads whose name contains name have run, from /proc/PID/task/*/schedstat.
func RunTimeOf(pid int, name string) (time.Duration, error) {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if err != nil || len(files) == 0 {
		return 0, fmt.Errorf("run time of %d: no threads found", pid)
	}
	var sum time.Duration
	for _, file := range files {
		comm, err := os.ReadFile(filepath.Join(filepath.Dir(file), "comm"))
		if err != nil || !bytes.Contains(comm, []byte(name)) {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the thread has ended since
		}
		ns, err := parseSchedstat(text)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", file, err)
		}
		sum += ns
	}
	return sum, nil
}

// parseSchedstat reads "run wait slices", of which the first two are ns.
func parseSchedstat(text []byte) (time.Duration, error) {
	fields := strings.Fields(string(text))
	if len(fields) == 0 {
		return 0, fmt.Errorf("schedstat is empty")
	}
	ns, err := strconv.ParseInt(fields[0], 10, 64)
	return time.Duration(ns), err
}
