package clients

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/test/testkit"
)

const python = "venv/bin/python"

// program is something that runs beside a test, reads lines and prints lines.
type program struct {
	t       *testing.T
	name    string
	process *os.Process
	input   io.WriteCloser
	log     testkit.Output
	result  atomic.Pointer[error] // set when it has ended

	mu     sync.Mutex
	output strings.Builder
}

// start runs a command in the project, until the test ends.
func start(t *testing.T, env []string, argv ...string) *program {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	input, err := cmd.StdinPipe()
	testkit.Must(t, err)
	p := &program{t: t, name: argv[0], input: input}
	cmd.Dir = project
	cmd.Stdout = p
	cmd.Stderr = &p.log
	cmd.Env = append(append(os.Environ(), "PYTHONUNBUFFERED=1", "AYDER_TOKEN=dev", "AYDER_SRC="+root), env...)
	testkit.Must(t, cmd.Start())
	p.process = cmd.Process
	p.run(cmd.Wait)
	return p
}

func (p *program) run(f func() error) {
	var running sync.WaitGroup
	running.Go(func() { p.result.Store(new(f())) })
	p.t.Cleanup(func() {
		_ = p.input.Close()
		running.Wait()
		if p.t.Failed() {
			out := p.output.String()
			p.t.Logf("the last output of %s:\n%s\n%s", p.name, out[max(0, len(out)-3000):], &p.log)
		}
	})
}

func (p *program) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.Write(b)
}

func (p *program) say(line string) {
	p.t.Helper()
	_, err := fmt.Fprintln(p.input, line)
	testkit.Must(p.t, err)
}

// lines returns the rest of each whole line that begins with prefix.
func (p *program) lines(prefix string) (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for line := range strings.Lines(p.output.String()) {
		if rest, ok := strings.CutPrefix(line, prefix); ok && strings.HasSuffix(rest, "\n") {
			all = append(all, strings.TrimSpace(rest))
		}
	}
	return all
}

// await is lines, once there are at least count.
func (p *program) await(prefix string, count int) []string {
	p.t.Helper()
	testkit.Eventually(p.t, fmt.Sprintf("%s prints %q %d times", p.name, prefix, count), func() bool {
		return p.result.Load() != nil || len(p.lines(prefix)) >= count
	})
	if len(p.lines(prefix)) < count {
		p.t.Fatalf("%s has ended before it printed %q %d times: %v", p.name, prefix, count, *p.result.Load())
	}
	return p.lines(prefix)
}

// finish ends the input, and waits for success.
func (p *program) finish() {
	p.t.Helper()
	_ = p.input.Close()
	testkit.Eventually(p.t, p.name+" ends", func() bool { return p.result.Load() != nil })
	testkit.Must(p.t, *p.result.Load())
}
