package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// A reader types what a Markdown page says: what starts a server is started and kept, everything else is
// given to a shell as it stands there, and what the shell prints is compared with the answer that the page shows.
// README, the guide and the deployment page are all read in this way, each in a directory of its own and, where the
// system allows it, in a network of its own, so that the ports that they name are free and no other server answers.
//
// A page has its commands in blocks marked sh. A block marked json or text right behind one of them is the answer.
// Tables may have commands too, in backquotes (README does that). The rest of a page's code, within sentences, is not
// executed; tests check what can be checked of it.

// commandPage is what a page, or a part of it, tells its reader to type.
type commandPage struct {
	steps  []*step
	inline []string // code within sentences
}

// step is one thing to type.
type step struct {
	page   string
	line   int    // in the page, of the first command
	script string // lines of a block, or a command of a table
	table  bool   // it stands in a table
	kind   string // of the answer that is shown: "json", "text", "": none
	answer string
	from   int // line of the answer's first and behind its last line
	to     int
	got    string // what came, when it was executed
}

// readPage finds what is to be typed.
func readPage(name, text string) *commandPage {
	m := &commandPage{}
	lines := strings.Split(text, "\n")
	var before *step // whose answer may follow
	for i := 0; i < len(lines); i++ {
		mark, fenced := strings.CutPrefix(strings.TrimLeft(lines[i], " "), "```")
		if !fenced {
			if before != nil && lines[i] != "" {
				before = nil
			}
			m.sentence(name, i, lines[i])
			continue
		}
		end := i + 1
		for end < len(lines) && strings.TrimLeft(lines[end], " ") != "```" {
			end++
		}
		body := strings.Join(lines[min(i+1, len(lines)):min(end, len(lines))], "\n")
		switch {
		case mark == "sh":
			before = &step{page: name, line: i + 2, script: body}
			m.steps = append(m.steps, before)
		case before != nil && (mark == "json" || mark == "text"):
			before.kind = mark
			before.answer = body
			before.from = i + 1
			before.to = end
			before = nil
		}
		i = end
	}
	return m
}

// sentence is a line that is not in a block.
func (m *commandPage) sentence(page string, i int, line string) {
	for _, code := range codeOf(strings.ReplaceAll(line, `\|`, "|")) {
		if strings.HasPrefix(line, "| ") && isCommand(code) {
			m.steps = append(m.steps, &step{page: page, line: i + 1, script: code, table: true})
			continue
		}
		m.inline = append(m.inline, code)
	}
}

// isCommand reports whether code in a table is there to be executed.
func isCommand(code string) bool {
	word, rest, _ := strings.Cut(code, " ")
	return (rest != "" && slices.Contains([]string{"curl", "printf", "go"}, word)) || startsNode.MatchString(code)
}

// codeOf returns what stands between backquotes in a line.
func codeOf(line string) (code []string) {
	for i, part := range strings.Split(line, "`") {
		if i%2 == 1 {
			code = append(code, part)
		}
	}
	return code
}

// instead lists what is not executed as it stands, why, and what is done for it. A command that is neither here nor
// executed does not exist.
var instead = []struct {
	command *regexp.Regexp
	reason  string
	do      func(r *pageReader, named string) // with the text in the command's brackets; nil: nothing
}{
	{
		regexp.MustCompile(`^make [a-z]+$`),
		"the program is there already; TestPagesNameWhatThereIs looks for the target", nil,
	},
	{
		regexp.MustCompile(`^PARTS=.* bench/run\.sh$`),
		"it measures for minutes, beside other servers that need not be here", nil,
	},
	{regexp.MustCompile(`^bench/machines\.sh .*$`), "it needs four machines; TestMachines runs it on loopback", nil},
	{regexp.MustCompile(`^go test \./\.\.\.$`), "this is a part of it", nil},
	{
		regexp.MustCompile(`^(sudo )?(docker|podman|apt|apt-get|dpkg|systemctl|journalctl) .*$`),
		"there is no container engine, and no package is installed, in a test", nil,
	},
	{
		regexp.MustCompile(`^(git clone|make -C ayder|tar -xzf ayder_|sudo install) ?.*$`),
		"TestInstallPage in tools/release runs it", nil,
	},
	{
		kills("KILL"), "the next command has to wait for the server's end",
		func(r *pageReader, dirs string) { r.end(syscall.SIGKILL, dirs) },
	},
	{
		kills("INT"), "the next command has to wait for the server's end",
		func(r *pageReader, dirs string) { r.end(syscall.SIGINT, dirs) },
	},
	{kills("HUP"), "lsof need not be here; TestServersAreFoundByTheirLock tries it", (*pageReader).remind},
	{
		regexp.MustCompile(`^export (\S+=.+)$`), "every script has a shell of its own",
		func(r *pageReader, named string) { r.exports += "export " + named + "\n" },
	},
}

