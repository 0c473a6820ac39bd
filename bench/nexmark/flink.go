package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// blackhole stands for a topic, and makes Flink discard its rows.
const blackhole = "-"

// jobLimit ends a job that hangs.
const jobLimit = 10 * time.Minute

// jvmFlags choose the collector that takes the least processor time. The compiler's threads must not come and go,
// since their time is subtracted.
var jvmFlags = []string{
	"-XX:+UseParallelGC", "-XX:-UseDynamicNumberOfCompilerThreads", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
}

// flink is a running flink/Runner.java, which ends when its input does.
type flink struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Scanner
	log     testkit.Output
	version string
}

// startFlink fetches the jars and compiles the runner, in dir.
func startFlink(dir, kafka, heap string) (*flink, error) {
	root, err := proc.ModuleRoot()
	if err != nil {
		return nil, err
	}
	source, classPath := filepath.Join(root, "bench/nexmark/flink"), dir+":"+dir+"/jars/*"
	for _, argv := range [][]string{
		{"mvn", "-q", "-B", "-f", source, "dependency:copy-dependencies", "-DoutputDirectory=" + dir + "/jars"},
		// Flink reads the class files of functions, and refuses those of Java 25.
		{"javac", "--release", "21", "-proc:none", "-cp", classPath, "-d", dir, source + "/Runner.java"},
	} {
		if text, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", argv[0], err, text)
		}
	}
	labels := filepath.Join(dir, "labels.csv")
	if err := writeLabels(labels); err != nil {
		return nil, err
	}
	args := slices.Concat(jvmFlags, []string{
		"-Xmx" + heap, "-Djava.io.tmpdir=" + dir, "-cp", classPath, "Runner", source + "/queries.sql", kafka, labels,
	})
	f := &flink{cmd: exec.Command("java", args...), version: flinkVersion(dir)}
	f.cmd.Stderr = &f.log
	in, errIn := f.cmd.StdinPipe()
	out, errOut := f.cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, err
	}
	f.in, f.out = in, bufio.NewScanner(out)
	return f, f.cmd.Start()
}

func writeLabels(file string) error {
	var text []byte
	for key := range int64(labelCount) {
		text = fmt.Appendf(text, "%d,%s\n", key, label(key))
	}
	return os.WriteFile(file, text, 0o644)
}

func flinkVersion(dir string) string {
	prefix := dir + "/jars/flink-runtime-"
	jars, _ := filepath.Glob(prefix + "*.jar")
	java, _ := exec.Command("java", "--version").Output()
	jvm, _, _ := strings.Cut(string(java), "\n")
	return "Flink " + strings.TrimSuffix(strings.TrimPrefix(strings.Join(jars, " "), prefix), ".jar") + " on " + jvm
}

// run returns the cost of a job that writes a query's rows to a topic.
func (f *flink) run(q query, topic string) (cost, error) {
	hang := time.AfterFunc(jobLimit, func() { _ = f.cmd.Process.Kill() })
	defer hang.Stop()
	_, err := fmt.Fprintln(f.in, q.name, topic, q.key)
	if err := errors.Join(err, f.await("running")); err != nil {
		return cost{}, err
	}
	m := startMeter(f.cmd.Process.Pid, withoutCompiler)
	if err := f.await("finished"); err != nil {
		return cost{}, err
	}
	return m.stop()
}

func (f *flink) await(line string) error {
	if f.out.Scan() && f.out.Text() == line {
		return nil
	}
	f.stop()
	return fmt.Errorf("got %q instead of %q:\n%s", f.out.Text(), line, f.log.String())
}

func (f *flink) stop() {
	_ = f.cmd.Process.Kill() // it may have ended
	_ = f.cmd.Wait()
}

// withoutCompiler is a JVM's processor time without that of its JIT compiler. Flink generates new classes for each
// job, and compiling those is a cost that a job which runs for days does not have.
func withoutCompiler(pid int) (time.Duration, error) {
	all, errAll := procfs.CPU(pid)
	compiler, err := procfs.RunTimeOf(pid, "CompilerThre")
	return time.Duration((all.UserS+all.SystemS)*float64(time.Second)) - compiler, errors.Join(errAll, err)
}
