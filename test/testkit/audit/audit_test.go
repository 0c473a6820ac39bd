package audit

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestWrite(t *testing.T) {
	acked := Write{Lines: 2, Acked: true, Offset: 5}
	for _, test := range []struct {
		write   Write
		offsets []uint64 // where lines 0, 1, 0, … are seen, in partition 0
		want    string
	}{
		{acked, []uint64{5, 6}, "<nil>"},
		{acked, nil, "LOST"},
		{acked, []uint64{5}, "1 of 2 lines"},
		{acked, []uint64{6, 7}, "found at 6"},
		{acked, []uint64{5, 7}, "torn batch"},
		{acked, []uint64{5, 6, 7, 8}, "duplicate"},
		{Write{Lines: 1}, nil, "<nil>"},
		{Write{Lines: 1}, []uint64{9}, "<nil>"},
		{Write{Lines: 1, Partition: 1}, []uint64{9}, "found in partition 0"},
		{Write{Lines: 1, Refused: true}, []uint64{9}, "refused, found"},
	} {
		var err error
		for i, offset := range test.offsets {
			err = errors.Join(err, test.write.Saw(0, offset, uint16(i%2)))
		}
		if err = errors.Join(err, test.write.Check()); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestFaultsTellTheFirstFewAndCountAll(t *testing.T) {
	var f Faults
	if err := f.Err(); err != nil {
		t.Error(err)
	}
	for i := range 60 {
		f.Addf("number %d", i)
	}
	text := fmt.Sprint(f.Err())
	if f.Count() != 60 || !strings.HasPrefix(text, "60 faults\nnumber 0\n") || !strings.HasSuffix(text, "number 19") {
		t.Error(text)
	}
}
