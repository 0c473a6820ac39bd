package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"

	"ayder/test/testkit/proc"
)

// The reference server keeps 100 files open, and answers some concurrent appends to more streams with 404.
const appendStreams = 100

// appends has wrk send 64 bytes a request on 64 connections.
func (s *settings) appends() error {
	var spread []string
	for i := range appendStreams {
		spread = append(spread, pathOf(i))
	}
	loads := []struct {
		server, name string
		paths        []string
	}{
		{"ayder", "produce to one partition", []string{"/broker/topics/t/produce?partition=0"}},
		{"ayder", "append to one stream", spread[:1]},
		{"ayder", "append to 100 streams", spread},
		{"reference", "append to one stream", spread[:1]},
		{"reference", "append to 100 streams", spread},
	}[:1+2*len(s.servers())]
	rates := make([][]float64, len(loads))
	for range s.rounds {
		for i, load := range loads {
			err := s.with(load.server, func(server *proc.Server) error {
				if err := writeAll(server.Addr, "PUT", appendStreams, 1, nil); err != nil {
					return err
				}
				rate, err := s.wrk(server.Addr, load.paths)
				rates[i] = append(rates[i], rate)
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	fmt.Fprint(s.out, "| server | 64 connections | requests/s | ÷ produce |\n| --- | --- | ---: | ---: |\n")
	for i, load := range loads {
		s.facts.Add(load.server+" "+load.name, rates[i]...)
		rate := quantile(rates[i], 0.5)
		fmt.Fprintf(s.out, "| %s | %s | %.1f k | %.2f |\n",
			load.server, load.name, rate/1000, rate/quantile(rates[0], 0.5))
	}
	return nil
}

var (
	wrkRate   = regexp.MustCompile(`Requests/sec:\s+([0-9.]+)`)
	wrkFailed = regexp.MustCompile(`Non-2xx|Socket errors`)
)

// wrk goes round the paths, and returns the rate.
func (s *settings) wrk(addr string, paths []string) (float64, error) {
	script := fmt.Sprintf(`local all, at = {}, 0
local headers = {Authorization = "Bearer dev", ["Content-Type"] = "text/plain"}
function init(paths) for i, path in ipairs(paths) do all[i] = wrk.format("POST", path, headers, %q) end end
function request() at = at %% #all + 1; return all[at] end`, message)
	f, err := os.CreateTemp("", "ayder-streams-*.lua")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.WriteString(script); err != nil {
		return 0, err
	}
	args := []string{
		"-t1", "-c64", "--timeout=30s", fmt.Sprintf("-d%.0fs", max(s.duration.Seconds(), 1)), "-s", f.Name(),
		"http://" + addr, "--",
	}
	out, err := exec.Command("wrk", append(args, paths...)...).CombinedOutput()
	found := wrkRate.FindSubmatch(out)
	if err != nil || found == nil || wrkFailed.Match(out) {
		return 0, fmt.Errorf("wrk: %v\n%s", err, out)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}
