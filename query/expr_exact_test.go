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

// randomExactText favours the digits that carry.
func randomExactText(random *rand.Rand) string {
	run := func(most int) (s string) {
		alphabet := []string{"0123456789", "9", "05"}[random.IntN(3)]
		for range 1 + random.IntN(1+random.IntN(most)) {
			s += string(alphabet[random.IntN(len(alphabet))])
		}
		return s
	}
	text := strings.TrimLeft(run(20), "0")
	if text == "" {
		text = "0"
	}
	if random.IntN(3) > 0 {
		text += "." + run(18)
	}
	return []string{"", "-"}[random.IntN(2)] + text
}

func truncated(x *big.Rat) *big.Rat { return new(big.Rat).SetInt(new(big.Int).Quo(x.Num(), x.Denom())) }

func TestArithmeticIsExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		a := randomExactText(random)
		b := randomExactText(random)
		places := random.IntN(12)
		x, _ := new(big.Rat).SetString(a)
		y, _ := new(big.Rat).SetString(b)
		rounded, _ := new(big.Rat).SetString(x.FloatString(places))
		floor := new(big.Rat).SetInt(new(big.Int).Div(x.Num(), x.Denom()))
		both := " " + a + " " + b + ")"
		wanted := map[string]*big.Rat{
			"(+" + both:                             new(big.Rat).Add(x, y),
			"(-" + both:                             new(big.Rat).Sub(x, y),
			"(*" + both:                             new(big.Rat).Mul(x, y),
			"(abs " + a + ")":                       new(big.Rat).Abs(x),
			"(floor " + a + ")":                     floor,
			"(neg (ceil (neg " + a + ")))":          floor,
			"(trunc " + a + ")":                     truncated(x),
			fmt.Sprintf("(round %s %d)", a, places): rounded,
			fmt.Sprintf("(cast %s 'decimal' 38 %d)", a, places): rounded,
		}
		if y.Sign() != 0 {
			quotient := truncated(new(big.Rat).Quo(x, y))
			wanted["(//"+both] = quotient
			wanted["(%"+both] = new(big.Rat).Sub(x, new(big.Rat).Mul(quotient, y))
		}
		for text, want := range wanted {
			r := newExprRun(readExpr(text), everyLeaf)
			checkExact(t, text, r.value(r.e)(), want)
		}
	}
}

// checkExact wants v to be the same as that number from a message: as JSON, as a key, in a sum and when stored.
func checkExact(t *testing.T, text string, v *Value, want *big.Rat) {
	t.Helper()
	places, _ := want.FloatPrec()
	plain := want.FloatString(places)
	w := NumberValue([]byte(plain))
	if len(strings.Replace(strings.TrimLeft(plain, "-0"), ".", "", 1)) > exactDigitsMax {
		w = FloatValue(w.Float())
	}
	forms := func(v *Value) []byte {
		var sum total
		sum.addValue(v)
		b := appendFloat(sum.appendExact(v.AppendJSON(nil)), sum.float())
		return afterStoring(v).AppendJSON(appendGroupKey(b, *v))
	}
	if !v.isNumber() || !bytes.Equal(forms(v), forms(&w)) {
		t.Fatalf("%s: got %s, want %s", text, v.AppendJSON(nil), plain)
	}
}

func afterStoring(v *Value) Value {
	r := codec.NewReader(appendValue(nil, *v))
	return readValue(&r)
}
