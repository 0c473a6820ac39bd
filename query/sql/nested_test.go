package sql

import (
	"slices"
	"strings"
	"testing"
)

func TestNestedExpressions(t *testing.T) {
	for text, want := range map[string]string{
		`(a).b`:                             `member(a 'b')`,
		`coalesce(a, b)[i].c`:               `member(member(coalesce(a b) i) 'c')`,
		`- (a)[-1]::int`:                    `neg(cast(member(a -1) 'int'))`,
		`if(a, b, c).order`:                 `member(if(a b c) 'order')`,
		`a.b[2:][:c][1]`:                    `member(list_slice(list_slice(a.b 2 -1) 1 c) 1)`,
		`[a, [], ARRAY[1, 2,], array[b]]`:   `list_value(a [] [1,2] list_value(b))`,
		`{'a': 1, "B c": {}, from: 'x'}`:    `{'a':1,'B c':{},'from':'x'}`,
		`struct_pack(a := b, c.d, e => 1)`:  `json_object('a' b 'd' c.d 'e' 1)`,
		`a NOT IN b.c AND a = ANY (b)`:      `and(not(list_contains(b.c a)) any(a b))`,
		`a != ALL (b)`:                      `not(any(a b))`,
		`a->>'x' = 'y' AND b->-1 IS NULL`:   `and(=(json_extract_string(a 'x') 'y') is null(json_extract(b -1)))`,
		`'x' || a->'b'->>0`:                 `||('x' json_extract_string(json_extract(a 'b') 0))`,
		`a->>'n'::int + 1`:                  `+(cast(json_extract_string(a 'n') 'int') 1)`,
		`a::jsonb->b`:                       `json_extract(cast(a 'json') b)`,
		`CAST(a AS JSON[])`:                 `cast(a 'json')`,
		`CAST(nvl(a, b) AS SIGNED INTEGER)`: `cast(ifnull(a b) 'bigint')`,
	} {
		s := mustParse(t, "SELECT "+text+" FROM t")
		if got := show(s.Select.Columns[0].Expr); got != want || !s.New {
			t.Errorf("%s is %s, want %s; new: %t", text, got, want, s.New)
		}
	}
}

func TestStoredStatementsKeepTheirMeaning(t *testing.T) {
	const text = `SELECT ARRAY[1], array['a'].b, any = some, a mod, count(x) within, position('a' IN list), json::text
		FROM t WHERE first IN (last) GROUP BY ALL`
	const want = `ARRAY[1]=#g0; b=#g1; any = some=#g2; mod=#g3; within=#a0; position('a' IN list)=#g4; json::text=#g5`
	s, err := ParseStored(text, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	fields := show(s.Select.Groups[0].Expr) + " " + show(s.Select.Groups[1].Expr)
	if got := showPlan(s.Select); !strings.HasPrefix(got, want) || fields != "ARRAY.0 array.a.b" {
		t.Errorf("the plan is %s", got)
	}
	if s.New {
		t.Error("it is taken for new")
	}
}

func TestWhatIsNew(t *testing.T) {
	for _, text := range []string{
		"make_date(a)", "make_timestamp(a)", "make_timestamp_ns(a)", "epoch_us(a)", "epoch_ns(a)",
		"base64_decimal(a, 2)", "a::time", "TIME '08:00'",
		"lcase(a)", "a::signed", "bool_and(a)", "median(a)", "approx_percentile(a, 0.5)",
	} {
		if !mustParse(t, "SELECT "+text+" FROM t").New {
			t.Errorf("%s is not new", text)
		}
	}
}

func TestOtherEnginesNameWhatWeHaveOrLack(t *testing.T) {
	for spelling, name := range functionSpellings {
		if slices.Contains(allNames(), spelling) || !slices.Contains(allNames(), name) {
			t.Errorf("%s stands for %s", spelling, name)
		}
	}
	for name := range otherFunctions {
		if slices.Contains(allNames(), name) || functionSpellings[name] != "" {
			t.Errorf("%s is refused, although we have it", name)
		}
	}
}
