package clients

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

var (
	root, _ = filepath.Abs("../..")
	project string // a directory outside the checkout, with both clients installed
)

func TestMain(m *testing.M) {
	if len(os.Args) == 5 && os.Args[1] == goMemberArg {
		log.Fatal(runGoMember(os.Args[2], os.Args[3], os.Args[4]))
	}
	testkit.RunAtOnce(6) // They mostly wait.
	if signal.Ignored(os.Interrupt) {
		// Programs would inherit that from a background job, and some tests press Ctrl-C.
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	code := proc.Main(m)
	_ = os.RemoveAll(project)
	os.Exit(code)
}

// begin starts a test that needs the project.
func begin(t *testing.T) {
	t.Helper()
	testkit.Slow(t)
	t.Parallel()
	needProject(t)
}

func needProject(t *testing.T) {
	t.Helper()
	if _, err := os.Stat(root + "/bin/clients/requirements.txt"); err != nil {
		t.Skipf("run clients/install.sh first: %v", err)
	}
	testkit.Must(t, install())
}

// install follows the clients' READMEs without a network, and compiles the programs against what is installed.
var install = sync.OnceValue(func() (err error) {
	if project, err = os.MkdirTemp("", "ayder-clients-"); err != nil {
		return err
	}
	// Both borrow from clients/install.sh: its pip, and its "npm ci", which is the README's first line.
	_, npm, _ := strings.Cut(blocks("clients/typescript/README.md", "bash")[0], "\n")
	pip := make(chan error)
	go func() {
		pip <- shell(`python3 -m venv --without-pip venv
			cp "$AYDER_SRC"/clients/python/tests/*.py "$AYDER_SRC"/examples/*.py .
			tools=$AYDER_SRC/bin/clients
			export PATH="$tools/bin:$PATH" PIP_PYTHON=venv PIP_NO_INDEX=1 PIP_FIND_LINKS="$tools/wheels"
			` + blocks("clients/python/README.md", "bash")[0])
	}()
	return errors.Join(shell(`echo {} >package.json
		export npm_config_offline=true npm_config_audit=false npm_config_update_notifier=false
		`+npm+`
		cp "$AYDER_SRC"/clients/typescript/test/*.mts "$AYDER_SRC"/examples/*.mts .
		tools=$AYDER_SRC/clients/typescript/node_modules
		"$tools/.bin/tsc" --strict --skipLibCheck --module nodenext --typeRoots "$tools/@types" --types node *.mts`,
	), <-pip)
})

func shell(script string) error {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = project, append(os.Environ(), "AYDER_SRC="+root)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s\n%w\n%s", script, err, out)
	}
	return nil
}

// blocks returns a page's code in one language. There must be some.
func blocks(page, language string) (code []string) {
	text, err := os.ReadFile(filepath.Join(root, page))
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(text, -1) {
		code = append(code, string(m[1]))
	}
	if len(code) == 0 {
		panic(fmt.Sprintf("%s has no %s: %v", page, language, err))
	}
	return code
}

// Neither packer follows a link or reads above its directory, so each library has a copy.
func TestInstalledLibrariesHaveTheLicence(t *testing.T) {
	begin(t)
	testkit.Must(t, shell(`cmp "$AYDER_SRC/LICENSE" node_modules/ayder/LICENSE
		cmp "$AYDER_SRC/LICENSE" venv/lib/python*/site-packages/ayder-*.dist-info/licenses/LICENSE`))
}

func TestDocumentedPrograms(t *testing.T) {
	begin(t)
	for _, tt := range []struct{ page, language, prints string }{
		{"README.md", "python", "paid"},
		{"clients/python/README.md", "python", "paid"},
		{"clients/typescript/README.md", "js", "paid"},
		{"docs/guide/clients.md", "python", "welcome ann"},
		{"docs/guide/clients.md", "js", "visits: 1"},
	} {
		for _, code := range blocks(tt.page, tt.language) {
			t.Run(tt.page, func(t *testing.T) {
				s := servertest.Start(t, servertest.Options{})
				argv := map[string][]string{"python": {python, "-c"}, "js": {"node", "--input-type=module", "-e"}}
				code = strings.ReplaceAll(code, "127.0.0.1:1109", s.Addr)
				start(t, nil, append(argv[tt.language], code)...).await(tt.prints, 1)
			})
		}
	}
}
