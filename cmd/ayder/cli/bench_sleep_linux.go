package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"ayder/internal/backoff"
)

// exactSleep returns a sleep that wakes on time, for one goroutine and until ctx ends. Go's own timers wait in
// epoll_wait, which counts whole milliseconds, and would add more to each latency than a good disk does. A timerfd
// ends that wait by itself.
func exactSleep(ctx context.Context) (func(time.Duration), error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a timer: %w", err)
	}
	timer := os.NewFile(uintptr(fd), "timer")
	raw, err := timer.SyscallConn()
	context.AfterFunc(ctx, func() { timer.Close() })
	return func(d time.Duration) {
		var expiries [8]byte
		var failed error
		after := unix.ItimerSpec{Value: unix.NsecToTimespec(max(d.Nanoseconds(), 1))} // 0 would disarm it
		closed := raw.Control(func(fd uintptr) { failed = unix.TimerfdSettime(int(fd), 0, &after, nil) })
		if closed == nil && failed == nil {
			_, failed = timer.Read(expiries[:])
		}
		if failed != nil {
			backoff.Sleep(ctx, d)
		}
	}, err
}
