//go:build linux && !race

package differential

// Reading our rows, and comparing them with those of another engine.

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// approx_quantile is exact for a few values, and else has a relative error.
const (
	quantileExactMax = 128
	quantileError    = 0.01
)

// readRows takes JSON objects. A value that is not of its column's kind becomes a text that no engine gives.
func (s *statement) readRows(lines []string) (all []row) {
	for _, line := range lines {
		var object map[string]any
		decoder := json.NewDecoder(strings.NewReader(line))
		decoder.UseNumber()
		if err := decoder.Decode(&object); err != nil {
			return []row{slices.Repeat(row{"not JSON: " + line}, len(s.outputs))}
		}
		var r row
		for _, o := range s.outputs {
			v, has := object[o.name]
			if o.starred {
				v = memberAt(object, o.name)
			} else if !has {
				v = "no such column"
			}
			r = append(r, readValue(v, o.kind))
		}
		all = append(all, r)
	}
	return all
}

var stepPattern = regexp.MustCompile(`[^."\[\]]+`)

func memberAt(v any, field string) any {
	for _, step := range stepPattern.FindAllString(field, -1) {
		list, _ := v.([]any)
		object, _ := v.(map[string]any)
		v = object[step]
		if n, _ := strconv.Atoi(step); n > 0 && n <= len(list) {
			v = list[n-1]
		} else if n < 0 && -n <= len(list) {
			v = list[len(list)+n]
		}
	}
	return v
}

func readValue(v any, k kind) any {
	switch v := v.(type) {
	case nil:
		return nil
	case bool:
		if k == kindBool {
			return number(map[bool]string{false: "0", true: "1"}[v])
		}
	case json.Number:
		if strings.ContainsRune("ighdfxq", rune(k)) {
			return number(string(v))
		}
	case string:
		switch at, err := time.Parse(time.RFC3339Nano, v); {
		case k == kindText || k == kindDigits:
			return v
		case k == kindTime && err == nil:
			return big.NewRat(at.UnixMicro(), 1000)
		case k == kindInterval && strings.HasSuffix(v, "s"):
			return number(strings.TrimSuffix(v, "s") + "e3")
		}
	}
	return fmt.Sprintf("not of kind %c: %#v", k, v)
}

// agrees compares our value with theirs.
func (o output) agrees(ours, theirs any) bool {
	a, ok := ours.(*big.Rat)
	if !ok || theirs == nil {
		return ours == theirs
	}
	got, _ := a.Float64()
	if list, ok := theirs.(string); ok {
		return o.kind == kindQuantile && isQuantile(got, o.fraction, list)
	}
	want, _ := theirs.(*big.Rat).Float64()
	switch o.kind {
	case kindApprox, kindQuantile:
		return math.Abs(got-want) <= 1e-12*math.Abs(want)
	case kindDouble:
		return got == want
	}
	return a.Cmp(theirs.(*big.Rat)) == 0
}

// isQuantile reports whether got stands for the least value that this fraction of the list does not exceed.
func isQuantile(got, fraction float64, list string) bool {
	var values []float64
	for text := range strings.FieldsSeq(list) {
		f, _ := strconv.ParseFloat(text, 64)
		values = append(values, f)
	}
	slices.Sort(values)
	want := values[max(int(math.Ceil(fraction*float64(len(values))))-1, 0)]
	return got == want || (len(values) > quantileExactMax && math.Abs(got-want) <= quantileError*math.Abs(want))
}

func (s *statement) agrees(ours, theirs row) bool {
	for i, o := range s.outputs {
		if !o.agrees(ours[i], theirs[i]) {
			return false
		}
	}
	return true
}

// String shows numbers as decimals.
func (r row) String() string {
	var list []string
	for _, v := range r {
		if n, ok := v.(*big.Rat); ok {
			digits, _ := n.FloatPrec()
			list = append(list, n.FloatString(digits))
		} else {
			list = append(list, fmt.Sprintf("%#v", v))
		}
	}
	return "[" + strings.Join(list, " ") + "]"
}

// without returns those of our rows for which none of theirs is left.
func (s *statement) without(ours, theirs []row) (extra []row) {
	left := slices.Clone(theirs)
	for _, r := range ours {
		if i := slices.IndexFunc(left, func(other row) bool { return s.agrees(r, other) }); i >= 0 {
			left = slices.Delete(left, i, i+1)
		} else {
			extra = append(extra, r)
		}
	}
	return extra
}

// difference is "" if ours is a right answer where the other engine has theirs.
func (s *statement) difference(ours, theirs []row) string {
	count := len(theirs)
	if s.anyRows > 0 {
		count = min(count, s.anyRows)
	}
	if extra := s.without(ours, theirs); extra != nil || len(ours) != count {
		lacking := slices.DeleteFunc(slices.Clone(theirs), func(other row) bool {
			return slices.ContainsFunc(ours, func(r row) bool { return s.agrees(r, other) })
		})
		return fmt.Sprintf("%d rows, want %d; only we have %v, and we lack %v",
			len(ours), count, extra[:min(len(extra), 3)], lacking[:min(len(lacking), 3)])
	}
	if !s.ordered {
		return ""
	}
	if s.perWindow {
		byWindow := func(a, b row) int { return a[0].(*big.Rat).Cmp(b[0].(*big.Rat)) }
		slices.SortStableFunc(ours, byWindow)
		slices.SortStableFunc(theirs, byWindow)
	}
	for i := range ours {
		if !s.agrees(ours[i], theirs[i]) {
			return fmt.Sprintf("row %d is %v, want %v", i, ours[i], theirs[i])
		}
	}
	return ""
}
