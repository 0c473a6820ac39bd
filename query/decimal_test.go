package query

import (
	"bytes"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"ayder/internal/codec"
)

func numbersOf(texts string) (values []Value) {
	for text := range strings.FieldsSeq(texts) {
		values = append(values, NumberValue([]byte(text)))
	}
	return values
}

func rational(text string) *big.Rat {
	r, _ := new(big.Rat).SetString(text)
	return r
}

// randomNumber has up to 30 digits before the point and 18 after it.
func randomNumber(rng *rand.Rand) string {
	some := func(most int) (s string) {
		for range 1 + rng.IntN(1+rng.IntN(most)) {
			s += string("0001234567899"[rng.IntN(13)])
		}
		return s
	}
	text := []string{"", "-"}[rng.IntN(2)] + rational(some(27)+".0").RatString()
	switch rng.IntN(4) {
	case 0:
		return text
	case 1:
		return fmt.Sprintf("%se%d", text, rng.IntN(22)-18)
	}
	return text + "." + some(18)
}

func TestNumbersAreShownExactly(t *testing.T) {
	for text, want := range map[string]string{
		"-0": "0", "-0.0": "0", "1.50": "1.5", "-2.25e2": "-225", "1E3": "1000", "1999e-2": "19.99", "0.000001": "",
		"0.0000001": "1e-07", "1e400": "1e+400", "1e-400": "", "1e21": "1000000000000000000000", "0e99999999999": "0",
		"9007199254740993": "", "18446744073709551615": "", "18446744073709551616": "", "-9223372036854775808": "",
		"-9223372036854775809": "", "12345678901234567890123": "", "0.1000000000000000055511151231257827": "",
		"1e99999999999999999999": "null", "0." + strings.Repeat("3", decimalBytesMax): "0.3333333333333333",
	} {
		if want == "" {
			want = text
		}
		if got := NumberValue([]byte(text)).AppendJSON(nil); string(got) != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}

func TestVeryLongNumbersKeepTheirSize(t *testing.T) {
	for _, n := range []int{700, 900, 2400, 200_000} {
		for _, text := range []string{
			fmt.Sprintf("-15%s1e-%d", strings.Repeat("0", n), n+2),
			fmt.Sprintf("-0.%s15e%d", strings.Repeat("0", n), n+1),
		} {
			if f := NumberValue([]byte(text)).Float(); f != -1.5 {
				t.Errorf("%.9s… with %d zeros is %v", text, n, f)
			}
		}
	}
}

// Order, keys and text of numbers agree with math/big, also for neighbours that are one float64.
func TestNumbersAgreeWithBig(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		text := randomNumber(rng)
		v, padded := NumberValue([]byte(text)), rational(text).FloatString(20)
		rounded := string(appendFloat(nil, v.Float()))
		for _, other := range []string{padded, padded + "1", rounded, randomNumber(rng)} {
			w, want := NumberValue([]byte(other)), rational(text).Cmp(rational(other))
			key := appendKey(nil, w)
			if v.Order(w) != want || bytes.Equal(appendKey(nil, v), key) != (want == 0) {
				t.Fatalf("%s and %s: order %d, want %d; keys %x and %x",
					text, other, v.Order(w), want, appendKey(nil, v), key)
			}
			stored := readValue(new(codec.NewReader(key)))
			shown := string(stored.AppendJSON(nil))
			if rational(shown).Cmp(rational(other)) != 0 || !bytes.Equal(appendStoredKey(nil, stored), key) {
				t.Fatalf("%s comes back from its key as %s", other, shown)
			}
		}
	}
}

func TestNumbersInGroupsStayShort(t *testing.T) {
	const text, want = `[1e79,10e78,-0.0,1.50e2,1e-320,12345678901234567890120,1e99999]`,
		`[1e+79,1e+79,0,150,1e-320,12345678901234567890120,null]`
	if got := new(canonicalizer).of([]byte(text)); string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestFloatsEqualTheirDigits(t *testing.T) {
	for text, v := range map[string]Value{
		"19.99": Float32Value(19.99), "0.1": FloatValue(0.1), "1e23": FloatValue(1e23),
		"0.30000000000000004": FloatValue(0.30000000000000004),
	} {
		if w := NumberValue([]byte(text)); v.Order(w) != 0 || !bytes.Equal(appendKey(nil, v), appendKey(nil, w)) {
			t.Errorf("%s is not %s", v.AppendJSON(nil), text)
		}
	}
}
