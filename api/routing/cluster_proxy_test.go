package routing

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/test/testkit"
)

func TestAClusterCannotHaveAProxy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "remotes")
	testkit.Must(t, os.WriteFile(path, []byte("a http://127.0.0.1:1 proxy=http://127.0.0.1:2"), 0o600))
	remotes, err := remote.Open(textfile.OS, path)
	testkit.Must(t, err)
	r := &Router{options: Options{Remotes: remotes}}
	if _, err := r.cluster("a", 1); !strings.Contains(fmt.Sprint(err), "proxy") {
		t.Error(err)
	}
}
