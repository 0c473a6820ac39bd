package broker

import (
	"testing"
)

func TestConcernOfSoManyDisks(t *testing.T) {
	for _, tt := range []struct {
		disks, nodes int
		want         Concern
	}{
		{0, 3, ConcernMajority},
		{1, 1, ConcernMajority},
		{1, 2, ConcernAsync},
		{2, 2, ConcernMajority},
		{1, 3, ConcernAsync},
		{2, 3, ConcernMajority},
		{3, 3, ConcernAll},
		{2, 5, ConcernMajority},
		{3, 5, ConcernMajority},
		{4, 5, ConcernAll},
		{5, 5, ConcernAll},
	} {
		if got := concernOf(tt.disks, tt.nodes); got != tt.want {
			t.Errorf("%d of %d: %v, want %v", tt.disks, tt.nodes, got, tt.want)
		}
	}
}
