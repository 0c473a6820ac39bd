package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/test/testkit"
)

const historyAbout = "The events are an hour of GitHub's public timeline, from " +
	"[GH Archive](https://www.gharchive.org), repeated to 500 MiB; no block or batch is long enough to see one " +
	"twice. All servers get the same Kafka requests: zstd batches of 16 events for 8 of 64 partitions, and one event " +
	"for a quiet topic. Ayder then gets filler, because it leaves its newest segments alone, and is restarted. Disk " +
	"is the segments that hold events, with ayder's index files. Before each replay the server's files are dropped " +
	"from the page cache, but for indexes that it has mapped. One connection fetches, and decompresses what Kafka " +
	"sends. The first round is not counted. The producer sends 5,000 messages of 64 bytes a second."

const (
	historyPart   = "history"
	historyBytes  = 500 * mib
	fillerMiB     = 200             // three segments, so that both checkpoints are past the events
	scrubPause    = 4 * time.Second // longer than the pauses in the check of old segments that follows a start
	compressedMax = 10 * time.Minute

	release       = "0.2.0"
	uncompressed  = "ayder uncompressed"
	compressed    = "ayder compressed"
	rewritingLoad = "5 k/s while compressing"
)

var historyServers = []string{release, uncompressed, compressed, kafka}

// archive is a server that holds the history.
type archive struct {
	name, addr string // of Kafka's protocol
	pid        int
	files      []string // that hold the events
}

func runHistory(l *lab) error {
	if l.events == "" {
		fmt.Fprintln(l.log, "there is no file of events, so history is left out")
		return nil
	}
	h, err := newHistory(l.events, int64(historyBytes/l.shrink))
	if err != nil {
		return err
	}
	l.fact("history MiB", float64(h.replays[0].bytes+h.replays[2].bytes)/mib)
	defer func() {
		if g := l.groups[kafka]; g != nil {
			_ = peers.KillAll(g.peers) // see withKafka
		}
	}()
	var all []*archive
	for _, name := range historyServers {
		a := &archive{name: name}
		switch {
		case name == kafka && l.kafka == "", name == release && len(l.builds) < 2:
			continue
		case name == kafka:
			err = a.fillKafka(l, h)
		default:
			err = a.fillAyder(l, h)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.fact("history disk "+name, sizeOfFiles(a.files)/mib)
		all = append(all, a)
	}
	for round := -1; round < l.rounds && err == nil; round++ {
		for _, a := range all {
			err = errors.Join(err, l.ctx.Err(), a.replay(l, h, round))
		}
	}
	return err
}

func (a *archive) fillKafka(l *lab, h *history) error {
	if err := l.start(kafka); err != nil {
		return err
	}
	broker := l.groups[kafka].peers[0]
	a.addr, a.pid = broker.Addr, broker.Pid()
	err := h.write(a.addr, a.pid)
	a.files, _ = filepath.Glob(filepath.Join(l.dirs[kafka], "*", "[^_]*", "*.log")) // its own topics begin with _
	return err
}

func (a *archive) fillAyder(l *lab, h *history) error {
	l.dirs[a.name] = filepath.Join(l.work, fileName(a.name))
	if err := a.restart(l, "off"); err != nil {
		return err
	}
	if err := errors.Join(h.write(a.addr, a.pid), l.awaitIdleFiles(l.dirs[a.name])); err != nil {
		return err
	}
	segments, _ := filepath.Glob(filepath.Join(l.dirs[a.name], "*.aof"))
	for _, name := range segments {
		a.files = append(a.files, name, strings.TrimSuffix(name, "aof")+"idx")
	}
	if err := l.runUnmeasured(l.target(a.name), "-c 1 -size %d -n %d", mib, fillerMiB); err != nil {
		return err
	}
	if a.name == compressed {
		return a.compress(l, sizeOfFiles(segments))
	}
	defer a.awaitNoReads(scrubPause)
	return a.restart(l, "off")
}

// restart starts ayder with an age for compression, which the release does not know.
func (a *archive) restart(l *lab, compressAfter string) (err error) {
	if l.isRunning(a.name) {
		err = l.stop(a.name)
	}
	addr, httpErr := testkit.FreeAddr()
	kafkaAddr, kafkaErr := testkit.FreeAddr()
	if err = errors.Join(err, httpErr, kafkaErr); err != nil {
		return err
	}
	program, flags := l.builds[0], slices.Concat(l.nodeFlags, []string{"--kafka-listen", kafkaAddr})
	if a.name != release {
		program, flags = l.ayder, append(flags, "--compress-after", compressAfter)
	}
	p, err := peers.Start(l.ctx, peers.Ayder(fileName(a.name), program, addr, l.dirs[a.name], flags...), l.out)
	if err == nil {
		l.servers[a.name] = p
		a.addr = kafkaAddr
		a.pid = p.Pid()
	}
	return err
}

// compress measures a producer until so many bytes of segments are compressed, and then without compression.
func (a *archive) compress(l *lab, bytes float64) error {
	const writes = "-c 64 -rate 5000"
	if err := a.restart(l, "1s"); err != nil {
		return err
	}
	begin, rounds := time.Now(), 0
	for done := 0.0; done < bytes; rounds++ {
		err := l.measureAndRecord(historyPart, newCell(a.name, rewritingLoad, writes), rounds)
		metrics, scrapeErr := scrape(l.firstAddr(a.name))
		done = metrics["ayder_log_compressed_original_bytes"]
		if err = errors.Join(err, scrapeErr); err != nil || time.Since(begin) > compressedMax {
			return errors.Join(fmt.Errorf("%.0f of %.0f bytes were compressed", done, bytes), err)
		}
	}
	l.fact("history compressed MiB/s", bytes/mib/time.Since(begin).Seconds())
	err := a.restart(l, "off")
	a.awaitNoReads(scrubPause)
	for round := 0; round < min(rounds, 10) && err == nil; round++ {
		err = l.measureAndRecord(historyPart, newCell(a.name, aloneLoad, writes), round)
	}
	return err
}

func (a *archive) replay(l *lab, h *history, round int) error {
	for _, want := range h.replays {
		a.awaitNoReads(100 * time.Millisecond)
		if err := evict(l.dirs[a.name]); err != nil {
			return err
		}
		r, err := fetchAll(a.addr, a.pid, want.topic, want.partitions)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", a.name, want.load, err)
		}
		if r.Messages != want.messages {
			return fmt.Errorf("%s, %s: %d of %d messages", a.name, want.load, r.Messages, want.messages)
		}
		if round >= 0 {
			l.fact(historyFact("ms", a.name, want.load), 1000*r.ElapsedS)
			l.fact(historyFact("read", a.name, want.load), float64(r.Server.ReadBytes)/float64(want.bytes))
		}
	}
	return nil
}

