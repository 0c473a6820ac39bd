package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// The command meets real servers and lost responses in test/clients/increment_test.go.
func TestIncrementReadsItsAmountAndPrintsTheValue(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"ok":true,"value":%s}`, r.URL.Query().Get("increment"))
	})
	for flags, want := range map[string]string{
		"":                         "1\n",
		"--by -3":                  "-3\n",
		"--by=+010":                "10\n",
		"--quiet -o table":         "1\n",
		"-o json":                  `{"ok":true,"value":1}` + "\n",
		"--by 1.5":                 `ayder: --by "1.5" is not a decimal integer of 64 bits` + "\n",
		"--by 9223372036854775808": `ayder: --by "9223372036854775808" is not a decimal integer of 64 bits` + "\n",
	} {
		out, code := run(t, server, strings.Fields("kv increment n k "+flags)...)
		if out != want || (code == exitUsage) != strings.HasPrefix(want, "ayder:") {
			t.Errorf("%q: exit status %d: %q, want %q", flags, code, out, want)
		}
	}
}
