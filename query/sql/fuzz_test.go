package sql

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"ayder/query"
)

var fuzzSeeds = []string{
	`SELECT user.country, sum(price * quantity) AS total FROM orders GROUP BY 1 ORDER BY total DESC LIMIT 5`,
	`CREATE OR REPLACE PIPELINE p INTO q WITH (allowed_lateness = '1 second', start = 'latest') AS
		SELECT r.device, window_end, avg(r.temp) AS temp FROM "devices.*" r LEFT JOIN TABLE l ON l._key = r.device
		GROUP BY ALL, HOP(r.at, INTERVAL 1 SECOND, INTERVAL '1 minute') HAVING temp > max(l.max) ORDER BY 3 LIMIT 1`,
	`SELECT a.*, b.x[1] FROM a WITH (format = 'avro', schema_id = 1) FULL JOIN b ON a.k = b.k
		AND b._time BETWEEN a._time - INTERVAL 1 DAY AND a._time WHERE a._time < now() AND b._offset > 5`,
	`SELECT DISTINCT CASE a WHEN 1 THEN 'x' ELSE trim(BOTH 'y' FROM b) END z, -1.5e3::decimal(9, 2) ^ .5 FROM t
		WHERE a NOT IN ($1, NULL) OR b ILIKE $1 ESCAPE '!' IS NOT TRUE ORDER BY z NULLS FIRST FETCH FIRST ROW WITH TIES`,
	`SELECT count(DISTINCT a) FILTER (WHERE b), approx_quantile(a, 0.5), arg_max(a, EXTRACT(hour FROM at)) /* c */
		FROM t GROUP BY SESSION(_time, '5 minutes'), substring(s FROM 2 FOR 1); -- d`,
	`CREATE PIPELINE p INTO q WITH (state_expiry = '1 day') AS
		WITH u AS (SELECT * FROM o QUALIFY row_number() OVER (PARTITION BY id ORDER BY _time) = 1)
		SELECT l.sku, window_start, sum(l.n) FROM u, unnest(u.lines) AS t(l) GROUP BY l.sku, TUMBLE(at, '1 day')`,
	`(SELECT * EXCLUDE (a), header('h') h FROM t LIMIT 1) UNION ALL SELECT s.*, unnest(b) FROM (SELECT s, b FROM u) x
		ORDER BY h`,
	`SELECT DISTINCT k, lag(sum(v), 2, 0) OVER w, rank() OVER (ORDER BY count(*) DESC) r, first(k) OVER (ROWS UNBOUNDED
		PRECEDING) FROM (SELECT a, b[i] FROM t) AS x(k, v) GROUP BY k WINDOW w AS (ORDER BY k) QUALIFY r < 3`,
	`SELECT *, c.z FROM a LEFT JOIN unnest(a.x) WITH ORDINALITY e ON e.y JOIN TABLE l ON l._key = e.k
		JOIN (SELECT k, window_end FROM b GROUP BY k, SESSION(_time, '1s')) b ON a.k = b.k
		AND b._time BETWEEN a._time AND a._time + INTERVAL 1 DAY
		FULL JOIN c ON c.k = b.k AND c._time BETWEEN a._time AND a._time + INTERVAL 1 HOUR`,
	`DROP PIPELINE "p"`,
	`SELECT [a, ARRAY[b, 1]][2:][-1], {'a': x, b: struct_pack(c := 1, d)}.b, j->'a'->>0::int, j::json->'$.a[#-1]'
		FROM t WHERE a = ANY (b) AND a NOT IN string_split(s[:2], ',') OR a <> ALL ([$1]) OR array[1] IN json(j)`,
	`SELECT list(DISTINCT a ORDER BY a DESC), string_agg(a, $1 ORDER BY b NULLS FIRST) FILTER (WHERE c), any_value(a),
		percentile_disc(0.5) WITHIN GROUP (ORDER BY a), stddev(a), bool_or(b) FROM "t.*" GROUP BY TUMBLE(at, '1 hour')`,
}

// checkParse wants an error with a valid place, or a plan that keeps the promises of query.Select.
func checkParse(t *testing.T, text string, params ...string) {
	s, err := parse(text, params...)
	if err != nil {
		e := err.(*Error)
		inCharacter := e.Offset < len(text) && !utf8.RuneStart(text[e.Offset]) && utf8.ValidString(text)
		if e.Offset > len(text) || inCharacter || e.Line < 1 || e.Column < 1 || e.Line+e.Column > e.Offset+2 ||
			e.Message == "" || !utf8.ValidString(e.Message) || len(e.Message) > 3000 {
			t.Fatalf("%q: %+v", text, *e)
		}
		return
	}
	if err := compiles(s); err != nil {
		t.Fatalf("%q is accepted, but does not compile: %v", text, err)
	}
	if s.Select != nil {
		var names []string
		for _, table := range s.Select.Tables() {
			names = append(names, table.Topic+table.Pattern)
		}
		for _, block := range s.Select.Blocks() {
			checkLeaves(t, text, block)
		}
		if !slices.Equal(Tables(text), names) || !Same(text, text+"\n;") {
			t.Fatalf("%q: Tables or Same disagrees with Parse", text)
		}
	}
}

