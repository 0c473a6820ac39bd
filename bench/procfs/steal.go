package procfs

import (
	"os"
	"strconv"
	"strings"
)

// machineTicks is the time of all cores since the boot, and the part of it that the host has taken.
type machineTicks struct{ all, stolen int64 }

// readMachineTicks returns zeros without /proc.
func readMachineTicks() machineTicks {
	text, _ := os.ReadFile("/proc/stat")
	return parseMachineTicks(string(text))
}

// parseMachineTicks reads the first line up to its eighth number, steal. The ones after it are contained in others.
func parseMachineTicks(text string) (t machineTicks) {
	const steal = 8
	line, _, _ := strings.Cut(text, "\n")
	fields := strings.Fields(line)
	if len(fields) <= steal {
		return t
	}
	for _, field := range fields[1 : steal+1] {
		ticks, _ := strconv.ParseInt(field, 10, 64)
		t.all += ticks
		t.stolen = ticks
	}
	return t
}

// WatchSteal returns a function that tells what percentage of the cores' time the host has taken since this call.
func WatchSteal() func() float64 {
	before := readMachineTicks()
	return func() float64 { return readMachineTicks().stolenPercentSince(before) }
}

func (t machineTicks) stolenPercentSince(before machineTicks) float64 {
	return 100 * float64(t.stolen-before.stolen) / float64(max(t.all-before.all, 1))
}
