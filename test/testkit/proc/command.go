package proc

import (
	"fmt"
	"os/exec"
	"strings"
)

// command runs a program to its end. An error has what it printed.
func command(words ...string) error {
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
