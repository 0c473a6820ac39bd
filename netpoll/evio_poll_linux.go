package netpoll

import (
	"errors"

	"golang.org/x/sys/unix"
)

// setReading switches the read interest of fd in evio's epoll. Errors and resets are reported regardless.
func setReading(poll, fd int, on bool) error {
	event := unix.EpollEvent{Fd: int32(fd)}
	if on {
		event.Events = unix.EPOLLIN
	}
	return unix.EpollCtl(poll, unix.EPOLL_CTL_MOD, fd, &event)
}

// replaceFd makes fd stand for what from does, and closes what it stood for.
func replaceFd(from, fd int) error { return unix.Dup3(from, fd, unix.O_CLOEXEC) }

// replacePolled is replaceFd for a descriptor that evio polls for reading.
func replacePolled(poll, from, fd int) error {
	event := unix.EpollEvent{Fd: int32(fd), Events: unix.EPOLLIN}
	return errors.Join(unix.EpollCtl(poll, unix.EPOLL_CTL_DEL, fd, nil), replaceFd(from, fd),
		unix.EpollCtl(poll, unix.EPOLL_CTL_ADD, fd, &event))
}

// open makes the poll; it reports the descriptor stopped once that can be read.
func (p *writePoll) open(stopped int) (err error) {
	if p.fd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return err
	}
	event := unix.EpollEvent{Fd: int32(stopped), Events: unix.EPOLLIN}
	if err = unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, stopped, &event); err != nil {
		_ = unix.Close(p.fd)
	}
	return err
}

// watch has fd reported once, when it is writable or has failed.
func (p *writePoll) watch(fd int) error {
	event := unix.EpollEvent{Fd: int32(fd), Events: unix.EPOLLOUT | unix.EPOLLONESHOT}
	if err := unix.EpollCtl(p.fd, unix.EPOLL_CTL_MOD, fd, &event); err != unix.ENOENT {
		return err
	}
	return unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, fd, &event)
}

func (p *writePoll) wait() (fds []int, err error) {
	var events [writableMax]unix.EpollEvent
	n, err := unix.EpollWait(p.fd, events[:], -1)
	for i := range n {
		fds = append(fds, int(events[i].Fd))
	}
	return fds, err
}
