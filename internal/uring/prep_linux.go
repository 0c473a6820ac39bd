package uring

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Each Prep method fills a zeroed entry for one operation; the caller then sets UserData (Kind.UserData). Buffers must
// stay valid, unmoved and untouched until the completion: the kernel holds only their address, so they come from Anon,
// never from a stack or an otherwise unreferenced Go slice.

// PrepAcceptMultishot accepts connections on the listening socket fd until a completion lacks cqeMore. Every
// completion is a new descriptor (close-on-exec) or an error.
func (s *SQE) PrepAcceptMultishot(fd int) {
	s.Opcode, s.Fd = opAccept, int32(fd)
	s.IoPrio = acceptMultishot
	s.OpFlags = unix.SOCK_CLOEXEC
}

// PrepRecvMultishot receives from fd into buffers of the group until a completion lacks cqeMore: end of stream (0),
// an error, or -ENOBUFS when the group is empty. BufferID tells which buffer holds the bytes.
func (s *SQE) PrepRecvMultishot(fd int, group uint16) {
	s.Opcode, s.Fd = opRecv, int32(fd)
	s.IoPrio = recvMultishot
	s.Flags = sqeBufferSelect
	s.BufIndex = group
}

// PrepSend sends p. MSG_NOSIGNAL is always added; with MSG_WAITALL the kernel itself continues a short send.
func (s *SQE) PrepSend(fd int, p []byte, msgFlags uint32) {
	s.prepBuffer(opSend, fd, p)
	s.OpFlags = msgFlags | unix.MSG_NOSIGNAL
}

// prepWrite writes p at the file offset off (bytes).
func (s *SQE) prepWrite(fd int, p []byte, off int64) {
	s.prepBuffer(opWrite, fd, p)
	s.Off = uint64(off)
}

// PrepWriteDSync writes p at off and completes only when the data is on stable storage (RWF_DSYNC, pwritev2(2)). On
// a descriptor opened with O_DIRECT p, its length and off must be aligned to the device's logical block.
func (s *SQE) PrepWriteDSync(fd int, p []byte, off int64) {
	s.prepWrite(fd, p, off)
	s.OpFlags = unix.RWF_DSYNC
}

// PrepClose closes fd. Requests on it keep their own reference: cancel them first.
func (s *SQE) PrepClose(fd int) { s.Opcode, s.Fd = opClose, int32(fd) }

// PrepCancel cancels every request with this user data; Res is how many were found. The cancelled requests complete
// on their own, most with -ECANCELED.
func (s *SQE) PrepCancel(userData uint64) {
	s.Opcode, s.Fd = opAsyncCancel, -1
	s.Addr = userData
	s.OpFlags = cancelAll
}

// prepPollAdd completes once with the ready events when fd has any of mask (unix.POLLIN, …).
func (s *SQE) prepPollAdd(fd int, mask uint32) {
	s.Opcode, s.Fd = opPollAdd, int32(fd)
	s.OpFlags = mask
}

// prepPollMultishot completes for every wake-up of fd until a completion lacks cqeMore.
func (s *SQE) prepPollMultishot(fd int, mask uint32) {
	s.prepPollAdd(fd, mask)
	s.Len = pollMultishot
}

// PrepTimeout completes with -ETIME after the given time, which must stay where it is until the entry is submitted.
func (s *SQE) PrepTimeout(after *unix.Timespec) {
	s.Opcode, s.Fd = opTimeout, -1
	s.Addr, s.Len = uint64(uintptr(unsafe.Pointer(after))), 1
}

func (s *SQE) prepBuffer(opcode uint8, fd int, p []byte) {
	s.Opcode, s.Fd = opcode, int32(fd)
	s.Addr = address(p)
	s.Len = uint32(len(p))
}

// More reports whether a multishot request goes on after a completion with these flags.
func More(flags uint32) bool { return flags&cqeMore != 0 }

// BufferID is the provided buffer of a completion, if it has one.
func BufferID(flags uint32) (id uint16, ok bool) { return uint16(flags >> 16), flags&cqeBuffer != 0 }

// address is where p starts, as the kernel wants it. The result keeps nothing alive.
func address(p []byte) uint64 { return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))) }
