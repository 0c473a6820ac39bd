package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
)

// table counts, by fault and workload, how often the fault has come while the workload was active. Each run names all
// cells, also its empty ones.
type table map[string]map[string]int

func (t *table) add(other table) {
	if *t == nil {
		*t = table{}
	}
	for fault, row := range other {
		if (*t)[fault] == nil {
			(*t)[fault] = map[string]int{}
		}
		for workload, n := range row {
			(*t)[fault][workload] += n
		}
	}
}

func (t table) print(out io.Writer) {
	w, empty := tabwriter.NewWriter(out, 0, 0, 1, ' ', tabwriter.AlignRight), 0
	for i, fault := range slices.Sorted(maps.Keys(t)) {
		head, row := "\t", fault+"\t"
		for _, workload := range slices.Sorted(maps.Keys(t[fault])) {
			head += workload + "\t"
			row += fmt.Sprint(t[fault][workload], "\t")
			if t[fault][workload] == 0 {
				empty++
			}
		}
		if i == 0 {
			fmt.Fprintln(w, head)
		}
		fmt.Fprintln(w, row)
	}
	_ = w.Flush() // like every other line, it goes to standard output
	fmt.Fprintln(out, "empty cells:", empty)
}
