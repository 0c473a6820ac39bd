//go:build sim

package simulation

import (
	"fmt"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/test/testkit/sim"
)

// restartPause is how long a service manager waits before it starts a process again.
const restartPause = time.Second

// machine runs one process, and starts it again when it has ended.
type machine struct {
	w       *world
	name    string
	main    func()
	far     time.Duration // what its line adds to each way
	disk    *aoftest.MemFS
	place   string // stands for its boot and its data directory
	process *sim.Process
	backAt  time.Time // before which it does not start
	held    bool      // it stays down, and nothing but its operator touches it
}

func (m *machine) running() bool { return m.process != nil && !m.process.Dead() }

// start does nothing if the machine runs, or must stay down.
func (m *machine) start() {
	if m.running() || m.held || time.Now().Before(m.backAt) {
		return
	}
	first := m.process == nil
	m.process = sim.Start(m.name, m.main)
	if first {
		m.mendLine()
	}
}

func (m *machine) mendLine() { sim.Net.SetLine(m.name, m.far, m.w.bandwidth) }

// crash is kill -9 or a power cut. The machine starts again after the time away.
func (m *machine) crash(powerCut bool, away time.Duration) {
	if m.held {
		return
	}
	m.w.noteIndexes()
	if powerCut {
		m.process.PowerOff()
	} else {
		m.process.Kill()
	}
	if m.disk != nil && powerCut {
		m.disk.Crash()
		m.leavePlace()
	} else if m.disk != nil {
		m.disk.Kill()
	}
	m.backAt = time.Now().Add(away)
	time.AfterFunc(away, m.start)
}

func (m *machine) leavePlace() {
	m.w.places++
	m.place = fmt.Sprint(m.name, "/", m.w.places)
}

// hold crashes the machine, and keeps it down until release.
func (m *machine) hold(powerCut bool) {
	m.crash(powerCut, 0)
	m.held = true
}

func (m *machine) release() {
	m.held = false
	m.start()
}

// exit ends the calling process, which is the machine's.
func (m *machine) exit(err error) {
	m.w.note("%s exits: %.400v", m.name, err)
	m.crash(false, restartPause)
	select {}
}

// program is a user's. What its function keeps outside itself is what a real one would store.
type program struct {
	machine
	site   *site
	steady bool // faults may freeze it, but not kill it, because it records what it is told
}

// run starts a program. It is started again after an error, and keeps its goroutines if it returns none.
func (s *site) run(name string, main func(*client.Client) error) *program {
	p := &program{machine: machine{w: s.world, name: name, far: s.roundTrip / 4}, site: s}
	p.main = func() {
		if err := main(s.connect(client.Options{}, s.founders...)); err != nil {
			p.exit(err)
		}
	}
	s.programs = append(s.programs, p)
	p.start()
	return p
}

// runMany starts copies of a program.
func (s *site) runMany(name string, copies int, main func(*client.Client) error) (all []*program) {
	for i := range copies {
		all = append(all, s.run(fmt.Sprint(name, i+1), main))
	}
	return all
}

// every starts a program that does something again and again, for as long as the run lasts.
func (s *site) every(period time.Duration, name string, step func(*client.Client) error) *program {
	return s.run(name, func(c *client.Client) error {
		for ; ; time.Sleep(period) {
			if err := step(c); err != nil {
				s.note("%s: %.300v", name, err)
			}
		}
	})
}
