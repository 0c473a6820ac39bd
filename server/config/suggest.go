package config

// nearest returns the known name that name is most likely a typo of, or "" if none is close.
func nearest(name string, known []string) string {
	best, bestDistance := "", suggestionDistanceMax+1
	for _, k := range known {
		if d := distance(name, k); d < bestDistance && d < len(name) {
			best, bestDistance = k, d
		}
	}
	return best
}

// distance is the Levenshtein distance of two names (ASCII), with one row of the matrix at a
// time.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
