package query

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// TestOneMessageMakesNoEndlessAnswer: limits are looked at before a message, and this one is the last. It is in a
// thousand windows, of each of which it is the largest.
func TestOneMessageMakesNoEndlessAnswer(t *testing.T) {
	q := compiled(t,
		`"window":{"type":"hopping","size_ms":1000,"advance_ms":1},"aggregate":{"measures":[{"op":"max","field":"s"}]}`)
	message := `{"s":"` + strings.Repeat("x", 1<<20) + `"}`
	_, err := q.Run(Limits{OutputBytes: 1 << 20}, stream(message))
	if bad := (*RequestError)(nil); !errors.As(err, &bad) || bad.Code != "output_too_large" {
		t.Errorf("an answer of a thousand times %d bytes: %v", len(message), err)
	}
}

// TestTimeIsUpWithinAMessage: a filter looks through an array once for each of its conditions.
func TestTimeIsUpWithinAMessage(t *testing.T) {
	testkit.Slow(t)
	condition := `{"field":"a","op":"contains","value":2}`
	q := compiled(t, `"filter":[{"any":[`+strings.Repeat(condition+`,`, 999-1)+condition+`]}]`)
	// The budget counts bytes, and long strings use it up much faster than numbers.
	array := `{"a":[` + strings.Repeat(`"`+strings.Repeat("x", 1000)+`",`, 200) + `1]}`
	asked := 0
	expired := func() bool { asked++; return asked > 3 }
	found, err := q.Run(Limits{Expired: expired}, stream(`{"a":[1]}`, array, array))
	if err != nil || !found.Truncated || found.TruncatedBy != "time" || found.Scanned != 1 ||
		found.Next[0] != 1 || asked > 5 {
		t.Errorf("asked %d times: %+v %v", asked, found, err)
	}
	asked = 0
	if _, err = q.Run(Limits{Expired: expired}, stream(array)); err == nil {
		t.Error("a run that can never get on says that it may")
	}
	found, err = compiled(t, `"filter":[`+condition+`]`).Run(Limits{Expired: func() bool { return true }},
		stream(`{"a":[`+strings.Repeat("1,", 1<<20)+`2]}`, `{}`))
	if err != nil || found.Matched != 1 {
		t.Errorf("a run that is late does not get on by one ordinary message: %+v %v", found, err)
	}
}

// TestOtherNamesAreBounded: each field that is named has as many places as its beginning has other names.
func TestOtherNamesAreBounded(t *testing.T) {
	fields := make([]string, 900)
	for i := range fields {
		fields[i] = fmt.Sprintf(`{"field":"a.%d","op":"exists"}`, i)
	}
	others := make([]string, 256)
	for i := range others {
		others[i] = fmt.Sprintf(`"b%d"`, i)
	}
	body := `{"source":{"topic":"t","decode":{"field_aliases":{"a":[` + strings.Join(others, ",") + `]}}},"filter":[` +
		strings.Join(fields, ",") + `]}`
	if _, err := ParseQuery([]byte(body)); err == nil || !strings.Contains(err.Error(), "aliases") {
		t.Error(err)
	}
}

// TestManyPathsAreLookedUp: the tree finds members in another way where it has many.
func TestManyPathsAreLookedUp(t *testing.T) {
	var paths []Path
	var object, array bytes.Buffer
	for i := range 100 {
		paths = append(paths, Path{fmt.Sprint(i)})
		fmt.Fprintf(&object, `,"%d":%d`, i, i)
		fmt.Fprintf(&array, `,%d`, i)
	}
	d, values := JSONFormat().NewDecoder(paths), make([]Value, len(paths))
	for _, text := range []string{`{"x":1` + object.String() + `}`, `[` + array.String()[1:] + `,1]`} {
		if err := d.Decode([]byte(text), values); err != nil {
			t.Fatal(err)
		}
		for i, v := range values {
			if v.Kind() != Int || v.Int() != int64(i) {
				t.Fatalf("%d is %s", i, v.AppendJSON(nil))
			}
		}
	}
}

