package query

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"ayder/test/testkit"
)

var layoutPaths = []string{"a", "b.a", "b.b.a", "b.1", "c", "c.a", "c.0.b", "d", "d", "1.a"}

// checkLayout decodes a message with a decoder that may have a layout, and with a new one, which parses it.
func checkLayout(t *testing.T, d *jsonDecoder, paths []Path, b []byte) (matched bool) {
	got, want := make([]Value, len(paths)), make([]Value, len(paths))
	before := d.unmatched
	err, wantErr := d.Decode(b, got), JSONFormat().NewDecoder(paths).Decode(b, want)
	if (err == nil) != (wantErr == nil) || (err == nil && !reflect.DeepEqual(got, want)) {
		t.Fatalf("%q\n got %v, %v\nwant %v, %v", b, got, err, want, wantErr)
	}
	return err == nil && d.unmatched == before
}

// randomJSON has few names, so that members repeat and messages share parts of their layout.
func randomJSON(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(depth+1) == 0 {
		scalars := []string{`null`, `true`, `false`, `""`, `"x"`, `"\n\u00e9"`, `1e2`, `-0`, `-0.0`, `{}`, `[]`}
		if r.IntN(2) == 0 {
			return scalars[r.IntN(len(scalars))]
		}
		return fmt.Sprintf("%.*f", r.IntN(8), r.NormFloat64()*float64(powersOfTen[r.IntN(10)]))
	}
	items, brackets := make([]string, 1+r.IntN(3)), "[]"
	if r.IntN(4) > 0 {
		brackets = "{}"
	}
	for i := range items {
		items[i] = randomJSON(r, depth-1)
		if brackets == "{}" {
			items[i] = fmt.Sprintf(`"%c":%s`, "abbcdx"[r.IntN(6)], items[i])
		}
	}
	return brackets[:1] + strings.Join(items, ",") + brackets[1:]
}

func TestLayoutFindsWhatTheParserFinds(t *testing.T) {
	testkit.Slow(t)
	paths, r := parsePaths(t, layoutPaths...), rand.New(rand.NewPCG(1, 2))
	matched := 0
	d := JSONFormat().NewDecoder(paths).(*jsonDecoder)
	const messages = 20_000
	for range messages {
		b := []byte(randomJSON(r, 1+r.IntN(3)))
		for range 2 {
			if checkLayout(t, d, paths, b) {
				matched++
				break
			}
			d.layout.Learn(&d.scan, b)
		}
	}
	if matched < messages/2 {
		t.Errorf("only %d have matched", matched)
	}
}

// SQL's [1] is the first element of an array, but the member "1" of an object.
func TestLayoutFollowsSubscripts(t *testing.T) {
	paths := []Path{{"a", subscriptMark + "0"}, {"a", subscriptMark + "1", "b"}}
	d := JSONFormat().NewDecoder(paths).(*jsonDecoder)
	for _, text := range []string{`{"a":[1,{"b":2},{"b":3}]}`, `{"a":{"0":0,"1":1,"2":{"b":2}}}`, `{"a":[1]}`} {
		d.layout.Learn(&d.scan, []byte(text))
		if !checkLayout(t, d, paths, []byte(text)) {
			t.Errorf("%s does not match", text)
		}
	}
}

func TestMessagesThatAreAlikeAreNotParsed(t *testing.T) {
	paths := parsePaths(t, "amount", "items.1.sku")
	d := JSONFormat().NewDecoder(paths).(*jsonDecoder)
	for _, m := range sampleStream() {
		checkLayout(t, d, paths, m.Value)
	}
	if d.unmatched != learnEvery {
		t.Errorf("%d were parsed", d.unmatched)
	}
}

func TestShortNumbersAreAsAnyOther(t *testing.T) {
	for _, digits := range []string{"123456789", "999999999", "100000000", "000000000", "000000001"} {
		for size := 1; size <= len(digits); size++ {
			for point := 1; point <= size; point++ {
				number := strings.TrimSuffix(digits[:point]+"."+digits[point:size], ".")
				for _, text := range []string{number, "-" + number, number + "e1", number + "E-1"} {
					var v Value
					short := len(number) <= 8 && strings.HasSuffix(text, number) && len(text) <= len(number)+1
					if v.setShortNumber([]byte(`{"e.-9":`+text), 8) != short ||
						(short && !reflect.DeepEqual(v, NumberValue([]byte(text)))) {
						t.Errorf("%s: %v", text, v)
					}
				}
			}
		}
	}
}

// FuzzJSONLayout compares with the parser, which FuzzJSONDecoder compares with encoding/json.
func FuzzJSONLayout(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		text := []byte(randomJSON(r, 3))
		f.Add(text, []byte(randomJSON(r, 2)), text)
	}
	paths := parsePaths(f, layoutPaths...)
	f.Fuzz(func(t *testing.T, a, b, c []byte) {
		d := JSONFormat().NewDecoder(paths).(*jsonDecoder)
		for _, text := range [][]byte{a, b, c} {
			checkLayout(t, d, paths, text)
			if json.Valid(text) {
				d.layout.Learn(&d.scan, text)
				checkLayout(t, d, paths, text)
			}
		}
	})
}
