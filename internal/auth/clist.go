package auth

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// cToken is secret[@rate:burst:daily]. The C program also accepts fewer numbers, but then the password Summer@2024
// would become the token Summer.
var cToken = regexp.MustCompile(`^\s*([^@:\s]+)(?:@(\d+):(\d+):(\d+))?\s*$`)

// fromCList rewrites the C program's comma-separated tokens in our notation. Any other text is returned as it is, and
// so is a list without limits, which cannot be told from one secret with commas.
func fromCList(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	var tokens []string
	for token := range strings.SplitSeq(text, ",") {
		m := cToken.FindStringSubmatch(token)
		if m == nil {
			return text
		}
		limits := cLimit(";rate=%d/s", m[2])
		if limits != "" {
			limits += cLimit(";burst=%d", m[3])
		}
		tokens = append(tokens, m[1]+"@"+allRoles.String()+limits+cLimit(";daily=%d", m[4]))
	}
	return strings.Join(tokens, ":")
}

// cLimit is empty for 0, and for the huge numbers with which scripts say "no limit".
func cLimit(format, number string) string {
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil || n == 0 || n > countMax {
		return ""
	}
	return fmt.Sprintf(format, n)
}
