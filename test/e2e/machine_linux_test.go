package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"ayder/internal/uring"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// Machines that a server must start on. The test binary plays one and then becomes the server. GOMAXPROCS stands in for
// the cores: it is also where the runtime puts a container's CPU limit.

// machine has a read-only root, and a working directory in memory.
type machine struct {
	Cores     int
	User      int
	LockedKiB uint64 // ulimit -l
	NoUring   bool   // a seccomp filter forbids it
	Dir       string
}

const machineVariable = "TEST_MACHINE"

// init runs on the main thread, as mount namespaces and filters need.
func init() {
	var m machine
	if json.Unmarshal([]byte(os.Getenv(machineVariable)), &m) == nil {
		m.become(os.Args[1:])
	}
}

func (m machine) become(args []string) {
	must := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	program, err := unix.Open(args[0], unix.O_RDONLY, 0) // the user may not get to it by name
	must(err)
	must(unix.Unshare(unix.CLONE_NEWNS))
	must(unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE,
		&unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY, Propagation: unix.MS_PRIVATE}))
	must(unix.Mount("tmpfs", m.Dir, "tmpfs", 0, ""))
	must(unix.Chdir(m.Dir))
	must(unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: m.LockedKiB << 10, Max: m.LockedKiB << 10}))
	if m.NoUring {
		filter := []unix.SockFilter{
			{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
			{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_IO_URING_SETUP, Jf: 1},
			{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
			{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		}
		prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER,
			uintptr(unsafe.Pointer(&prog)))
		if errno != 0 {
			panic(errno)
		}
	}
	must(unix.Setuid(m.User))
	must(unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)) // a change of user clears it
	must(unix.Exec(fmt.Sprint("/proc/self/fd/", program), args, os.Environ()))
}

// needMachines skips a test where they cannot be played.
func needMachines(t *testing.T) {
	t.Helper()
	proc.NotEmulated(t, "no seccomp")
	if err := uring.Probe(); err != nil {
		t.Skip(err)
	}
	o := machine{Cores: 1, User: ordinaryUser(0), LockedKiB: 8192, NoUring: true}.options(t)
	trial := exec.Command(o.Wrap[0], "/bin/true")
	trial.Env = o.Env
	if out, err := trial.CombinedOutput(); err != nil {
		t.Skipf("needs root with mount namespaces: %v: %.200s", err, out)
	}
}

// ordinaryUser is the n-th user of this test run. Each has its own account of locked memory.
func ordinaryUser(n int) int { return 20_000 + os.Getpid()%200*200 + n }

func (m machine) options(t *testing.T) proc.Options {
	m.Dir = t.TempDir()
	text, _ := json.Marshal(m)
	return proc.Options{
		Dir: "data", Wrap: []string{proc.Self(t)},
		Args: []string{"--loops=0", "--body-bytes=64KiB", "--memory-limit=16GiB"},
		Env:  []string{machineVariable + "=" + string(text), fmt.Sprint("GOMAXPROCS=", m.Cores)},
	}
}

// serve starts a server, has it store a message, and returns what it runs with.
func (m machine) serve(t *testing.T) (s *proc.Server, backend string, loops int) {
	t.Helper()
	s = proc.Run(t, m.options(t))
	c := s.Connect(t)
	testkit.Eventually(t, "the log has room for all loops", func() bool {
		_, err := c.Produce("first", 0, []byte("x"))
		return err == nil
	})
	c.MustFind(t, "first", 0, 0, []byte("x"))
	c.Close()
	mustSay(t, s, "msg=serving")
	said := regexp.MustCompile(`msg=listening .* backend=(\w+) .* loops=(\d+)`).FindStringSubmatch(s.Log())
	loops, _ = strconv.Atoi(said[2])
	t.Logf("%s, %d loops", said[1], loops)
	return s, said[1], loops
}

func TestStartsOnAnyMachine(t *testing.T) {
	testkit.Slow(t)
	needMachines(t)
	for _, cores := range []int{1, 2, 16, 66, 128} {
		for _, user := range []int{0, ordinaryUser(cores)} {
			for _, want := range []string{"uring", "evio"} {
				t.Run(fmt.Sprintf("cores=%d,root=%v,%s", cores, user == 0, want), func(t *testing.T) {
					m := machine{Cores: cores, User: user, LockedKiB: 8192, NoUring: want == "evio"}
					s, backend, loops := m.serve(t)
					// Root shares its account of locked memory with whatever else runs here.
					if user != 0 && (backend != want || (want == "uring" && loops != min(max(cores-1, 1), 64))) {
						t.Errorf("%s with %d loops", backend, loops)
					}
					threads := fmt.Sprintf("\ngo_sched_gomaxprocs_threads %d\n", loops+1+max(2, cores))
					c := s.Connect(t)
					if r, err := c.Get("/metrics"); err != nil || !strings.Contains(string(r.Body), threads) {
						t.Errorf("the metrics lack %q: %v", threads, err)
					}
					c.Close()
					testkit.Must(t, s.Stop())
				})
			}
		}
	}
}

func TestStartsWithLittleLockedMemory(t *testing.T) {
	testkit.Slow(t)
	needMachines(t)
	for i, kib := range []uint64{0, 32, 64, 512} {
		machine{Cores: 16, User: ordinaryUser(150 + i), LockedKiB: kib}.serve(t)
	}
	locked := 0
	for range 3 { // a local cluster
		s, backend, loops := machine{Cores: 8, User: ordinaryUser(160), LockedKiB: 8192}.serve(t)
		locked += ringBytes(t, s)
		if loops != 7 || locked == 0 || locked > 8*mib {
			t.Errorf("%s with %d loops; the rings of all servers take %d bytes", backend, loops, locked)
		}
	}
	t.Logf("three servers have %d KiB of rings", locked>>10)
}

// ringBytes is the size of a server's rings, also on a kernel that does not count them as locked memory.
func ringBytes(t *testing.T, s *proc.Server) (n int) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.Pid()))
	if err != nil {
		t.Skip(err)
	}
	for line := range strings.Lines(string(maps)) {
		var from, to int
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil && strings.Contains(line, "[io_uring]") {
			n += to - from
		}
	}
	return n
}
