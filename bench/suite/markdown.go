package main

import (
	"fmt"
	"strings"
)

// missing stands for a figure that was not measured, which is never shown as a zero.
const missing = "–"

// table writes a Markdown table; all columns but the first are right-aligned.
func table(b *strings.Builder, heading []string, rows [][]string) {
	writeRow(b, heading)
	marks := make([]string, len(heading))
	for i := range marks {
		marks[i] = "---:"
	}
	marks[0] = "---"
	writeRow(b, marks)
	for _, row := range rows {
		writeRow(b, row)
	}
	b.WriteString("\n")
}

func writeRow(b *strings.Builder, row []string) {
	escaped := make([]string, len(row))
	for i, text := range row {
		escaped[i] = strings.ReplaceAll(text, "|", `\|`)
	}
	fmt.Fprintf(b, "| %s |\n", strings.Join(escaped, " | "))
}

// perSecond prints a rate the way people say it: 950, 4.5 k, 111 k, 1.2 M.
func perSecond(v float64) string {
	switch {
	case v == 0:
		return missing
	case v < 999.5:
		return fmt.Sprintf("%.0f", v)
	case v < 9950:
		return fmt.Sprintf("%.1f k", v/1e3)
	case v < 1e6:
		return fmt.Sprintf("%.0f k", v/1e3)
	default:
		return fmt.Sprintf("%.2f M", v/1e6)
	}
}

// ratio is a/b, 0 if either was not measured.
func ratio(a, b float64) float64 {
	if a <= 0 || b <= 0 {
		return 0
	}
	return a / b
}

func ratioText(a, b float64) string {
	if r := ratio(a, b); r > 0 {
		return fmt.Sprintf("%.2f", r)
	}
	return missing
}

// errorsNote warns below a table if requests failed.
func (l *lab) errorsNote(b *strings.Builder, partName string) {
	for _, r := range l.runs {
		if r.Part == partName && r.Result.ErrorCount() > 0 {
			fmt.Fprintf(b, "- %s, %s, round %d: **%d failed requests** %v\n\n",
				r.Server, r.Load, r.Round+1, r.Result.ErrorCount(), r.Result.Errors)
		}
		if r.Part == partName && r.Result.LeaderMoved {
			fmt.Fprintf(b, "- %s, %s, round %d: **another node led in the end**\n\n", r.Server, r.Load, r.Round+1)
		}
	}
}
