//go:build sim

// Package sim gives a program that tools/simulate has built simulated processes and a simulated network, and seeds it
// from AYDER_TEST_SEED. Only one goroutine runs at a time, and none is preempted, so nothing here needs a lock.
package sim

import (
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"time"
	_ "unsafe" // for go:linkname

	"ayder/test/testkit/simnet"
)

// These are in tools/simulate/runtime.go.txt. Named this way, vet and staticcheck can read the package without that.

//go:linkname start runtime.simStart
func start(seed uint64, onWake func(process any))

//go:linkname enter runtime.simEnter
func enter(process any)

//go:linkname current runtime.simCurrent
func current() any

// Seed decides everything in the run.
var Seed = readSeed()

func readSeed() uint64 {
	text := os.Getenv("AYDER_TEST_SEED")
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil && text != "" {
		panic(fmt.Sprint("AYDER_TEST_SEED: ", err))
	}
	return seed
}

func init() {
	if runtime.GOMAXPROCS(0) != 1 {
		panic("set GOMAXPROCS=1: otherwise it is chance which pools the initializers fill")
	}
	start(Seed, func(p any) { p.(*Process).awaitCore() })
	var key [32]byte
	copy(key[:], strconv.FormatUint(Seed, 10))
	cryptorand.Reader = rand.NewChaCha8(key)
	connect(dial, listen)
}

// Process is one run of a program on a machine: a goroutine, and all that it starts.
type Process struct {
	Machine string

	host        *simnet.Host
	frozenUntil time.Time
	dead        bool
	lateOneIn   int
	lateMax     time.Duration
}

// outside stands for the goroutines of no process.
var outside = &Process{Machine: "test", host: Net.Boot("test")}

// Start runs main as a new process. A machine has one at a time.
func Start(machine string, main func()) *Process {
	p := &Process{Machine: machine, host: Net.Boot(machine)}
	p.Go(main)
	return p
}

// Current returns the caller's process.
func Current() *Process {
	if p, is := current().(*Process); is {
		return p
	}
	return outside
}

// Outside starts a goroutine that belongs to no process, and so outlives the caller's.
func Outside(f func()) {
	go func() {
		enter(nil)
		f()
	}()
}

// Go starts a goroutine in the process.
func (p *Process) Go(f func()) {
	Outside(func() {
		p.awaitCore()
		enter(p)
		f()
	})
}

// awaitCore holds a goroutine of the process that has just been woken. A dead one stays here, and so does its memory.
func (p *Process) awaitCore() {
	if p.lateOneIn > 0 && rand.N(p.lateOneIn) == 0 {
		time.Sleep(rand.N(p.lateMax))
	}
	for p.Frozen() {
		time.Sleep(time.Until(p.frozenUntil))
	}
	if p.dead {
		select {}
	}
}

// Freeze is SIGSTOP, and SIGCONT after d.
func (p *Process) Freeze(d time.Duration) {
	if until := time.Now().Add(d); until.After(p.frozenUntil) {
		p.frozenUntil = until
	}
}

// Frozen reports whether the process is stopped now.
func (p *Process) Frozen() bool { return !p.frozenUntil.IsZero() && time.Now().Before(p.frozenUntil) }

// Starve makes one wake-up in so many late by less than most, as on a busy machine. With 0 none is.
func (p *Process) Starve(oneIn int, most time.Duration) { p.lateOneIn, p.lateMax = oneIn, most }

// Kill is kill -9. If the caller is of the process, it goes on until it blocks.
func (p *Process) Kill() {
	p.dead = true
	p.host.Kill()
}

// PowerOff is Kill, of which the peers hear nothing.
func (p *Process) PowerOff() {
	p.dead = true
	p.host.PowerOff()
}

// Dead reports whether the process has been killed.
func (p *Process) Dead() bool { return p.dead }

// Conns counts the connections that the process has open.
func (p *Process) Conns() int { return p.host.Conns() }
