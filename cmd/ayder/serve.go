package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"

	"ayder/internal/permission"
	"ayder/server"
	"ayder/server/config"
)

// process is the serve command: what a node needs of the process that it runs in.
type process struct {
	log      *logQueue
	hangups  chan os.Signal // buffers a SIGHUP that arrives during startup, until there is something to reload
	heap     heap
	stopping atomic.Bool // set by the first SIGTERM or SIGINT
}

// serve runs a server until SIGTERM or SIGINT, and returns the exit status.
func serve(args []string) int {
	p := &process{hangups: make(chan os.Signal, 1)}
	signal.Notify(p.hangups, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // whoever read our log may be gone: that must not end the server
	c, err := config.Parse(args, os.Getenv)
	if errors.Is(err, config.ErrHelp) {
		return report(config.Help(os.Stdout))
	}
	p.log = newLogQueue(&c, os.Stderr)
	defer p.log.flush()
	if err != nil {
		err = server.SettingsError{Err: err}
	} else if err = p.run(c); err == nil {
		return 0
	}
	fmt.Fprintln(p.log, "ayder:", err)
	if errors.As(err, new(server.SettingsError)) {
		return exitSettings
	}
	return 1
}

func (p *process) run(c config.Config) error {
	logUnusedVariables(p.log.logger) // first: a mistyped variable may be why the settings do not fit
	s, err := server.Open(server.Options{
		Config: c, Logger: p.log.logger, Version: version, Revision: commit(),
		Fatal: p.fatal, Restart: p.restart, BeforeReplay: p.tuneRuntime,
		MemoryBytes: server.MachineMemory(), MemoryHeld: p.heap.held.Load,
	})
	if err != nil {
		return permission.Explain(err, c.DataDir, c.Backup.To)
	}
	p.handleSignals(s, &c)
	return s.Serve()
}

func logUnusedVariables(logger *slog.Logger) {
	links, unknown := config.Unused(os.Environ())
	if len(links) > 0 {
		logger.Info("ignoring service link variables set by Kubernetes or Docker", "variables", links)
	}
	for _, w := range unknown {
		logger.Warn(w)
	}
}

// handleSignals drains on the first SIGTERM or SIGINT, and reloads tokens and other files on SIGHUP. Further stop
// signals are ignored: a terminal and a supervisor may both send one, and SIGKILL is there for an immediate exit. It
// runs until the process exits, because an unhandled signal could kill the process while the log is being closed.
func (p *process) handleSignals(s *server.Server, c *config.Config) {
	stops := make(chan os.Signal, 4)
	signal.Notify(stops, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		for range p.hangups {
			s.Reload()
		}
	}()
	go func() {
		sig := <-stops
		p.stopping.Store(true)
		p.log.logger.Info("stopping: finishing open requests first",
			"signal", sig.String(), "timeout", c.ShutdownTimeout)
		go s.Stop()
		for sig := range stops {
			p.log.logger.Info("already stopping: SIGKILL exits immediately and loses no write acknowledged as durable",
				"signal", sig.String())
		}
	}()
}

// fatal is server.Options.Fatal.
func (p *process) fatal(err error) {
	p.log.logger.Error("fatal cluster error, shutting down", "error", err)
	p.log.flush()
	os.Exit(1)
}

// restart is server.Options.Restart. It starts the program over in its process.
func (p *process) restart() error {
	path, err := os.Executable()
	if err != nil {
		return fmt.Errorf("restart the node: %w", err)
	}
	p.log.flush()
	if p.stopping.Load() { // the new program would not know, and would continue to serve
		return errors.New("restart the node: the server is stopping")
	}
	signal.Ignore(syscall.SIGHUP) // unlike a handler, this lasts until the new program has its own
	defer signal.Notify(p.hangups, syscall.SIGHUP)
	return fmt.Errorf("restart the node: %w", syscall.Exec(path, os.Args, os.Environ()))
}

// tuneRuntime gives every loop its own processor, in addition to those for background work, so a loop that returns from
// the kernel always finds one free. A cluster node gets one more for the log's writes, which spends most of its time in
// the kernel. Another is for the threads of queries and pipelines, which hold on to theirs while the kernel runs other
// threads. The collector has almost nothing to do.
func (p *process) tuneRuntime(c *config.Config) {
	inKernel := c.Loops
	if c.HA != nil {
		inKernel++
	}
	runtime.GOMAXPROCS(inKernel + 1 + max(2, runtime.GOMAXPROCS(0)))
	p.heap.start(c)
}
