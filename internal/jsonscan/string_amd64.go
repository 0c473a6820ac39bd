package jsonscan

import "golang.org/x/sys/cpu"

// spreads[m] is a shuffle of eight bytes that puts byte 8, a backslash, before each whose bit is set in m.
var spreads = func() (t [256][16]byte) {
	for m := range t {
		order := t[m][:0]
		for i := range byte(8) {
			if m>>i&1 != 0 {
				order = append(order, 8)
			}
			order = append(order, i)
		}
	}
	return t
}()

// escapeBlocks is escapeWords for 32 bytes at a time. It also stops before a block that needs a \u escape.
func escapeBlocks(dst, src []byte) (written, read int) {
	if len(src) < 32 || !cpu.X86.HasAVX2 || !cpu.X86.HasPOPCNT {
		return 0, 0
	}
	return escapeAVX2(dst, src, &spreads)
}

//go:noescape
func escapeAVX2(dst, src []byte, shuffles *[256][16]byte) (written, read int)
