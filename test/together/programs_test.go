package together

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// program is a reader in a process of its own, because this module cannot import its library. Its source is in
// testdata.
type program struct {
	name, group string
	abilities   abilities
	kafka       bool
	longOnly    bool
	command     func() (command, error) // it builds the program at the first call
}

type command struct{ argv, env []string }

var errNoPython = errors.New("run clients/install.sh first")

var programs = []program{
	{name: "the group with Go of 0.3.0", group: "go3", command: goGroup(proc.V03)},
	{name: "the group with Go of 0.4.0", group: "go4", command: goGroup(proc.V04)},
	{name: "the group with Python of 0.3.0", group: "python3", longOnly: true, command: pythonGroup(proc.V03)},
	{name: "the group with Python of 0.4.0", group: "python4", longOnly: true, command: pythonGroup(proc.V04)},
	{name: "the Kafka consumer", abilities: toldOfRestores | keepsPosition, kafka: true, command: kafkaConsumer},
	{name: "the Kafka group", group: "kafka", kafka: true, longOnly: true, command: kafkaConsumer},
}

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// choosePrograms leaves out those whose release or interpreter is absent, and says so.
func choosePrograms(t *testing.T, brief bool) []program {
	return slices.DeleteFunc(slices.Clone(programs), func(p program) bool {
		if p.longOnly && brief {
			return true
		}
		_, err := p.command()
		if errors.Is(err, proc.ErrAbsent) || errors.Is(err, errNoPython) {
			t.Logf("SKIPPED: %s: %v", p.name, err)
			return true
		}
		testkit.Must(t, err)
		return false
	})
}

func inModule(path string) string {
	root, _ := proc.ModuleRoot() // a test runs in its package's directory
	return filepath.Join(root, path)
}

func goGroup(r *proc.Release) func() (command, error) {
	return sync.OnceValues(func() (command, error) {
		source, err := r.Libraries()
		if err != nil {
			return command{}, err
		}
		bin, err := proc.BuildProgram(source, inModule("test/together/testdata/group/main.go"), proc.BuildEnv()...)
		return command{argv: []string{bin}}, err
	})
}

func pythonGroup(r *proc.Release) func() (command, error) {
	return func() (command, error) {
		python := inModule("bin/clients/bin/python") // it has what the library depends on
		if _, err := os.Stat(python); err != nil {
			return command{}, fmt.Errorf("%w: %w", errNoPython, err)
		}
		source, err := r.Libraries()
		return command{
			argv: []string{python, "-B", inModule("test/together/testdata/group.py")},
			env:  []string{"PYTHONPATH=" + filepath.Join(source, "clients/python")},
		}, err
	}
}

var kafkaConsumer = sync.OnceValues(func() (command, error) {
	bin, err := proc.BuildProgram(inModule("tools/kafka"), inModule("test/together/testdata/kafka/main.go"))
	return command{argv: []string{bin}}, err
})

// run runs a program until the trial is over.
func (r *reader) run(p program, args []string) {
	c, _ := p.command() // choosePrograms has seen it succeed
	var said testkit.Output
	cmd := exec.CommandContext(r.ctx, c.argv[0], slices.Concat(c.argv[1:], args)...)
	cmd.Env, cmd.Stderr = append(proc.Environment(), c.env...), &said
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	err := errors.Join(inErr, outErr)
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		r.converse(bufio.NewReader(out), in)
		err = cmd.Wait()
	}
	if r.ctx.Err() == nil {
		r.failf("%s has ended: %v\n%s", r.name, err, testkit.Excerpt(said.String()))
	}
}

// converse answers each line when the program may go on.
func (r *reader) converse(out *bufio.Reader, in io.Writer) {
	for {
		line, err := out.ReadString('\n')
		if err != nil {
			return
		}
		var a arrival
		r.decode(line, &a)
		r.handle(a)
		_, _ = io.WriteString(in, "\n") // if it has ended, the next read says so
	}
}
