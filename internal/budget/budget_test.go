package budget

import "testing"

func TestShare(t *testing.T) {
	for b, want := range map[Budget]int{
		0: 256, 1 << 40: 256, 3072 * mib: 256, 2048 * mib: 128, 1024 * mib: 64, 921 * mib: 64, 512 * mib: 32,
		430 * mib: 32, 192 * mib: 16, 128 * mib: 8, 32 * mib: 2, 1: 2,
	} {
		if got := b.Share(256); got != want {
			t.Errorf("%d MiB have %d of 256, want %d", b/mib, got, want)
		}
	}
	if got := Budget(128 * mib).Share(4); got != 1 {
		t.Errorf("a share of %d", got)
	}
}
