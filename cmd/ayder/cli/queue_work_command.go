package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	ayder "ayder/client"
)

const (
	tailBytes      = 200      // of a command's error output: with its exit status, what fits a dead letter's reason
	envKeyBytesMax = 64 << 10 // a Kafka client can write keys that no environment holds
)

// jobCommand is the program that a worker runs for each job.
type jobCommand struct {
	argv         []string
	envelope     bool
	timeout      time.Duration
	rejectStatus uint8
}

// execute runs the command until it exits, times out or ctx ends. The state is nil if it could not be started.
func (c *jobCommand) execute(ctx context.Context, j *ayder.Job, out Streams) (*os.ProcessState, error) {
	input, err := c.input(j)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var said tail
	cmd := exec.CommandContext(ctx, c.argv[0], c.argv[1:]...)
	cmd.Env = append(cmd.Environ(), c.environment(j)...)
	cmd.Stdin = input
	cmd.Stdout = out.Out
	cmd.Stderr = io.MultiWriter(&said, out.Err)
	// In a process group of its own, the command is spared the terminal's ^C, and can be ended with its children.
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, killAfter
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if c.timeout > 0 {
		defer time.AfterFunc(c.timeout, func() { cancel(fmt.Errorf("timed out after %v", c.timeout)) }).Stop()
	}
	err = cmd.Wait()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // it has succeeded, and left a child running
		return cmd.ProcessState, nil
	}
	if ctx.Err() != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // there is usually nobody left
		err = context.Cause(ctx)
	}
	if words := strings.Fields(strings.ToValidUTF8(string(said), "")); len(words) > 0 {
		err = fmt.Errorf("%w: %s", err, strings.Join(words, " "))
	}
	return cmd.ProcessState, err
}

func (c *jobCommand) input(j *ayder.Job) (io.Reader, error) {
	if !c.envelope {
		return bytes.NewReader(j.Value), nil
	}
	var m message
	if err := json.Unmarshal(j.JSON, &m); err != nil {
		return nil, err
	}
	line := new(bytes.Buffer)
	return line, m.writeJSON(line, j.Topic, false)
}

func (c *jobCommand) environment(j *ayder.Job) []string {
	key := string(j.Key)
	if len(key) > envKeyBytesMax || strings.ContainsRune(key, 0) {
		key = ""
	}
	return []string{
		"AYDER_JOB_TOPIC=" + j.Topic, "AYDER_JOB_GROUP=" + j.Group, "AYDER_JOB_KEY=" + key,
		fmt.Sprint("AYDER_JOB_PARTITION=", j.Partition), fmt.Sprint("AYDER_JOB_OFFSET=", j.Offset),
		fmt.Sprint("AYDER_JOB_ATTEMPT=", j.Attempt), "AYDER_JOB_ID=" + j.ID,
	}
}

// tail keeps the last tailBytes that were written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p[max(0, len(p)-tailBytes):]...)
	*t = (*t)[max(0, len(*t)-tailBytes):]
	return len(p), nil
}