// TestRepeatedMembers: a message may have a member a million times, and thousands of paths may lead into it. Nothing
// here is timed, but what takes minutes would be seen.
func TestRepeatedMembers(t *testing.T) {
	testkit.Slow(t)
	paths := make([]Path, placesMax)
	for i := range paths {
		paths[i] = Path{"a", fmt.Sprintf("m%d", i)}
	}
	d, values := JSONFormat().NewDecoder(paths), make([]Value, len(paths))
	for _, member := range []string{`"a":1,`, `"a":{"m1":1},`} {
		if err := d.Decode([]byte(`{`+strings.Repeat(member, 1<<20)+`"a":{"m2":2}}`), values); err != nil {
			t.Fatal(err)
		}
		if values[1].Kind() != Missing || values[2].Int() != 2 {
			t.Errorf("%s: %v %v", member, values[1], values[2])
		}
	}
}

// TestTheLastOfTwoCounts also where what was found in the first was itself there twice, and others stand between.
func TestTheLastOfTwoCounts(t *testing.T) {
	for message, want := range map[string]string{
		`{"a":{"b":{"c":1,"d":2},"b":{"d":3}},"e":4,"a":{"b":{"c":5}}}`:                "5 null 4",
		`{"a":{"b":{"c":1}},"e":4,"a":{},"e":6,"a":{"b":{"d":7}},"a":{"b":{"d":8}}}`:   "null 8 6",
		`{"a":{"b":{"c":1,"d":2}},"a":{"b":[]},"e":1,"e":{}}`:                          "null null {}",
		`{"e":1,"a":{"b":{"c":1,"d":2},"b":{"c":3,"d":4}},"a":{"b":{"c":9},"b":null}}`: "null null 1",
	} {
		values := make([]Value, 3)
		err := JSONFormat().NewDecoder([]Path{{"a", "b", "c"}, {"a", "b", "d"}, {"e"}}).Decode([]byte(message), values)
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%s %s %s", values[0].AppendJSON(nil), values[1].AppendJSON(nil), values[2].AppendJSON(nil))
		if got != want {
			t.Errorf("%s: %s, want %s", message, got, want)
		}
	}
}

// TestMergedSessionsAreForgotten: a session that became part of another leaves nothing, also where no time passes.
func TestMergedSessionsAreForgotten(t *testing.T) {
	q := compiled(t, `"window":{"type":"session","gap_ms":10,"ts_field":"t","allowed_lateness_ms":1000000},`+
		`"aggregate":{"measures":[{"op":"count"}]}`)
	const latest = 1 << 20
	values := []string{fmt.Sprintf(`{"t":%d}`, latest)}
	for i := range 10_000 {
		// apart from the session, then between
		values = append(values, fmt.Sprintf(`{"t":%d}`, latest-18*i-18), fmt.Sprintf(`{"t":%d}`, latest-18*i-9))
	}
	if r, err := q.Run(Limits{OutputBytes: 1000}, stream(values...)); err != nil || r.Truncated {
		t.Errorf("an answer of one session was truncated by %q (%v)", r.TruncatedBy, err)
	}
	f := runContinuous(t, q)
	for _, value := range values {
		f.push(&Message{Value: []byte(value)})
	}
	if a := f.op.(*queryOperator).groups; a.cells.cells.len > 2 {
		t.Errorf("%d cells for %d sessions", a.cells.cells.len, a.cells.count)
	}
}

