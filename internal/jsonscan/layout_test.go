package jsonscan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// pathField is a Field that wants the members w, and leads on through p and 1.
type pathField string

func (f pathField) Wanted() bool { return strings.Contains(string(f), ".w") }

func (f pathField) Element(index int) Field { return f.Member(fmt.Append(nil, index)) }

func (f pathField) Member(name []byte) Field {
	if !slices.Contains([]string{"w", "p", "1"}, string(name)) {
		return nil
	}
	return f + "." + pathField(name)
}

func learned(texts ...string) *Layout {
	l := NewLayout(pathField(""))
	for _, text := range texts {
		l.Learn(new(Scanner), []byte(text))
	}
	return l
}

// found shows what Match finds in a text.
func found(l *Layout, text string) string {
	spans, ok := l.Match(new(Scanner), []byte(text))
	if !ok {
		return "no match"
	}
	var all []string
	for i, at := range spans {
		if at.To > 0 {
			all = append(all, fmt.Sprint(l.Fields()[i], "=", text[at.From:at.To]))
		}
	}
	return strings.Join(all, " ")
}

func TestLayoutMatchesWhatIsAlike(t *testing.T) {
	long := strings.Repeat("n", 70)
	l := learned(`{"w":1,"x":[{"a":1},{"a":2}],"p":{"w":"s"}}`, `{"w":1,"x":[],"p":null}`, `{"p":{"x":1},"w":2}`,
		`{"w":1,"p":[1,{"w":2}]}`, ` { "`+long+`" : 1 , "\u0077" : 2 } `)
	for text, want := range map[string]string{
		`{"w":-1.5e3,"x":[{"a":null}],"p":{"w":"\u0041\n"}}`:          `.w=-1.5e3 .p.w="\u0041\n"`,
		`{"w":{"a":[]},"x":[{"a":1},{"a":""},{"a":3}],"p":{"w":[1]}}`: `.w={"a":[]} .p.w=[1]`,
		`{"w":false,"x":[],"p":7}`:                                    `.w=false`,
		`{"w":1,"p":["a",{"w":true}]}`:                                `.w=1 .p.1.w=true`,
		` { "` + long + `" : "" , "\u0077" : 3 } `:                    `.w=3`,

		`{"w":1,"x":[{"b":1}],"p":{"w":1}}`:  "no match",
		`{"w":1,"x":[{"a":[]}],"p":{"w":1}}`: "no match",
		`{"p":{"x":1},"w":2,"x":[],"p":7}`:   "no match", // each step is known, but p is there twice
		`{"w":1,"x":[],"p":7} `:              "no match",
	} {
		if got := found(l, text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestLayoutStaysSmall(t *testing.T) {
	for name, message := range map[string]func(i int) string{
		"names are data": func(i int) string { return fmt.Sprintf(`{"a":1,"id-%d":2}`, i) },
		"deep":           func(i int) string { return strings.Repeat("[", 50*i+1) + strings.Repeat("]", 50*i+1) },
		"long names":     func(i int) string { return `{"` + strings.Repeat("x", 10*i) + `":1}` },
		"much space":     func(i int) string { return "[" + strings.Repeat(" ", 500*i) + "1]" },
		"many elements":  func(i int) string { return `{"p":[0` + strings.Repeat(",1", 10*i) + `]}` },
	} {
		l, forgot := learned(), false
		for i := range 150 {
			l.Learn(new(Scanner), []byte(message(i)))
			forgot = forgot || l.steps == nil
			if len(l.steps) > layoutStepsMax || (l.steps != nil && found(l, message(i)) == "no match") {
				t.Fatalf("%s, %d: %d steps, %s", name, i, len(l.steps), found(l, message(i)))
			}
		}
		if !forgot {
			t.Errorf("%s: no limit was reached", name)
		}
	}
}

// checkMatch fails if l takes invalid JSON, or if Match differs from its portable half.
func checkMatch(t *testing.T, l *Layout, b []byte) (matched bool) {
	var s Scanner
	spans, ok := l.Match(&s, b)
	if ok && !json.Valid(b) {
		t.Fatalf("%q matches", b)
	}
	if l.steps == nil {
		return ok
	}
	spans = slices.Clone(spans)
	clear(l.spans)
	c, want := cursor{step: firstStep}, true
	for c.step != 0 && want {
		want = l.takeStep(&s, b, &c)
	}
	same := func(a, b Span) bool { return a == b || a.To+b.To == 0 }
	if ok != want || (ok && !slices.EqualFunc(spans, l.spans[1:], same)) {
		t.Fatalf("%q: %v %v, but step by step %v %v", b, ok, spans, want, l.spans[1:])
	}
	return ok
}

// layoutValues have each kind of value, and of mistake, at each place in a block of the assembly.
func layoutValues() []string {
	values := slices.Clone(jsonTexts)
	for n := range 70 {
		x, digits := strings.Repeat("x", n), strings.Repeat("7", n)
		for _, middle := range []string{
			``, `\"`, `\\`, `\\\"`, `\n\/`, `\b`, `\u00e9`, `\q`, `\`, "\n", "é", `"`,
			`\uD83D\ude00`, `\u00e`, `\\u`, `\\\\`, `\\"`, `\u00e9\"`, "\\u00e9\n", `\u00e9\q`,
		} {
			values = append(values, `"`+x+middle+`"`, `"`+x+middle+x+`"`)
		}
		values = append(values, digits, "-"+digits, digits+".", digits+".5", "0."+digits, "-0"+digits, digits+"e1",
			"1."+digits+"E-1", digits+".5.5")
	}
	return values
}

func TestLayoutTakesExactlyTheValidValues(t *testing.T) {
	for _, around := range []string{`%s`, `{"w":%s}`, `{"x":%s,"w":"\n"}`, `[%s,1]`} {
		l := learned(fmt.Sprintf(around, "1"))
		for _, value := range layoutValues() {
			b := fmt.Appendf(nil, around, value)
			isScalar := json.Valid([]byte(value)) && value[0] > ' ' && !strings.ContainsAny(value[:1], "[{")
			if !checkMatch(t, l, b) && isScalar && strings.TrimSpace(value) == value {
				t.Errorf("%q does not match", b)
			}
		}
	}
}

func TestLayoutChecksEveryByte(t *testing.T) {
	const text = `{"w":-10.5,"a_name_that_takes_more_than_a_step":[true,false,null,0],` +
		`"p":{"w":"a string\twith \"escapes\" that takes more than a block"},"x":"y\u0aF9\\"}`
	l := learned(text)
	for i := range len(text) {
		for c := range 256 {
			b := []byte(text)
			b[i] = byte(c)
			checkMatch(t, l, b)
		}
		// The rest is still there behind the slice, and must not count.
		if checkMatch(t, l, []byte(text)[:i]) {
			t.Errorf("%q matches", text[:i])
		}
	}
}

func FuzzLayout(f *testing.F) {
	for i, text := range jsonTexts {
		f.Add([]byte(text), []byte(`{"w":1,"p":{"w":[1]},"x":"y"}`), []byte(jsonTexts[len(jsonTexts)-1-i]))
	}
	for _, value := range []string{`"a string\twith \"escapes\" that takes more than a block"`, `-10.5`, `false`} {
		f.Add([]byte(`{"w":1,"x":[1,2]}`), []byte(`[1]`), []byte(`{"w":`+value+`,"x":[`+value+`]}`))
	}
	f.Fuzz(func(t *testing.T, a, b, c []byte) {
		l := learned()
		for _, text := range [][]byte{a, b} {
			if json.Valid(text) {
				l.Learn(new(Scanner), text)
			}
		}
		for _, text := range [][]byte{a, b, c} {
			checkMatch(t, l, text)
		}
	})
}
