package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupRetentionWithoutAUnitIsRefused(t *testing.T) {
	c := Config{GroupRetention: 7 * millisecond}
	if err := c.Resolve(); !strings.Contains(fmt.Sprint(err), "group-retention is 7ms") {
		t.Error(err)
	}
}
