// Package typo finds slips of the keyboard in names and command lines, for the server, its tools and its client alike.
package typo

import "strings"

const (
	// distanceMax is how many typing errors a suggestion forgives at most. It forgives one in three letters.
	distanceMax = 3
	// abbreviationMin is the length from which the beginning of a name may stand for it.
	abbreviationMin = 3
)

// Nearest returns the known name that name is most likely a typo or an abbreviation of, or "" if none is close.
func Nearest(name string, known []string) string {
	name = strings.ToLower(name)
	best, bestDistance := "", min(distanceMax, (len(name)+1)/3)+1
	for _, k := range known {
		lower := strings.ToLower(k)
		if d := Distance(name, lower); d < bestDistance {
			best, bestDistance = k, d
		} else if best == "" && len(name) >= abbreviationMin && strings.HasPrefix(lower, name) {
			best = k
		}
	}
	return best
}

// Hint is the question that suggests the Nearest name, or else otherwise.
func Hint(name string, known []string, otherwise string) string {
	if near := Nearest(name, known); near != "" {
		return "did you mean " + near + "?"
	}
	return otherwise
}

// Distance counts the bytes that must be added, dropped, replaced or swapped with a neighbour to make a into b.
func Distance(a, b string) int {
	older := make([]int, len(b)+1)
	old := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		older, old = old, older
		old, row = row, old
		row[0] = i + 1
		for j := range len(b) {
			replaced := old[j]
			if a[i] != b[j] {
				replaced++
			}
			row[j+1] = min(replaced, row[j]+1, old[j+1]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], older[j-1]+1)
			}
		}
	}
	return row[len(b)]
}