// TestLongTextsAreKeptOnce: a message may be the best of 64 measures, and of each window that it is in.
func TestLongTextsAreKeptOnce(t *testing.T) {
	var measures []string
	for i := range measuresMax {
		measures = append(measures, fmt.Sprintf(`{"op":%q,"field":"s","as":"m%d"}`, [...]string{"min", "max"}[i%2], i))
	}
	for _, window := range []string{
		``, `"window":{"size_ms":1000},`, `"window":{"type":"session","gap_ms":10},`,
		`"window":{"type":"hopping","size_ms":100,"advance_ms":10},`,
	} {
		a := newAggregation(compiled(t, window+`"aggregate":{"measures":[`+strings.Join(measures, ",")+`]}`))
		long := strings.Repeat("m", 1<<20)
		for _, c := range []struct{ text, least, most string }{
			{long, long, long}, {"n", long, "n"}, {"l", "l", "n"}, {"o", "l", "o"},
		} {
			a.add([]Value{StringValue([]byte(c.text))}, 0)
			held := map[*byte]int{}
			sums := int(a.cells.count) * measuresMax
			for i := range sums {
				best := a.merged([]int32{int32(i / measuresMax)}, i%measuresMax).best.text
				if want := [...]string{c.least, c.most}[i%2]; string(best) != want {
					t.Fatalf("%s: measure %d is %.10q, not %.10q", window, i, best, want)
				}
				held[&best[0]] = cap(best)
			}
			sum := 0
			for _, n := range held {
				sum += n
			}
			if sum > len(c.least)*2+sums*ownTextMax {
				t.Errorf("%s: %d texts hold %d bytes", window, len(held), sum)
			}
		}
	}
}

// heavy is a format whose messages stand for more than they have.
type heavy struct{}

func (f heavy) NewDecoder([]Path) Decoder  { return f }
func (heavy) Decode([]byte, []Value) error { return nil }
func (heavy) MemoryBytes() int             { return 0 }
func (heavy) Work() int                    { return 2 * expiryBytes }

// AppendJSON shows how much it may show.
func (heavy) AppendJSON(dst []byte, most int) []byte { return strconv.AppendInt(dst, int64(most), 10) }

// TestWorkIsCounted: what a decoder does besides reading a message brings the next look at the clock nearer.
func TestWorkIsCounted(t *testing.T) {
	asked := 0
	l := Limits{Expired: func() bool { asked++; return false }}
	r, err := ParseQuery([]byte(`{` + base + `}`))
	if err != nil {
		t.Fatal(err)
	}
	q, err := r.Compile(heavy{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err = q.Run(l, stream("", "", "", "", "")); err != nil || asked < 4 {
		t.Errorf("the clock was asked %d times in 5 messages (%v)", asked, err)
	}
	j, err := ParseJoin([]byte(`{"left":{"topic":"l"},"right":{"topic":"r"},"on":{"left_key":"k","right_key":"k"}}`))
	if err != nil {
		t.Fatal(err)
	}
	joined, err := j.Compile(heavy{}, heavy{})
	if err != nil {
		t.Fatal(err)
	}
	asked = 0
	if _, err = joined.Run(l, stream("", "", "", ""), stream("")); err != nil || asked < 4 {
		t.Errorf("the clock was asked %d times in 5 messages of a join (%v)", asked, err)
	}
}

// TestShownSidesAreBounded: what a join remembers of a message ends where no row has space for it.
func TestShownSidesAreBounded(t *testing.T) {
	const most = 1000
	side := joinSide{format: heavy{}, fields: &fieldSet{}, ts: -1}
	if got := newSideReader(&side, most).render(false); string(got) != "1000" {
		t.Errorf("a whole message may have %s bytes", got)
	}
	side.fields.paths = make([]Path, 1)
	side.project = make([]named, projectedMax)
	r := newSideReader(&side, most)
	r.values[0] = StringValue(make([]byte, 100))
	if got := r.render(false); len(got) > 2*most {
		t.Errorf("fields have %d bytes", len(got))
	}
}

// TestNamesInRequestsAreBounded: a name is part of the path of each item that is inside.
func TestNamesInRequestsAreBounded(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	body := `{"source":{"topic":"t","decode":{"field_aliases":{"` + strings.Repeat("n", 100_000) + `":[` +
		strings.Repeat(`"a",`, 5000) + `"a"]}}}}`
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := ParseQuery([]byte(body))
	runtime.ReadMemStats(&after)
	if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || mb > 50 {
		t.Errorf("a request of %d bytes took %d MB (%v)", len(body), mb, err)
	}
}
