package invariant

import "bytes"

// Spoil overwrites memory that must no longer be used, including its spare capacity. A stale reader then fails
// immediately and every time, not only when the memory happens to be reused. Without the tag it does nothing.
func Spoil(b []byte) {
	if !Enabled {
		return
	}
	for b = b[:cap(b)]; len(b) > 0; {
		b = b[copy(b, spoil):]
	}
}

// spoil is no digit, no letter and no valid UTF-8, and as a length far too large.
var spoil = bytes.Repeat([]byte{0xdb}, 64<<10)
