//go:build !linux

package netpoll

import (
	"errors"

	"golang.org/x/sys/unix"
)

// setReading switches the read filter of fd in evio's kqueue, which evio itself added and never changes.
func setReading(poll, fd int, on bool) error {
	if on {
		return changeFilter(poll, fd, unix.EVFILT_READ, unix.EV_ENABLE)
	}
	return changeFilter(poll, fd, unix.EVFILT_READ, unix.EV_DISABLE)
}

func changeFilter(poll, fd, filter, flags int) error {
	var change unix.Kevent_t
	unix.SetKevent(&change, fd, filter, flags)
	_, err := unix.Kevent(poll, []unix.Kevent_t{change}, nil, nil)
	return err
}

// replaceFd makes fd stand for what from does, and closes what it stood for.
func replaceFd(from, fd int) error {
	err := unix.Dup2(from, fd)
	unix.CloseOnExec(fd)
	return err
}

// replacePolled is replaceFd for a descriptor that evio polls for reading. The old socket's filters end with it.
func replacePolled(poll, from, fd int) error {
	return errors.Join(replaceFd(from, fd), changeFilter(poll, fd, unix.EVFILT_READ, unix.EV_ADD))
}

// open makes the poll; it reports the descriptor stopped once that can be read.
func (p *writePoll) open(stopped int) (err error) {
	if p.fd, err = unix.Kqueue(); err != nil {
		return err
	}
	unix.CloseOnExec(p.fd)
	if err = changeFilter(p.fd, stopped, unix.EVFILT_READ, unix.EV_ADD); err != nil {
		_ = unix.Close(p.fd)
	}
	return err
}

// watch has fd reported once, when it is writable or has failed.
func (p *writePoll) watch(fd int) error {
	return changeFilter(p.fd, fd, unix.EVFILT_WRITE, unix.EV_ADD|unix.EV_ONESHOT)
}

func (p *writePoll) wait() (fds []int, err error) {
	var events [writableMax]unix.Kevent_t
	n, err := unix.Kevent(p.fd, nil, events[:], nil)
	if err != nil {
		return nil, err
	}
	for i := range n {
		fds = append(fds, int(events[i].Ident))
	}
	return fds, nil
}
