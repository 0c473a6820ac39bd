//go:build linux && !race

package differential

// Random SQL statements give the same rows as in SQLite and DuckDB, and the same as pipelines as they do as queries.
//
// AYDER_SQL_STATEMENTS is how many statements each test runs, from the seed AYDER_SQL_SEED on. A seed is the same
// statement over the same messages in every test.

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

const (
	statementsPerDataset = 100
	failuresShown        = 10
)

// refusedText has the errors for a field of text: ranks of numerals or of dates, and a CAST that fails for all its
// values.
var refusedText = regexp.MustCompile(`has numbers in quotes|ranked by its bytes|is usable: .* cannot be converted`)

// trial is a run of statements.
type trial struct {
	count        uint64
	onlyPortable bool // every other dataset is not
	load         func(*dataset)
	check        func(*statement) (rows int, problem string) // rows is negative if the statement is left out

	checked, withRows, rows int
	refused                 int            // see refusedText
	uses                    map[string]int // of statements with rows
}

func (r *trial) run(t *testing.T) {
	var data *dataset
	failures := 0
	r.uses = map[string]int{}
	for seed, left := setting(t, "AYDER_SQL_SEED", 0), setting(t, "AYDER_SQL_STATEMENTS", r.count); left > 0; seed++ {
		number := seed / statementsPerDataset
		if r.onlyPortable && number%2 == 1 {
			continue
		}
		if data == nil || seed%statementsPerDataset == 0 {
			data = newDataset(rand.New(rand.NewPCG(number, 1)), number%2 == 0)
			r.load(data)
		}
		left--
		s := newStatement(rand.New(rand.NewPCG(seed, 2)), data)
		rows, problem := r.check(s)
		if refusedText.MatchString(problem) {
			rows, problem = -1, ""
			r.refused++
		}
		if problem != "" {
			t.Errorf("AYDER_SQL_SEED=%d AYDER_SQL_STATEMENTS=1\n%s\nparams %s\n%s",
				seed, s.texts[ayder], s.params, problem)
			failures++
			if failures == failuresShown {
				t.FailNow()
			}
		}
		r.note(s, rows)
	}
	t.Logf("%d statements, of which %d have %d rows; %d more are refused", r.checked, r.withRows, r.rows, r.refused)
	if r.isWhole() && r.refused > 5+r.checked/33 {
		t.Error("too many are refused")
	}
	if r.isWhole() && r.withRows < r.checked/2 {
		t.Error("most statements have no rows")
	}
}

func (r *trial) note(s *statement, rows int) {
	if rows >= 0 {
		r.checked++
	}
	if rows > 0 {
		r.withRows++
		r.rows += rows
		for _, name := range s.used {
			r.uses[name]++
		}
	}
}

// isWhole is false if somebody has chosen the statements.
func (r *trial) isWhole() bool {
	return os.Getenv("AYDER_SQL_SEED")+os.Getenv("AYDER_SQL_STATEMENTS") == ""
}

func (r *trial) mustUse(t *testing.T, names []string) {
	for _, name := range names {
		if r.isWhole() && r.uses[name] < 3 {
			t.Errorf("only %d statements with rows use %s", r.uses[name], name)
		}
	}
}

var clauses = []string{
	"*", "parameter", "DISTINCT", "_topic", "_partition", "_offset", "_key", "_time", "range of a message column",
	"INNER JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "computed join key", "further join condition",
	"join bounds as comparisons", "JOIN TABLE", "LEFT JOIN TABLE", "further lookup condition",
	"GROUP BY expression", "GROUP BY ordinal", "GROUP BY alias", "HAVING", "HAVING alias", "approx_quantile",
	"TUMBLE", "HOP", "SESSION", "window of a join", "window before 1970",
	"ORDER BY", "ORDER BY what is not shown", "LIMIT", "OFFSET", "WITH TIES", "PER WINDOW",
}