func kills(signal string) *regexp.Regexp {
	return regexp.MustCompile(`^kill -` + signal + ` \$\(lsof -t (\S+)/LOCK\)$`)
}

var (
	startsNode   = regexp.MustCompile(`^deploy/cluster/node[1-9]\.sh$`)
	startsServer = regexp.MustCompile(`^(([A-Z_]+=\S* )*)(bin/ayder|go run \./cmd/ayder)( serve)?( --[^|]*)?$`)
	dataDirIn    = regexp.MustCompile(`(?:--data-dir[ =]|deploy/cluster/)([\w-]+)`)
	listensOn    = regexp.MustCompile(`(?:--listen[ =]|AYDER_LISTEN=)(\S+)`)
)

// pageReader follows a page. Its methods may run on a goroutine other than the test's and so report with Errorf.
type pageReader struct {
	t       *testing.T
	dir     string // where commands are executed
	servers []*served
	cluster bool   // nodes have been started: a command is repeated until it succeeds
	exports string // what the page has put into the environment of its commands
}

// served is a server that was started.
type served struct {
	script string
	cmd    *exec.Cmd
	said   *strings.Builder
	ended  context.Context // done when the process has ended
}

// readerHangs is how long a page may take in all.
const readerHangs = 10 * time.Minute

// newPageReader copies what the page needs of the tree, and puts the program in bin. It skips a page whose tools are
// missing.
func newPageReader(t *testing.T, page *commandPage) *pageReader {
	t.Helper()
	if testing.Short() {
		t.Skip("runs servers with their default segments")
	}
	uses := func(command string) bool {
		return slices.ContainsFunc(page.steps, func(s *step) bool { return strings.Contains(s.script, command+" ") })
	}
	tool(t, "curl")
	tool(t, "od")
	for _, name := range []string{"jq", "kcat", "lsof"} {
		if uses(name) {
			tool(t, name)
		}
	}
	r := &pageReader{t: t, dir: t.TempDir()}
	if uses("go run") {
		proc.CopySource(t, r.dir)
	} else {
		proc.CopySource(t, r.dir, "deploy")
	}
	testkit.Must(t, os.Mkdir(filepath.Join(r.dir, "bin"), 0o755))
	testkit.Must(t, os.Symlink(proc.Binary(t), filepath.Join(r.dir, "bin", "ayder")))
	return r
}

// sharedNetwork is held by a page that has no network of its own: all pages name the same ports.
var sharedNetwork sync.Mutex

// alone calls f in a network of its own, or, if there are none, where the usual port is free.
func (r *pageReader) alone(f func()) {
	err := inOwnNetwork(f)
	if err == nil {
		return
	}
	r.t.Logf("in the network that is there: %v", err)
	sharedNetwork.Lock()
	defer sharedNetwork.Unlock()
	if err := testkit.TryListen(readmeAddr); err != nil {
		r.t.Skip("the port is taken: ", err)
	}
	f()
}

// follow does all steps, and ends what it started. then is called before that, if it is not nil.
func (r *pageReader) follow(steps []*step, then func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.Background(), readerHangs)
	defer cancel()
	defer r.end(syscall.SIGTERM, "")
	for _, s := range steps {
		r.do(ctx, s)
		if r.t.Failed() && !*rewrite {
			return
		}
	}
	if then != nil {
		then(ctx)
	}
}

