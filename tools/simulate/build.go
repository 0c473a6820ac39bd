package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// binary is a package's tests, built for the simulation.
type binary struct {
	*options
	root  string // of the module
	path  string
	reach *reach // nil without -reach
}

// build compiles into scratch. The first build takes minutes, because every package depends on the runtime.
func build(o *options, scratch string) (*binary, error) {
	var env struct{ GOVERSION, GOROOT, GOMOD, GOMODCACHE string }
	text, err := exec.Command("go", "env", "-json").Output()
	if err == nil {
		err = json.Unmarshal(text, &env)
	}
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	if err := checkGo(env.GOVERSION); err != nil {
		return nil, err
	}
	if strings.HasPrefix(env.GOROOT, env.GOMODCACHE+string(filepath.Separator)) {
		return nil, fmt.Errorf("go allows no overlay on a toolchain that it has downloaded itself: "+
			"copy %s elsewhere, and put the copy's bin first in PATH", env.GOROOT)
	}
	b := &binary{options: o, root: filepath.Dir(env.GOMOD), path: filepath.Join(scratch, "test"+o.plant)}
	files, err := goOverlay(filepath.Join(env.GOROOT, "src"))
	if err == nil && o.plant != "" {
		err = files.plant(b.root, o.plant)
	}
	if err == nil && o.pkg == simulationPackage {
		err = files.varyLimits(b.root)
	}
	if err == nil && o.measure {
		b.reach, err = files.measure(b.root)
	}
	if err != nil {
		return nil, err
	}
	list, err := files.write(scratch)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("go", "test", "-c", "-trimpath", "-vet=off", "-tags", "sim,"+o.tags, "-overlay", list,
		"-p", fmt.Sprint(o.cores), "-o", b.path, "./"+o.pkg)
	cmd.Dir, cmd.Env = b.root, append(os.Environ(), "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("the build fails: %w\n%s", err, said)
	}
	return b, nil
}

// tests lists those whose names match.
func (b *binary) tests(pattern *regexp.Regexp) ([]string, error) {
	list, err := b.command("-test.list", "^Test").Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests: %w", err)
	}
	names := slices.DeleteFunc(strings.Fields(string(list)), func(name string) bool {
		return !pattern.MatchString(name)
	})
	if len(names) == 0 {
		return nil, fmt.Errorf("no test of %s matches %s", b.pkg, pattern)
	}
	return names, nil
}

// command has an environment of its own, so that no variable of the caller's can change a run.
func (b *binary) command(args ...string) *exec.Cmd {
	cmd := exec.Command(b.path, args...)
	cmd.Dir = filepath.Join(b.root, b.pkg)
	cmd.Env = []string{
		"GOMAXPROCS=1", "TZ=UTC", "AYDER_TEST_ALL=1", "SIM_FOR=" + b.length.String(), fmt.Sprint("SIM_NODES=", b.nodes),
		"SIM_WORK=" + b.work, "SIM_FAULTS=" + b.faults,
	}
	return cmd
}
