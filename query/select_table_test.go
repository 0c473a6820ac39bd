package query

import (
	"reflect"
	"slices"
	"testing"

	"ayder/internal/codec"
)

func TestKeptValuesAreLoadedAsTheyAreRead(t *testing.T) {
	marked, long := StringValue([]byte{'a', tagMark, tagString}), StringValue(make([]byte, 300))
	for _, v := range slices.Concat(numberSamples(), otherSamples(), []Value{marked, long}) {
		kept := appendColumn(appendColumn(nil, &v), new(IntValue(7)))
		for end := range len(kept) + 1 {
			r := codec.NewReader(kept[:end])
			got := []Value{long, long}
			loadKept(got, []int{0, 1}, kept[:end])
			if want := []Value{readValue(&r), readValue(&r)}; !reflect.DeepEqual(got, want) {
				t.Fatalf("%d bytes of %+v: %+v instead of %+v", end, v, got, want)
			}
		}
	}
}
