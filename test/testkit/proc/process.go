package proc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"ayder/test/testkit"
)

// Command says how to start a server of any kind.
type Command struct {
	Argv     []string
	Env      []string // the whole environment
	LogFile  string   // output is appended to it; if empty, output is kept in memory and watched for ErrBug
	OwnGroup bool     // a process group of its own, which ^C at the terminal does not reach
}

// Process is a running Command. On Linux it does not outlive this process.
type Process struct {
	cmd     *exec.Cmd
	logFile string
	said    testkit.Output
	done    chan struct{}
}

// Spawn starts a process and does not wait.
func Spawn(c Command) (*Process, error) {
	p := &Process{cmd: exec.Command(c.Argv[0], c.Argv[1:]...), logFile: c.LogFile, done: make(chan struct{})}
	p.cmd.Env = c.Env
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: c.OwnGroup}
	p.cmd.Stdout, p.cmd.Stderr = &p.said, &p.said
	if c.LogFile != "" {
		log, err := os.OpenFile(c.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		defer log.Close() // the child has its own descriptor
		p.cmd.Stdout, p.cmd.Stderr = log, log
	}
	if err := startChild(p.cmd); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // State tells how it ended
		close(p.done)
	}()
	return p, nil
}

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// State waits for the end of the process and tells how it ended.
func (p *Process) State() *os.ProcessState {
	<-p.done
	return p.cmd.ProcessState
}

// ErrEnded is in the error of everything that needs a server that has ended.
var ErrEnded = errors.New("the server has ended")

// Await polls until ok. It fails if the process or ctx ends first.
func (p *Process) Await(ctx context.Context, ok func() bool) error {
	var ended error
	err := testkit.Poll(ctx, func() bool {
		if ok() {
			return true
		}
		if !p.Alive() {
			ended = fmt.Errorf("%w: %v", ErrEnded, p.State())
		}
		return ended != nil
	})
	return cmp.Or(err, ended)
}

// Kill ends the server with SIGKILL and waits until it is gone. Killing one that has ended is fine.
func (p *Process) Kill() error {
	if err := p.SignalIfAlive(syscall.SIGKILL); err != nil {
		return err
	}
	_, err := p.Exit(testkit.HangGuard)
	return err
}

// Terminate asks the server to stop and returns its exit status.
func (p *Process) Terminate(timeout time.Duration) (code int, err error) {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return 0, err
	}
	return p.Exit(timeout)
}

// Signal sends sig to the process.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// SignalIfAlive is Signal, for which a process that has ended is no error.
func (p *Process) SignalIfAlive(sig os.Signal) error {
	if err := p.Signal(sig); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// ErrBug is the error of Exit, and of whatever ends a server, if it has shown a race or has crashed.
var ErrBug = errors.New("the server has a bug")

// Exit waits for the end and returns the exit status, -1 for a signal. A server that has shown a bug is an error
// however it ended: a test that kills its servers, and starts them again, would not notice.
func (p *Process) Exit(timeout time.Duration) (code int, err error) {
	select {
	case <-p.done:
		if p.said.HasBug() {
			err = fmt.Errorf("%w:\n%s", ErrBug, testkit.Excerpt(p.Log()))
		}
		return p.cmd.ProcessState.ExitCode(), err
	case <-time.After(timeout):
		return 0, fmt.Errorf("the server still runs after %v\n%s", timeout, testkit.Excerpt(p.Log()))
	}
}

// Alive reports whether the process has not ended yet.
func (p *Process) Alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Pid is the child's process id; with Wrap it is the wrapper's.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Log is the end of the process's output.
func (p *Process) Log() string {
	if p.logFile == "" {
		return p.said.String()
	}
	text, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-logBytesMax):])
}
