package parquetfile

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// touch has the kernel back b with memory in one call. The heap grows with the cache of row groups, and a fault for
// each page would take as long as decompressing it. Kernels before 5.14 refuse, and take the faults.
func touch(b []byte) {
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) % uintptr(os.Getpagesize())) // only the address is used
	if skip < len(b) {
		_ = unix.Madvise(b[skip:], unix.MADV_POPULATE_WRITE)
	}
}