func checkLeaves(t *testing.T, text string, s *query.Select) {
	check := func(e *query.Expr, perGroup bool, firstTable, tables int) {
		e.Walk(func(e *query.Expr) {
			fits := true
			switch e.Op {
			case opOver:
				fits = false
			case query.OpField, query.OpMeta:
				fits = !perGroup && e.Table >= firstTable && e.Table < firstTable+tables
			case query.OpGroup:
				fits = perGroup && e.Index < len(s.Groups)
			case query.OpAggregate:
				fits = perGroup && e.Index < len(s.Aggregates)
			case query.OpWindowStart, query.OpWindowEnd:
				fits = perGroup && s.Window != nil
			}
			if !fits || e.At < 0 || e.At >= len(text) {
				t.Fatalf("%q: %s is out of place", text, show(e))
			}
		})
	}
	tables := len(s.From) + len(s.Lookups) + len(s.Unnests)
	ofRows, ofResults := []*query.Expr{s.Where, s.WindowTime}, []*query.Expr{s.Having}
	for _, g := range s.Groups {
		ofRows = append(ofRows, g.Expr)
	}
	for _, a := range s.Aggregates {
		ofRows = append(ofRows, a.Args...)
	}
	for _, c := range s.Columns {
		ofResults = append(ofResults, c.Expr)
	}
	for _, key := range s.Order {
		ofResults = append(ofResults, key.Expr)
	}
	for i, e := range slices.Concat(ofRows, ofResults) {
		check(e, s.Grouped && i >= len(ofRows), 0, tables)
	}
	for i, l := range s.Lookups {
		if s.Unnests == nil { // their numbers come after, wherever they are
			check(l.Key, false, 0, len(s.From)+i)
			check(l.On, false, 0, len(s.From)+i+1)
		}
	}
	for i, u := range s.Unnests {
		check(u.List, false, 0, tables-len(s.Unnests)+i)
		check(u.On, false, 0, tables-len(s.Unnests)+i+1)
	}
	if j := s.Join; j != nil {
		check(j.On, false, 0, 2)
		for i, side := range j.Sides {
			for _, e := range slices.Concat(side.Keys, []*query.Expr{side.Time, side.Filter}) {
				check(e, false, i, 1)
			}
		}
	}
}

func paramsFor(text, param string) []string {
	if strings.Contains(text, "$1") {
		return []string{param}
	}
	return nil
}

func FuzzParse(f *testing.F) {
	for _, text := range fuzzSeeds {
		if _, err := parse(text, paramsFor(text, `"x"`)...); err != nil {
			f.Fatalf("%s: %v", text, err)
		}
		f.Add(text, `"x"`)
	}
	for _, m := range mistakes(f) {
		f.Add(m.text, "1")
	}
	f.Fuzz(func(t *testing.T, text, param string) { checkParse(t, text, paramsFor(text, param)...) })
}

// FuzzTokens replaces whole tokens of a valid statement, which reaches the binder far more often than changing bytes.
func FuzzTokens(f *testing.F) {
	var seeds [][]string
	words := []string{"", "window_start", "_partition", "count_if", "RIGHT", "OFFSET", "PER WINDOW", "TUMBLE", "=", "0"}
	for i, text := range fuzzSeeds {
		var seed []string
		for _, t := range lex(&reporter{text: text}) {
			seed = append(seed, text[t.at:t.end])
		}
		seeds, words = append(seeds, seed), append(words, seed...)
		f.Add(uint8(i), []byte{byte(7 * i), byte(i)})
	}
	slices.Sort(words)
	words = slices.Compact(words)
	f.Fuzz(func(t *testing.T, seed uint8, changes []byte) {
		tokens := slices.Clone(seeds[int(seed)%len(seeds)])
		for ; len(changes) >= 2; changes = changes[2:] {
			tokens[int(changes[0])%len(tokens)] = words[int(changes[1])%len(words)]
		}
		text := strings.Join(tokens, " ")
		checkParse(t, text, paramsFor(text, `"x"`)...)
	})
}

// An editor checks a statement while it is typed.
func TestEveryPrefix(t *testing.T) {
	for _, text := range fuzzSeeds {
		for n := range len(text) {
			checkParse(t, text[:n], paramsFor(text[:n], `"x"`)...)
		}
	}
}
