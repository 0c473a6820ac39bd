package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAvroSchemaThatIsNotUTF8(t *testing.T) {
	file := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(file, []byte("{\"type\":\"string\",\"doc\":\"K\xe4se\"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := run(t, stage(t)[0].URL, "schema", "add", file); code != 1 || !strings.Contains(out, "order.avsc is not UTF-8") {
		t.Errorf("exit status %d: %s", code, out)
	}
}
