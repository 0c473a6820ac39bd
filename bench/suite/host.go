package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// host describes the machine and the programs. What cannot be found out is left out.
func (l *lab) host() map[string]string {
	facts := map[string]string{
		"ayder":       firstLine(output(l.ayder, "version")),
		"kernel":      firstLine(contents("/proc/sys/kernel/osrelease")),
		"processor":   field(contents("/proc/cpuinfo"), "model name") + ", " + cores(runtime.NumCPU()),
		"memory":      field(contents("/proc/meminfo"), "MemTotal"),
		"file system": firstLine(output("findmnt", "-n", "-o", "FSTYPE", "-T", l.out)),
		"node flags":  strings.Join(l.nodeFlags, " "),
		"wrk":         wrkVersion(l.wrk),
		"redis":       firstLine(output(l.redis, "--version")),
		"nats":        firstLine(output(l.nats, "--version")),
		"kafka":       kafkaVersion(l.kafka),
	}
	for i, program := range l.builds {
		facts[buildName(i)] = describeBuild(program)
	}
	maps.DeleteFunc(facts, func(_, text string) bool { return text == "" })
	return facts
}

// kafkaVersion names the broker's jar and the JVM.
func kafkaVersion(jars string) string {
	found, _ := filepath.Glob(filepath.Join(jars, "kafka_*.jar"))
	if len(found) == 0 {
		return ""
	}
	return filepath.Base(found[0]) + ", " + firstLine(output("java", "--version"))
}

// wrkVersion ignores the exit code, which is 1 after -v.
func wrkVersion(program string) string {
	text, _ := exec.Command(program, "-v").Output()
	version, _, _ := strings.Cut(firstLine(string(text)), " Copyright")
	return version
}

// output is what a program prints, "" if it cannot be run.
func output(program string, args ...string) string {
	if program == "" {
		return ""
	}
	text, err := exec.Command(program, args...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// contents is a file's text, "" if it cannot be read.
func contents(name string) string {
	text, err := os.ReadFile(name)
	if err != nil {
		return ""
	}
	return string(text)
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSpace(line)
}

// field finds "NAME : value" at the beginning of a line.
func field(text, name string) string {
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func cores(n int) string {
	if n == 1 {
		return "1 core"
	}
	return fmt.Sprint(n, " cores")
}