// do does one step. A block that starts servers is taken line by line, any other in one piece.
func (r *pageReader) do(ctx context.Context, s *step) {
	if importsParquetReader.MatchString(s.script) {
		r.readParquet(ctx, s)
		return
	}
	for _, optional := range []string{"python3", "wrk2"} {
		if _, err := exec.LookPath(optional); err != nil && strings.HasPrefix(s.script, optional+" ") {
			r.t.Logf("%s:%d is skipped: %v", s.page, s.line, err)
			return
		}
	}
	lines := strings.Split(s.script, "\n")
	if !slices.ContainsFunc(lines, special) {
		r.ask(ctx, s, s.script)
		return
	}
	for i := 0; i < len(lines); i++ {
		switch line := lines[i]; {
		case line == "" || strings.HasPrefix(line, "#"):
		case starts(line):
			r.start(ctx, s, line)
		case special(line):
			for _, c := range instead {
				if m := c.command.FindStringSubmatch(line); m != nil && c.do != nil {
					c.do(r, m[len(m)-1])
				}
			}
		default: // up to the next special line it is one script, whose output is the answer
			end := i
			for end < len(lines) && !special(lines[end]) {
				end++
			}
			if slices.ContainsFunc(lines[end:], starts) {
				r.t.Errorf("%s:%d: servers are to be started before anything else", s.page, s.line)
				return
			}
			r.ask(ctx, s, strings.Join(lines[i:end], "\n"))
			i = end - 1
		}
	}
}

var importsParquetReader = regexp.MustCompile(`(?m)^import (duckdb|pyarrow)`)

// readParquet runs a script with the Python of install_parquet in .ci/tools.sh. Its numbers must be as shown, too.
func (r *pageReader) readParquet(ctx context.Context, s *step) {
	bin, _ := filepath.Abs(filepath.Join(root, "bin/parquet/bin"))
	if _, err := os.Stat(bin); err != nil {
		r.t.Logf("%s:%d is skipped: %v", s.page, s.line, err)
		return
	}
	r.ask(ctx, s, fmt.Sprintf("PATH=%q:$PATH\n%s", bin, s.script))
	if !*rewrite && strings.TrimSpace(s.got) != s.answer {
		r.t.Errorf("%s:%d: got %s", s.page, s.line, s.got)
	}
}

func starts(line string) bool { return startsServer.MatchString(line) || startsNode.MatchString(line) }

// special reports whether a line is not simply given to a shell.
func special(line string) bool {
	for _, c := range instead {
		if c.command.MatchString(line) {
			return true
		}
	}
	return starts(line)
}

// start starts a server, and waits until it listens if it is a single one.
func (r *pageReader) start(ctx context.Context, s *step, command string) {
	program := "exec " + command
	if m := startsServer.FindStringSubmatch(command); m != nil {
		program = m[1] + "exec " + strings.TrimPrefix(command, m[1])
	}
	cmd, said, err := startShell(ctx, r.dir, program)
	if err != nil {
		r.t.Errorf("%s:%d: %v", s.page, s.line, err)
		return
	}
	ended, end := context.WithCancel(context.Background())
	n := &served{script: command, cmd: cmd, said: said, ended: ended}
	go func() { _ = cmd.Wait(); end() }()
	r.servers = append(r.servers, n)
	if startsNode.MatchString(command) {
		r.cluster = true
		return
	}
	addr := readmeAddr
	if m := listensOn.FindStringSubmatch(command); m != nil {
		addr = m[1]
	}
	if !n.listens(ctx, addr) {
		r.t.Errorf("%s:%d: %s: nothing listens on %s", s.page, s.line, command, addr)
	}
}

// listens waits until a server answers; false: it has ended, or the time is over. To connect is not enough: the kernel
// closes the listener of a killed server's ring only some time after the process has ended.
func (n *served) listens(ctx context.Context, addr string) bool {
	err := testkit.Poll(ctx, func() bool {
		_, err := testkit.Ask(addr, "GET", "/health", nil)
		return err == nil || n.ended.Err() != nil
	})
	return err == nil && n.ended.Err() == nil
}

// ask runs a script. One that only reads is repeated until its answer is the one that is shown, and where there is a
// cluster any: a reader too would ask again while there is no leader yet, or before a node has caught up. The last
// answer counts.
func (r *pageReader) ask(ctx context.Context, s *step, script string) {
	asks := strings.Contains(script, "curl ") || strings.Contains(script, "produce.sh") ||
		strings.Contains(script, "bin/ayder cluster ") || strings.HasSuffix(script, " --status") ||
		strings.HasPrefix(script, "psql -Atc 'SELECT ")
	changes := strings.Contains(script, " --data") || strings.Contains(script, " -X ")
	var fault string
	testkit.Within(testkit.HangGuard, func() bool {
		out, err := shell(ctx, r.dir, r.exports+script)
		s.got, fault = out, judgeAnswer(s, out, err)
		if *rewrite && s.kind != "" && s.answer == "" && (!asks || succeeded(out)) {
			fault = "" // the answer is written into the page
		}
		return fault == "" || !asks || (changes && !r.cluster) || ctx.Err() != nil
	})
	if fault != "" {
		r.t.Errorf("%s:%d: %s\n%s\ngot: %s", s.page, s.line, fault, script, s.got)
	}
}

