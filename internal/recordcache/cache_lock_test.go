package recordcache

import (
	"runtime"
	"testing"

	"ayder/test/testkit"
)

// Every get of a key takes the cache's lock on its loop, so what one addition copies under that lock stalls them all.
func TestAnAdditionCopiesLittleUnderTheLock(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const limit, size = 64 << 20, 1 << 20
	allocated := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.TotalAlloc
	}
	c, value := newCache(t, limit), make([]byte, size)
	c.trialBytes()
	for offset := range uint64(2 * limit / size) { // each value is read once
		before := allocated()
		c.put(stream, offset, value, true)
		if n := allocated() - before; n > 8*size {
			t.Fatalf("adding value %d, of 1 MiB, has copied %d MiB under the lock", offset, n>>20)
		}
	}
}
