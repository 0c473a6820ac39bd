package query

import (
	"encoding/json"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// fuzzLeaves are values at the edges of every type, and constants that functions need.
var fuzzLeaves = strings.Split(`null true 0 1 -1 2 38 -400 2147483648 9223372036854775807 -9223372036854775808 `+
	`18446744073709551615 0.5 -0.0 19.99 0.00000000000001 99999999999999999999999999999999999999 1E9999 1E-9999 `+
	`0.99999999999999999999999999999999999999 1e308 5e-324 -2.5e0 8640000000000000 4000000 "" "a" "é%_" "\ud800" `+
	`"1e5" "-.5" "2024-02-29" "1h" [] [1,"a",null] {"a":1} @"9999-12-31T23:59:59.999999999" @"0000-01-01" `+
	`~"1us" ~"-1.5s" ~"99999999d" ~"0s" '' '%' '%a%' '_' '(a*)|\b' 'g' '\1\0' 'year' 'week' 'microsecond' 'epoch' `+
	`'decimal' 'hugeint' 'tinyint' 'float' 'varchar' 'date' 'interval' 'timestamp' 'bool' '%c%n%z%j%b%p%G' '%y%I' `+
	`'json' '$.a[0]' '/a/1' "{\"a\":[1,{}]}" [[],{"a":[null]}]`, " ")

// fuzzExpr builds an expression from choices. Its own text is one more leaf.
type fuzzExpr struct {
	choices []byte
	text    string
	names   []string
}

func (f *fuzzExpr) choose(n int) (i int) {
	if len(f.choices) > 0 {
		i, f.choices = int(f.choices[0])%n, f.choices[1:]
	}
	return i
}

func (f *fuzzExpr) build(depth int) *Expr {
	if depth > 0 && (depth > 6 || f.choose(3) < 2) {
		extra := []Value{
			StringValue([]byte(f.text)), BytesValue([]byte{0xFF, 'a'}),
			{},
			TimeAt(1<<63-1, 0), DurationValue(-1<<63, 0),
		}
		i := f.choose(len(fuzzLeaves) + len(extra))
		if i < len(fuzzLeaves) {
			return &Expr{Op: OpConstant, Value: readLeaf(fuzzLeaves[i]), Text: fuzzLeaves[i]}
		}
		return &Expr{Op: OpConstant, Value: extra[i-len(fuzzLeaves)], Text: []string{"'", "x"}[f.choose(2)]}
	}
	e := &Expr{Op: f.names[f.choose(len(f.names))]}
	fewest, most := functions[e.Op].arity()
	for range fewest + f.choose(min(most-fewest, 3)+1) {
		e.Args = append(e.Args, f.build(depth+1))
	}
	return e
}

func FuzzExpr(f *testing.F) {
	names := slices.Sorted(maps.Keys(functions))
	for i := range names {
		for leaf := byte(0); int(leaf) < len(fuzzLeaves); leaf += 23 {
			f.Add([]byte{byte(i), leaf, 0, leaf + byte(i%23), 0, leaf, 0, 3}, uint64(i), "1 hour")
		}
	}
	f.Fuzz(func(t *testing.T, choices []byte, fields uint64, text string) {
		e := (&fuzzExpr{choices[:min(len(choices), 200)], text, names}).build(0)
		r := newExprRun(e, func(n int) bool { return fields>>(n%64)&1 == 1 })
		if CheckExpr(e) != nil {
			return
		}
		compute := r.value(e)
		v := compute().clone()
		shown := string(v.AppendJSON(nil))
		if !json.Valid([]byte(shown)) || len(r.texts) > exprTextBytesMax+1<<20 {
			t.Fatalf("%s gives %.100s, and %d bytes of text", e.Canonical(), shown, len(r.texts))
		}
		r.reset()
		if string(compute().AppendJSON(nil)) != shown {
			t.Fatalf("%s gives another result for the same row", e.Canonical())
		}
		if folded, ok := Fold(e); ok && string(folded.AppendJSON(nil)) != shown {
			t.Fatalf("%s gives %s, but folded %s", e.Canonical(), shown, folded.AppendJSON(nil))
		}
		if v.kind != Time && v.kind != Duration { // the leaves have some that no decoder gives
			if stored := afterStoring(&v); new(SortKey).compare(&stored, &v) != 0 {
				t.Fatalf("%s gives %s, but stored %s", e.Canonical(), shown, stored.AppendJSON(nil))
			}
		}
	})
}

func TestExpressionsHaveLimitsForEachRow(t *testing.T) {
	testkit.Slow(t)
	long := StringValue([]byte(strings.Repeat("a", 1<<20)))
	for _, text := range []string{
		`(lpad "long" 9223372036854775807 "x")`,
		`(rpad "x" 16000000 "😀")`,
		`(replace "long" "a" "long")`,
		`(concat_ws "long" ` + strings.Repeat("1 ", 500) + `)`,
		`(coalesce ` + strings.Repeat(`(replace "long" "a" "long") `, 200) + `)`,
		`(regexp_replace "long" '' "long" 'g')`,
		`(regexp_replace "long" '.*' (replace (left "long" 1000) 'a' '\0'))`,
		`(regexp_replace (left "long" 1000000) 'a*b|a' '' 'g')`,
		`(regexp_matches "long" '(a|b){100}c')`,
		`(trim "long" (|| (replace "long" 'a' 'b') 'a'))`,
		`(list_value ` + strings.Repeat(`"long" `, 20) + `)`,
		`(json_object 'a' (lpad '' 16000000 "\u0001"))`,
		`(list_concat ` + strings.Repeat(`(string_split "long" '') `, 3) + `)`,
		`(array_to_string (string_split (left "long" 100) '') "long")`,
		`(json_extract (concat (lpad '' 100 '[') '"' "long" '"' (lpad '' 100 ']')) (rpad '$' 301 '[0]'))`,
		`(like "long" (concat '%' (left "long" 10000) 'b'))`,
	} {
		e := readExpr(text)
		e.Walk(func(leaf *Expr) {
			if leaf.Text == `"long"` {
				leaf.Value = long
			}
		})
		r := newExprRun(e, everyLeaf)
		r.looked = exprWorkMax - 40<<20 // to save the test's time
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := r.outcome()
		runtime.ReadMemStats(&after)
		if made := after.TotalAlloc - before.TotalAlloc; got != "unusable" || made > 8*exprTextBytesMax {
			t.Errorf("%.60s: got %.60s, after allocating %d bytes", text, got, made)
		}
		r.reset()
		if r.work() != 0 || cap(r.texts) > 2*exprTextBytesMax {
			t.Errorf("%.60s: %d bytes are kept", text, cap(r.texts))
		}
	}
	for _, text := range []string{`(lpad 'a' 1000000 'b')`, `(regexp_matches (lpad '' 4000 'a') 'a{900}b')`} {
		if _, folded := Fold(readExpr(text)); folded {
			t.Errorf("%s was folded", text)
		}
	}
}

// What is built must stay JSON that a scanner takes, or a state with it could not be loaded.
func TestListsAreNoDeeperThanMessages(t *testing.T) {
	for depth, want := range map[int]string{9_999: "[[[", 10_000: "unusable"} {
		e := readExpr(`(list_value [])`)
		e.Args[0].Value = JSONValue([]byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)))
		if got := newExprRun(e, everyLeaf).outcome(); !strings.HasPrefix(got, want) {
			t.Errorf("around %d levels, a list is %.20s", depth, got)
		}
	}
}
