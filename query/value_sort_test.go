package query

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSortWordsAgreeWithComparisons(t *testing.T) {
	texts := func(all string) (values []Value) {
		for text := range strings.SplitSeq(all, "|") {
			values = append(values, StringValue([]byte(text)))
		}
		return values
	}
	kinds := [][]Value{
		append(numbersOf("0 -0.0 -1 1 1.5 -1e-400 1e400 9007199254740993 9007199254740992.5 18446744073709551615"),
			FloatValue(math.Copysign(0, -1)), FloatValue(1.5)),
		append(texts("2024-03-10|2024-03-10T08:00:00Z|2024-03-10T09:00:00+02:00|1969-12-31T23:59:59.5Z"),
			StringValue([]byte("2024-03-10 07:00")), TimeAt(1710057600, 1), TimeAt(-1, 0)),
		texts("|a|ab|abcdefgh|abcdefghi|b|\xff|a\x00|2024-13-10|10:00"),
		append(texts("8:00|10:00|08:00"), BoolValue(true), BytesValue([]byte("a")), DurationValue(1, 0)),
	}
	random, decided := rand.New(rand.NewPCG(1, 2)), 0
	for range 3000 {
		k := SortKey{Descending: random.IntN(2) == 0, NullsFirst: random.IntN(2) == 0, ByInstant: random.IntN(2) == 0}
		k.asText = random.IntN(4) == 0
		rows, kind := []rankedRow{{keys: []Value{NullValue()}}}, kinds[random.IntN(len(kinds))]
		for range 4 {
			if random.IntN(8) == 0 {
				kind = kinds[random.IntN(len(kinds))]
			}
			rows = append(rows, rankedRow{keys: []Value{kind[random.IntN(len(kind))]}})
		}
		words := k.sortWords(rows, func() {})
		for i := range rows {
			for j := range rows {
				if words[i] >= words[j] {
					continue
				}
				decided++
				if k.compareAny(&rows[i].keys[0], &rows[j].keys[0]) >= 0 {
					t.Fatalf("%+v puts %+v before %+v", k, rows[i].keys, rows[j].keys)
				}
			}
		}
	}
	if decided < 10_000 {
		t.Errorf("the words have ordered only %d pairs", decided)
	}
}
