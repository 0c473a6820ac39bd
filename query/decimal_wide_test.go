package query

import (
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"testing"

	"ayder/test/testkit"
)

// randomWideText is a double as JSON has it, a number at or beside the middle between two doubles, or any digits.
func randomWideText(random *rand.Rand) string {
	f := random.NormFloat64() * math.Pow10(random.IntN(30)-12)
	switch random.IntN(3) {
	case 0:
		return strconv.FormatFloat(f, "fe"[random.IntN(2)], -1, 64)
	case 1:
		middle := new(big.Rat).Add(new(big.Rat).SetFloat64(f), new(big.Rat).SetFloat64(math.Nextafter(f, 0)))
		return middle.Quo(middle, big.NewRat(2, 1)).FloatString(random.IntN(21))
	}
	return randomExactText(random)
}

func TestLongNumbersHaveTheNearestFloat(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		text := randomWideText(random)
		want, _ := strconv.ParseFloat(text, 64)
		v, stored := NumberValue([]byte(text)), decimalValue([]byte(text))
		if v.Float() != want || stored.bits != math.Float64bits(want) {
			t.Fatalf("%s is %v, and when stored %v; want %v", text, v.Float(), stored.Float(), want)
		}
	}
}

func TestWideResultsAreExactOrTheNearestFloat(t *testing.T) {
	testkit.Slow(t)
	random := rand.New(rand.NewPCG(1, 2))
	c := newCalculator(nil, nil, nil)
	for range 10_000 {
		a, b := randomWideText(random), randomWideText(random)
		v, w := NumberValue([]byte(a)), NumberValue([]byte(b))
		if !v.digits(nil).exact() || !w.digits(nil).exact() {
			continue
		}
		for op, apply := range map[byte]func(z, x, y *big.Rat) *big.Rat{
			'+': (*big.Rat).Add, '-': (*big.Rat).Sub, '*': (*big.Rat).Mul,
		} {
			c.reset()
			got := c.calculate(op, &v, &w)
			checkExact(t, a+string(op)+b, &got, apply(new(big.Rat), rational(a), rational(b)))
		}
	}
}

func TestPlainTextHasAllPlaces(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		d := wideDecimal{places: 1 + random.IntN(exactDigitsMax), negative: random.IntN(2) == 0}
		n := new(big.Int)
		for range 1 + random.IntN(exactDigitsMax) {
			digit := []int64{0, 9, random.Int64N(10)}[random.IntN(3)]
			d = d.times(10, uint64(digit))
			n.Add(n.Mul(n, big.NewInt(10)), big.NewInt(digit))
		}
		want := new(big.Rat).SetFrac(n, reciprocals[d.places].power).FloatString(d.places)
		if d.negative {
			want = "-" + want
		}
		if got := string(d.appendPlain(nil)); got != want {
			t.Fatalf("%+v is %s, want %s", d, got, want)
		}
	}
}

func TestLongNumbersAreRoundedAsTheirDigits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	c := newCalculator(nil, nil, nil)
	for range 20_000 {
		c.reset()
		v := NumberValue([]byte(randomWideText(random)))
		places, r := random.IntN(20), rounding(random.IntN(4))
		if _, small := v.small(); small || v.kind != Decimal {
			continue
		}
		got, want := c.round(&v, places, r), c.digitsValue(v.digits(nil).round(places, r))
		if got.kind != want.kind || got.bits != want.bits || string(got.text) != string(want.text) {
			t.Fatalf("%s to %d places in way %d: %+v, want %+v", v.text, places, r, got, want)
		}
	}
}

func TestMomentsOfWordsAreThoseOfBigIntegers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		var got, want, one moments
		for range 8 {
			v := NumberValue([]byte(randomWideText(random)))
			one.set(&v)
			want.add(&one, new(big.Int))
			if !got.addWord(&v, new([4]big.Word)) {
				got.add(&one, new(big.Int))
			}
			if got.count != want.count || got.places != want.places ||
				got.sum.Cmp(&want.sum) != 0 || got.squares.Cmp(&want.squares) != 0 {
				t.Fatalf("after %s: %+v, want %+v", v.AppendJSON(nil), got, want)
			}
		}
	}
}

func TestSumsTakeDecimalsAsTheirDigits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var got, want total
		for range 3 {
			v := NumberValue([]byte(randomWideText(random)))
			if v.kind != Decimal {
				v = decimalValue(v.AppendJSON(nil))
			}
			got.addDecimal(&v)
			want.addDigits(&v)
			if got != want {
				t.Fatalf("after %s: %+v, want %+v", v.text, got, want)
			}
		}
	}
}
