package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// goRelease is the only release of Go whose runtime the edits are known to fit. The decision on the simulation, in
// docs/decisions, says how to move to another.
const goRelease = "go1.27"

//go:embed runtime.go.txt
var runtimeFile string

const netFile = `package net

import (
	"context"
	_ "unsafe" // for go:linkname
)

var (
	simDial   func(ctx context.Context, address string) (Conn, error)
	simListen func(address string) (Listener, error)
)

//go:linkname simConnect
func simConnect(dial func(context.Context, string) (Conn, error), listen func(string) (Listener, error)) {
	simDial, simListen = dial, listen
}
`

// Addresses differ from run to run, so they must not decide a map's order. The high bits count only in large maps.
const mapsFile = `package maps

import (
	"internal/abi"
	"unsafe"
)

func simHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	return simMask(typ, typ.Hasher(key, seed))
}

func simMask(typ *abi.MapType, hash uintptr) uintptr {
	if typ.Key.Pointers() && typ.Key.Kind() != abi.String {
		return hash >> 32 << 32
	}
	return hash
}
`

var (
	hasherCall = regexp.MustCompile(`([a-z.]+)\.Hasher\(`)
	wordHash   = regexp.MustCompile(`hash = (memHash64.*)`) // keys of one word, such as pointers, bypass the Hasher
)

// edit replaces a text that occurs once in a file.
type edit struct{ file, old, new string }

// goEdits change the standard library. In the new text, a $ stands for the old.
var goEdits = []edit{
	// The whole program runs in one synctest bubble, and its initializers see the bubble's first instant.
	{"runtime/proc.go", "fn := main_main", "fn := simMain"},
	{"runtime/synctest.go", "bubble.now = synctestBaseTime", "bubble.now = simEpoch * 1e9"},
	{"runtime/time.go", "return time_now()", "return simEpoch, 0, 0"},

	// Randomness follows from the seed: maps, math/rand, select, and the order of simultaneous timers.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); $"},
	{"runtime/rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(bootstrapRand())"},
	{"runtime/rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = bootstrapRand()"},
	{"runtime/rand.go", "func rand() uint64 {", "$ if getg().bubble != nil { return simRand() }"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	{"runtime/time.go", "t.rand = cheaprand()", ""}, // select comes here in the order of its channels' addresses
	{"runtime/time.go", "lockInit(&t.mu, lockRankTimer)", "$; t.rand = rand32()"},

	// Real time decides nothing: no preemption, no starving mutex, and garbage collection only while all are blocked.
	{"runtime/proc.go", "func retake(now int64) uint32 {", "$ if simRunning { return 0 }"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$ if simRunning { return time_runtimeNano() }"},
	{"runtime/mgc.go", "if poolcleanup != nil {", "if false {"},
	{"runtime/mgc.go", "func GC() {", "$ if getg().bubble != nil { simWantsGC = true; timeSleep(1); return }"},
	{"runtime/mgc.go", "func (t gcTrigger) test() bool {", "$ if t.kind != gcTriggerCycle { return false }"},
	{"runtime/synctest.go", "waitReasonSynctestRun, traceBlockSynctest, 0)", "$; simCollect()"},

	// Where hundreds of goroutines wake at once, their order depends on the count of turns, and on all that is queued.
	// So the collector's goroutines are not counted, and the scavenger, which wakes by real time, sleeps on.
	{"runtime/proc.go", "mp.p.ptr().schedtick++", "if gp.bubble != nil { $ }"},
	{"runtime/mgcscavenge.go", "func (s *scavengerState) wake() {", "$ if simRunning { return }"},

	// One thread is enough, and each hand-over to another would wait for the kernel's scheduler.
	{"runtime/proc.go", "func LockOSThread() {", "$ if simRunning { return }"},

	// A goroutine belongs to the simulated process of the goroutine, or of the timer, that has started it.
	{"runtime/runtime2.go", "bubble  *synctestBubble", "$; simProcess any"},
	{"runtime/proc.go", "newg.ancestors = saveAncestors(callergp)", "$; newg.simProcess = callergp.simProcess"},
	{"runtime/time.go", "rand    uint32", "simProcess any; $"},
	{"runtime/time.go", "t.modify(when, period, f, arg, 0)", "t.simProcess = getg().simProcess; $"},
	{"runtime/time.go", "gp.bubble = bubble", "$; gp.simProcess = t.simProcess"},
	{"runtime/proc.go", "mcall(park_m)", "$; if gp.simProcess != nil { simWoken(gp, reason) }"},

	// All of TCP is simulated, also that of other people's clients. So nothing reaches a real socket.
	{
		"net/dial.go", "address string) (Conn, error) {\n\tctx, cancel := d.dialCtx(ctx)\n\tdefer cancel()",
		"$; if true { return simDial(ctx, address) }",
	},
	{
		"net/dial.go", "Listen(ctx context.Context, network, address string) (Listener, error) {",
		"$ if true { return simListen(address) }",
	},
}

// overlay holds the texts that a build sees in the place of files, by their absolute paths.
type overlay map[string]string

// checkGo refuses a release whose runtime may do what the edits know nothing of, even if they all apply.
func checkGo(version string) error {
	if version == goRelease || strings.HasPrefix(version, goRelease+".") {
		return nil
	}
	return fmt.Errorf("the simulation edits the runtime of %s.x, and this is %s: put such a go first in PATH. "+
		"The server and go test ./... need no particular release", goRelease, version)
}

// goOverlay makes a program deterministic. src is the source of the standard library.
func goOverlay(src string) (overlay, error) {
	o := overlay{}
	paths, err := filepath.Glob(filepath.Join(src, "internal/runtime/maps/*.go"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		text, err := o.read(path)
		if err != nil {
			return nil, err
		}
		text = hasherCall.ReplaceAllString(text, "simHash($1, ")
		o[path] = wordHash.ReplaceAllString(text, "hash = simMask(typ, $1)")
	}
	o[filepath.Join(src, "internal/runtime/maps/sim.go")] = mapsFile
	o[filepath.Join(src, "runtime/sim.go")] = runtimeFile
	o[filepath.Join(src, "net/sim.go")] = netFile
	for _, e := range goEdits {
		e.new = strings.Replace(e.new, "$", e.old, 1)
		if err := o.apply(src, e); err != nil {
			return nil, fmt.Errorf("an edit in tools/simulate/overlay.go does not fit this Go: %w", err)
		}
	}
	return o, nil
}

func (o overlay) read(path string) (string, error) {
	if text, changed := o[path]; changed {
		return text, nil
	}
	content, err := os.ReadFile(path)
	return string(content), err
}

// apply edits a file below dir.
func (o overlay) apply(dir string, e edit) error {
	path := filepath.Join(dir, e.file)
	text, err := o.read(path)
	if err != nil {
		return err
	}
	if n := strings.Count(text, e.old); n != 1 {
		return fmt.Errorf("%s has this text %d times, and not once:\n%s", e.file, n, e.old)
	}
	o[path] = strings.Replace(text, e.old, e.new, 1)
	return nil
}

// write stores the texts in dir, and returns the argument of go build's -overlay.
func (o overlay) write(dir string) (string, error) {
	replace := map[string]string{}
	for path, text := range o {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".txt"))
		if err := os.WriteFile(replace[path], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, list, 0o644)
}
