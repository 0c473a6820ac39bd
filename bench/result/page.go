package result

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// Origin tells a page's reader which build was measured beside which peer, when, and on what.
func Origin(program, peer string) string {
	version, _ := exec.Command(program, "version").Output()
	ayder, _, _ := strings.Cut(string(version), "\n")
	cpuInfo, _ := os.ReadFile("/proc/cpuinfo")
	processor := runtime.GOARCH
	if m := regexp.MustCompile(`model name\s*: (.+)`).FindSubmatch(cpuInfo); m != nil {
		processor = string(m[1])
	}
	return fmt.Sprintf("%s and %s. Measured on %s, on %s, %d cores.",
		ayder, peer, time.Now().Format(time.DateOnly), processor, runtime.NumCPU())
}

// WithCommas groups the digits of a count in threes.
func WithCommas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", WithCommas(n/1000), n%1000)
}
