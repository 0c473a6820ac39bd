package clients

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The project has no network and no other module, and in the end no clone either.
func TestGoReadmeInAnEmptyProject(t *testing.T) {
	begin(t)
	const page = "client/README.md"
	s, dir := servertest.Start(t, servertest.Options{}), t.TempDir()
	code := strings.ReplaceAll(blocks(page, "go")[0], "127.0.0.1:1109", s.Addr)
	testkit.Must(t, os.WriteFile(dir+"/main.go", []byte(code), 0o644))
	clone := t.TempDir() + "/ayder"
	testkit.Must(t, os.Symlink(root, clone))
	cmd := exec.Command("sh", "-ec", "go mod init shop\n"+blocks(page, "bash")[0]+
		`go list -deps; go mod tidy; go mod vendor; rm "$AYDER_SRC"; go build`)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "AYDER_SRC="+clone, "GOPROXY=off", "GOMODCACHE="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	start(t, nil, dir+"/shop").await("paid", 1)
}
