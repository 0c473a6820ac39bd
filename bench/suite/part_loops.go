package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"ayder/bench/peers"
	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/throttle"
)

const loopsAbout = "Synced produce of 64 bytes on one node. With eight partitions every connection goes round all of " +
	"them, so it cannot move to one loop and most requests are forwarded. Disks are limited by a control group, " +
	"which lets a tenth of a second's writes through at once and then stalls. Segments are 256 MiB, so that few " +
	"cells meet the making of a spare, which takes eight writes for each MiB. A cell is messages a second · p99 · " +
	"bytes of log for a message · µs of the server's processor time for a message."

func (l *lab) loopCounts() []int {
	if l.brief {
		return []int{1, 7}
	}
	return []int{1, 2, 4, 7, 15}
}

// limitedWrites is how many writes a second the page's limited disk takes.
const limitedWrites = 3000

// loopsLoad is a row of the table.
type loopsLoad struct{ writes, connections, partitions int }

func (l *lab) loopsLoads() (loads []loopsLoad) {
	if l.brief {
		return []loopsLoad{{0, 64, 1}, {0, 64, 8}, {limitedWrites, 64, 1}, {limitedWrites, 64, 8}}
	}
	for _, writes := range []int{0, limitedWrites, 500} {
		for _, connections := range produceConnections {
			loads = append(loads, loopsLoad{writes, connections, 1}, loopsLoad{writes, connections, 8})
		}
	}
	return loads
}

func (d loopsLoad) columns() []string {
	disk := "free"
	if d.writes > 0 {
		disk = fmt.Sprintf("%d/s", d.writes)
	}
	return []string{disk, strconv.Itoa(d.connections), strconv.Itoa(d.partitions)}
}

func (d loopsLoad) String() string { return strings.Join(d.columns(), " ") }

func loopsServer(n int) string { return fmt.Sprintf("loops-%d", n) }

// runLoops checks that more loops do not make a server slower where the disk is the limit. One server for each number
// of loops runs during a whole round, so that the figures of a row are taken one right after the other. Limited disks
// need root, and are left out without it.
func runLoops(l *lab) (err error) {
	disks, err := throttle.New(l.work, 1)
	if err != nil {
		fmt.Fprintln(l.log, "limited disks are left out:", err)
	} else {
		defer func() { err = errors.Join(err, disks.Close()) }()
	}
	for round := range l.rounds {
		err := l.loopsRound(disks, round)
		for name := range l.servers {
			err = errors.Join(err, l.stop(name), os.RemoveAll(l.dirs[name]))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *lab) loopsRound(disks *throttle.Disks, round int) error {
	for _, n := range l.loopCounts() {
		if err := l.startLoops(n, disks); err != nil {
			return err
		}
	}
	for _, load := range l.loopsLoads() {
		if disks == nil && load.writes > 0 {
			continue
		}
		for _, n := range l.loopCounts() {
			if err := l.loopsCell(loopsServer(n), load, disks, round); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *lab) startLoops(n int, disks *throttle.Disks) error {
	name := loopsServer(n)
	addr, err := testkit.FreeAddr()
	if err != nil {
		return err
	}
	l.dirs[name] = filepath.Join(l.work, name)
	spec := peers.Ayder(name, l.ayder, addr, l.dirs[name], "--backend", "uring", "--loops", strconv.Itoa(n),
		"--segment-bytes", "256MiB")
	p, err := peers.Start(l.ctx, spec, l.out)
	if err != nil {
		return err
	}
	l.servers[name] = p
	// The first write has the next spare made.
	if _, err := l.generate(append(l.target(name), "-c", "1", "-n", "1")); err != nil {
		return err
	}
	if disks != nil {
		return disks.Join(0, p.Pid())
	}
	return nil
}

func (l *lab) loopsCell(server string, load loopsLoad, disks *throttle.Disks, round int) (err error) {
	if err := l.settle(l.work); err != nil {
		return err
	}
	if load.writes > 0 {
		if err := disks.Limit(0, load.writes); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, disks.Limit(0, 0)) }()
	}
	before, err := scrape(l.servers[server].Addr)
	if err != nil {
		return err
	}
	partitions := strconv.Itoa(load.partitions)
	args := []string{"-c", strconv.Itoa(load.connections), "-partitions", partitions, "-topic", "t" + partitions}
	if err := l.once("loops", cell{server, load.String(), args}, round); err != nil {
		return err
	}
	after, err := scrape(l.servers[server].Addr)
	if err != nil {
		return err
	}
	grown := func(name string) float64 { return after[name] - before[name] }
	l.fact(logBytesFact(server, load),
		grown("ayder_log_appended_bytes_total")/max(1, grown("ayder_messages_appended_total")))
	return nil
}

func logBytesFact(server string, load loopsLoad) string {
	return fmt.Sprintf("log bytes %s %v", server, load)
}

// scrape reads a server's metrics.
func scrape(addr string) (map[string]float64, error) {
	r, err := http.Get("http://:dev@" + addr + "/metrics")
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("metrics of %s: %s", addr, r.Status)
	}
	text, err := io.ReadAll(r.Body)
	values := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		values[name], _ = strconv.ParseFloat(value, 64)
	}
	return values, err
}

func reportLoops(l *lab, b *strings.Builder) {
	heading := []string{"disk", "connections", "partitions"}
	for _, n := range l.loopCounts() {
		heading = append(heading, fmt.Sprintf("loops: %d", n))
	}
	var rows [][]string
	for _, load := range l.loopsLoads() {
		rate := func(n int) float64 { return l.find("loops", loopsServer(n), load.String()).requestsPerS }
		if rate(1) == 0 {
			continue
		}
		row := load.columns()
		for _, n := range l.loopCounts() {
			s := l.find("loops", loopsServer(n), load.String())
			row = append(row, fmt.Sprintf("%s · %s · %.0f · %.0f", perSecond(s.requestsPerS),
				result.FormatMicros(s.latency.P99), l.median(logBytesFact(loopsServer(n), load)), s.serverCPU))
		}
		rows = append(rows, append(row, fmt.Sprintf("%.2f", rate(7)/rate(1))))
	}
	table(b, append(heading, "7 to 1"), rows)
	l.errorsNote(b, "loops")
	targets(b, l.loopsTargets())
}

func (l *lab) loopsTargets() (list []target) {
	for _, partitions := range []int{1, 8} {
		load := loopsLoad{limitedWrites, 64, partitions}.String()
		one, seven := l.find("loops", loopsServer(1), load), l.find("loops", loopsServer(7), load)
		list = append(list, target{
			text: "7 loops ÷ 1, " + load, value: ratio(seven.requestsPerS, one.requestsPerS), limit: 0.95, unit: " ×",
			decimal: 2,
		})
	}
	return list
}
