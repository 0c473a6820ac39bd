package proxy

import (
	"encoding/binary"
	"io"
	"slices"

	"ayder/api/wire"
	"ayder/internal/budget"
)

// relayPages passes a stream of pages on. A large page goes in several parts, so it needs no claim.
func relayPages(body io.Reader, a *Answer, stream func(*Answer)) error {
	stream(a)
	buf := make([]byte, wire.PageHeadBytes)
	for {
		if _, err := io.ReadFull(body, buf[:wire.PageHeadBytes]); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		have := wire.PageHeadBytes
		for left := have + int(binary.LittleEndian.Uint32(buf)); left > 0; have = 0 {
			size := min(left, budget.SmallBytes)
			buf = slices.Grow(buf[:have], size-have)[:size]
			if _, err := io.ReadFull(body, buf[have:]); err != nil {
				return err
			}
			left -= size
			a.Body, a.MidPage = buf, left > 0
			stream(a)
		}
		buf = buf[:wire.PageHeadBytes]
	}
}