// awaitNoReads waits until the server has read nothing for a while.
func (a *archive) awaitNoReads(pause time.Duration) {
	for before := int64(-1); ; time.Sleep(pause) {
		read, _ := procfs.DiskBytes(a.pid)
		if read == before {
			return
		}
		before = read
	}
}

func historyFact(what, server, load string) string {
	return "history " + what + " " + server + ", " + load
}

func sizeOfFiles(names []string) (bytes float64) {
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			bytes += float64(info.Size())
		}
	}
	return bytes
}

func reportHistory(l *lab, b *strings.Builder) {
	of := func(what, server, load string) float64 { return l.median(historyFact(what, server, load)) }
	used := func(server string) float64 { return l.median("history disk " + server) }
	var rows [][]string
	for _, server := range historyServers {
		row := []string{server, number(used(server))}
		for _, load := range []string{quietLoad, partitionLoad, topicLoad} {
			row = append(row, number(of("ms", server, load)), number(of("read", server, load)))
		}
		rows = append(rows, row)
	}
	const ms, read = ", ms", "read ÷ its bytes"
	table(b, []string{"server", "disk MiB", quietLoad + ms, read, partitionLoad + ms, read, topicLoad + ms, read}, rows)
	p99 := func(load string) float64 { return l.find(historyPart, compressed, load).latency.P99 / 1000 }
	fmt.Fprintf(b, "%s MiB of events. Segments were compressed at %s MiB/s. The producer's p99 was %s ms meanwhile, "+
		"and %s ms without.\n\n", number(l.median("history MiB")), number(l.median("history compressed MiB/s")),
		number(p99(rewritingLoad)), number(p99(aloneLoad)))
	var list []target
	atMost := func(text string, value, limit float64) {
		list = append(list, target{text: text, value: value, limit: limit, atMost: true, decimal: 2})
	}
	for _, s := range []string{uncompressed, compressed} {
		atMost(s+", "+quietLoad+": "+read, of("read", s, quietLoad), 3)
		atMost(s+", "+partitionLoad+": "+read, of("read", s, partitionLoad), 3)
		atMost(s+", "+topicLoad+": time ÷ "+release, ratio(of("ms", s, topicLoad), of("ms", release, topicLoad)), 1)
	}
	atMost("disk ÷ uncompressed", ratio(used(compressed), used(uncompressed)), 0.25)
	atMost("p99 while compressing ÷ without", ratio(p99(rewritingLoad), p99(aloneLoad)), 1.5)
	targets(b, list)
	l.errorsNote(b, historyPart)
}
