package cli

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// answerWithEveryTable has a row for each list, with the members of all optional columns.
func answerWithEveryTable(w http.ResponseWriter, r *http.Request) {
	const row = `{"evicted_bytes":1,"local_ms":1,"local_bytes":1,"state":"ok"}`
	const lists = "clusters edges groups ignored jobs links members messages partitions patterns pipelines positions " +
		"queues routes runners schedules streams tables tiers topics"
	fmt.Fprint(w, `{"node_id":"n","totals":{},"settings":{}`)
	for list := range strings.FieldsSeq(lists) {
		if list != "partitions" || !strings.HasSuffix(r.URL.Path, "/topics/t") { // there it is their number
			fmt.Fprintf(w, `,%q:[%s]`, list, row)
		}
	}
	fmt.Fprint(w, "}")
}

// Scripts go by position. So in testdata/columns.txt, a new column goes at the end of its line, and a new table below
// the others of its command. The tables of bench and sql have tests of their own.
func TestColumnsAndTablesKeepTheirOrder(t *testing.T) {
	text, err := os.ReadFile("testdata/columns.txt")
	testkit.Must(t, err)
	server, head := serve(t, answerWithEveryTable), regexp.MustCompile(`(?m)^[A-Z][A-Z_ \t]+$`)
	for _, section := range strings.Split(string(text), "$ ")[1:] {
		command, want, _ := strings.Cut(section, "\n")
		out, _ := run(t, server, append(strings.Fields(command), "-o", "table")...)
		got := ""
		for _, line := range head.FindAllString(out, -1) {
			got += strings.Join(strings.Fields(line), " ") + "\n"
		}
		if got != want {
			t.Errorf("%s has the tables\n%swant\n%sin\n%s", command, got, want, out)
		}
	}
}