// tooLarge is an error of an engine whose integers and decimals have a fixed width.
var tooLarge = regexp.MustCompile(`(?i)overflow|out of range|Needed scale|Could not cast value`)

func compareWith(t *testing.T, other engine, r trial) {
	var data *dataset
	overflows := 0
	r.load = func(d *dataset) {
		data = d
		other.load(t, d)
	}
	r.check = func(s *statement) (int, string) {
		lines, _, err := data.query(s.texts[ayder], s.params)
		if err != nil {
			return 0, err.Error()
		}
		want, err := other.run(s)
		if err != nil && tooLarge.MatchString(err.Error()) {
			overflows++
			return -1, ""
		} else if err != nil {
			return 0, "the other engine: " + err.Error()
		}
		return len(lines), s.difference(s.readRows(lines), want)
	}
	r.run(t)
	t.Logf("the other engine overflows in %d more", overflows)
	if overflows > 1+r.checked/100 {
		t.Error("that is too many")
	}
	names := append([]string{"GROUP BY ALL", "LIMIT without ORDER BY"}, clauses...)
	for _, f := range slices.Concat(scalarForms, conversionForms, aggregateForms) {
		if f.lite != unsaid || !r.onlyPortable {
			names = append(names, f.ours)
		}
	}
	r.mustUse(t, names)
}

func TestStatementsAreThoseOfSQLite(t *testing.T) {
	t.Parallel()
	count := testkit.BriefOrLong[uint64](3000, 30_000)
	compareWith(t, sqliteEngine{openSQLite(t)}, trial{count: count, onlyPortable: true})
}

func TestStatementsAreThoseOfDuckDB(t *testing.T) {
	t.Parallel()
	compareWith(t, startDuckDB(t), trial{count: testkit.BriefOrLong[uint64](4000, 30_000)})
}

func TestEveryFunctionHasAForm(t *testing.T) {
	var all string
	for _, f := range slices.Concat(scalarForms, conversionForms) {
		all += " " + strings.ToLower(f.ours)
	}
	for _, name := range query.FunctionNames() {
		// No other engine has the same clock, or base64_decimal.
		if name != "now" && name != "base64_decimal" && !regexp.MustCompile(`\b`+name+`\(`).MatchString(all) {
			t.Errorf("no form calls %s", name)
		}
	}
}

// endsPipeline tells the refusal of an upper bound.
func endsPipeline(err error) bool { return strings.Contains(err.Error(), "an upper bound on _") }

func TestPipelinesAreTheirQueries(t *testing.T) {
	t.Parallel()
	var data *dataset
	var saves, pauses int
	r := trial{count: testkit.BriefOrLong[uint64](3000, 30_000), load: func(d *dataset) { data = d }}
	r.check = func(s *statement) (int, string) {
		if s.asPipeline == "" {
			if _, err := data.compile("CREATE PIPELINE p INTO p AS "+s.texts[ayder], s.params); err == nil {
				return -1, "it would have to update rows, but is accepted as a pipeline"
			}
			return -1, ""
		}
		p, err := data.compile(s.createPipeline("p"), s.params)
		if err != nil && endsPipeline(err) {
			return -1, ""
		} else if err != nil {
			return 0, "as a pipeline: " + err.Error()
		}
		run := stream{program: p, rng: rand.New(rand.NewPCG(uint64(len(s.asPipeline)), 3))}
		if err := run.run(); err != nil {
			return 0, "as a pipeline: " + err.Error()
		}
		saves, pauses = saves+run.saves, pauses+run.pauses
		want, _, err := data.query(s.perWindows, s.params)
		if err != nil {
			return 0, fmt.Sprintf("%s: %v", s.perWindows, err)
		}
		return len(want), s.ofPipeline().difference(s.readRows(run.lines), s.readRows(want))
	}
	r.run(t)
	r.mustUse(t, clauses)
	t.Logf("%d saves and %d pauses", saves, pauses)
	if r.isWhole() && min(saves, pauses) < r.checked {
		t.Error("that is too few")
	}
}