// judgeAnswer says what is wrong with what a script printed, "" if nothing is.
func judgeAnswer(s *step, out string, err error) string {
	switch {
	case err != nil && s.kind == "":
		return err.Error()
	case s.kind != "" && s.answer == "":
		return "no answer is shown"
	case s.kind == "json":
		return differsAsJSON(s.answer, out)
	case s.kind == "text":
		return differsAsText(s.answer, out)
	case strings.Contains(s.script, "curl ") && !succeeded(out):
		return "is no success"
	}
	return ""
}

// end ends the servers of some data directories, as an operator would, and wants them to end well.
func (r *pageReader) end(by syscall.Signal, dirs string) {
	var ending, rest []*served
	for _, n := range r.servers {
		if !r.holds(n, dirs) {
			rest = append(rest, n)
			continue
		}
		ending = append(ending, n)
		_ = syscall.Kill(-n.cmd.Process.Pid, by)
	}
	r.servers = rest
	if len(ending) == 0 && dirs != "" {
		r.t.Errorf("no server has locked %s", dirs)
	}
	for _, n := range ending {
		select {
		case <-n.ended.Done():
		case <-time.After(testkit.HangGuard):
			r.t.Errorf("%s does not stop", n.script)
			_ = syscall.Kill(-n.cmd.Process.Pid, syscall.SIGKILL)
			<-n.ended.Done()
		}
		// "go run" fails when it was interrupted, whatever the program did, but tells if that failed.
		state, said := n.cmd.ProcessState, n.said.String()
		failed := (state.ExitCode() != 0 && state.String() != "signal: killed") ||
			(by != syscall.SIGKILL && strings.Contains(said, "exit status"))
		if strings.Contains(n.script, "go run") {
			failed = strings.Contains(said, "exit status")
		}
		if failed && by != syscall.SIGKILL {
			r.t.Errorf("%s: %s", n.script, state)
		}
		if r.t.Failed() {
			r.t.Logf("%s said:\n%s", n.script, said)
		}
	}
}

// remind sends SIGHUP to the servers of some data directories.
func (r *pageReader) remind(dirs string) {
	for _, n := range r.servers {
		if r.holds(n, dirs) {
			_ = syscall.Kill(-n.cmd.Process.Pid, syscall.SIGHUP)
		}
	}
}

// holds reports whether a server's data directory matches a shell's pattern. The empty pattern matches all.
func (r *pageReader) holds(n *served, dirs string) bool {
	dir := "data"
	if m := dataDirIn.FindStringSubmatch(n.script); m != nil {
		dir = m[1]
	}
	locks, _ := filepath.Glob(filepath.Join(r.dir, dirs, "LOCK"))
	return dirs == "" ||
		slices.ContainsFunc(locks, func(l string) bool { return strings.HasSuffix(l, "/"+dir+"/LOCK") })
}

// find is the step whose script has a text in it.
func (m *commandPage) find(text string) *step {
	for _, s := range m.steps {
		if strings.Contains(s.script, text) {
			return s
		}
	}
	return &step{got: fmt.Sprintf("no command has %q in it", text)}
}

// shellCommand is a shell in dir without the product's settings and without proxies.
func shellCommand(ctx context.Context, dir, command string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir = dir
	cmd.Env = slices.Concat(proc.Environment(), proc.BuildEnv(), []string{"no_proxy=*", "NO_PROXY=*"})
	return cmd
}

func shell(ctx context.Context, dir, command string) (string, error) {
	out, err := shellCommand(ctx, dir, command).CombinedOutput()
	return string(out), err
}

// startShell starts a command in a process group of its own. What it said may be read once it has ended,
// or when a test has failed anyway.
func startShell(ctx context.Context, dir, command string) (*exec.Cmd, *strings.Builder, error) {
	cmd := shellCommand(ctx, dir, command)
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd, &said, cmd.Start()
}
