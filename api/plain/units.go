package plain

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"ayder/internal/units"
)

// unitWarning is for a definition with a number that was probably meant in a larger unit, in one of the named fields.
// It is empty if there is none. A number in quotes has its unit, and is never doubted.
func unitWarning(body []byte, names ...string) string {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(bytes.TrimPrefix(body, []byte("\uFEFF")), &fields) // it has been decoded before, or is empty
	for _, name := range names {
		switch n, bare := units.ParseRounded(string(fields[name])); {
		case !bare:
		case strings.HasSuffix(name, "_ms") && units.SuggestsSeconds(n):
			return fmt.Sprintf(
				`%s is in milliseconds, so %d is %v; add the unit that is meant, as in "%[2]ds" or "%[2]dms"`,
				name, n, time.Duration(n)*time.Millisecond)
		case strings.HasSuffix(name, "_bytes") && units.SuggestsLargerUnit(n):
			return fmt.Sprintf(`%s is only %d bytes; add the unit that is meant, as in %[2]dMB or %[2]dB`, name, n)
		}
	}
	return ""
}
