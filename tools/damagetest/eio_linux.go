package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is the kernel's struct seccomp_notif.
type notification struct {
	id   uint64
	pid  uint32
	_    [20]byte // flags, number of the call, architecture, instruction pointer
	args [6]uint64
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     int64
	errno int32
	flags uint32
}

// withBadBlocks calls run. It and the processes that it starts cannot read a badBlock at any of the positions, in
// whatever file. That needs neither root nor a mount: the child inherits a seccomp filter that has the kernel ask this
// process about each pread (seccomp_unotify(2)). The answer is EIO if the read touches a bad block; otherwise the call
// goes ahead.
func withBadBlocks(positions []int64, run func() error) error {
	listening, done := make(chan int), make(chan error)
	go func() {
		runtime.LockOSThread() // for good: a filter cannot be removed, so the thread must end with it
		listener, err := filterThread()
		if err == nil {
			listening <- listener
			err = run()
		}
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case listener := <-listening:
		defer unix.Close(listener)
		return supervise(listener, positions, done)
	}
}

func filterThread() (listener int, err error) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_PREAD64, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("prctl: %w", err)
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, fmt.Errorf("seccomp: %w", errno)
	}
	return int(fd), nil
}

func supervise(listener int, positions []int64, done <-chan error) error {
	for {
		select {
		case err := <-done:
			return err
		default:
		}
		fds := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		_, err := unix.Poll(fds, 5)
		if err == nil && fds[0].Revents&unix.POLLIN != 0 {
			err = answer(listener, positions)
		}
		// ENOENT: a signal has interrupted the child's call, which it will make again.
		if err != nil && !errors.Is(err, unix.EINTR) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("seccomp listener: %w", err)
		}
	}
}

func answer(listener int, positions []int64) error {
	var n notification
	if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)); err != nil {
		return err
	}
	r := response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	if slices.ContainsFunc(positions, n.hits) {
		r = response{id: n.id, errno: -int32(unix.EIO)}
	}
	for {
		if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r)); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// hits reports whether the read touches the block at a position, and that block is bad in its file.
func (n *notification) hits(at int64) bool {
	fd := n.args[0]
	size := int64(n.args[2])
	from := int64(n.args[3])
	if from >= at+blockBytes || from+size <= at {
		return false
	}
	f, err := os.Open(fmt.Sprintf("/proc/%d/fd/%d", n.pid, fd))
	if err != nil {
		return false
	}
	defer f.Close()
	b := make([]byte, blockBytes)
	got, _ := f.ReadAt(b, at)
	return got > 0 && bytes.HasPrefix(badBlock, b[:got])
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); errno != 0 {
		return errno
	}
	return nil
}
