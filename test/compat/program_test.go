package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The files are compiled outside the module's tree, so like anybody's program they cannot import what is internal.
func TestProgramsRunUnchanged(t *testing.T) {
	beginBuilding(t)
	dir, args := t.TempDir(), []string{"run"}
	for _, s := range setsWith(t, "program.go") {
		file := filepath.Join(dir, s.name+".go")
		testkit.Must(t, os.WriteFile(file, s.read(t, "program.go"), 0o600))
		args = append(args, file)
	}
	mustRun(t, nil, "go", args...)
}

func TestApplicationsTestsPassUnchanged(t *testing.T) {
	beginBuilding(t)
	for _, s := range setsWith(t, "program") {
		mustRun(t, nil, "go", "test", "-vet=off", "-count=1", s.path(t, "program"))
	}
}

func TestLibrariesRunProgramsUnchanged(t *testing.T) {
	beginBuilding(t)
	runClients(t, moduleRoot(t), nil)
}

// The newest release's own libraries stand for programs that were not rebuilt when their server was upgraded.
func TestOldReleaseLibrariesWorkWithThisServer(t *testing.T) {
	beginBuilding(t)
	runClients(t, newest.Source(t), proc.BuildEnv())
}

// runClients runs the programs of every set with the libraries in a source tree.
func runClients(t *testing.T, source string, env []string) {
	needClientTools(t)
	for _, s := range setsWith(t, "clients") {
		for _, c := range []clientScript{goClient, pythonClient, typeScriptClient} {
			s.runClient(t, c, source, env)
		}
	}
}

// clientScript installs a client library from $source into the empty working directory, without a network, and runs the
// program for it in $programs. It borrows what clients/install.sh has put into $checkout.
type clientScript struct{ language, text string }

var (
	goClient = clientScript{"Go", `cp "$programs/go/main.go" .
		go -C "$source" run "$PWD/main.go"`}

	pythonClient = clientScript{"Python", `tools=$checkout/bin/clients
		python3 -m venv --without-pip venv
		"$tools/bin/pip" --python venv install --no-index --find-links "$tools/wheels" "$source/clients/python"
		venv/bin/python "$programs/program.py"`}

	typeScriptClient = clientScript{"TypeScript", `tools=$checkout/clients/typescript/node_modules
		mkdir -p node_modules/ayder
		cp "$source/clients/typescript/package.json" node_modules/ayder
		"$tools/.bin/tsc" --project "$source/clients/typescript" --outDir node_modules/ayder/dist
		cp "$programs/program.mts" .
		"$tools/.bin/tsc" --strict --skipLibCheck --target es2022 --module nodenext \
			--typeRoots "$tools/@types" --types node program.mts
		node program.mjs`}
)

// runClient runs the set's program for one language, with the library in a source tree, against this version's server.
func (s *set) runClient(t *testing.T, c clientScript, source string, env []string) {
	t.Run(s.name+"/"+c.language, func(t *testing.T) {
		t.Parallel()
		server := servertest.Start(t, servertest.Options{})
		out := mustRun(t, append([]string{
			"AYDER_SERVER=http://" + server.Addr, "work=" + t.TempDir(),
			"source=" + source, "programs=" + s.path(t, "clients"), "checkout=" + moduleRoot(t),
		}, env...), "sh", "-ec", `cd "$work"`+"\n"+c.text)
		if !strings.HasSuffix(out, "ok\n") {
			t.Errorf("the program has not reached its end:\n%s", out)
		}
	})
}

// beginBuilding starts a test that compiles programs.
func beginBuilding(t *testing.T) {
	t.Helper()
	testkit.Slow(t)
	proc.NotEmulated(t, "the test runs what it builds itself")
	t.Parallel()
}

func needClientTools(t *testing.T) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(moduleRoot(t), "bin/clients/requirements.txt")); err != nil {
		t.Skipf("run clients/install.sh first: %v", err)
	}
}

func moduleRoot(t *testing.T) string {
	root, err := proc.ModuleRoot()
	testkit.Must(t, err)
	return root
}

func mustRun(t *testing.T, env []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(proc.Environment(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}
