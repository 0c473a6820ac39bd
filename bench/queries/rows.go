package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// row is a row of a result.
type row map[string]any

// sorted returns the rows in order, each with its values in the order of their names.
func sorted(rows []row, compare func(a, b []any) int) (all [][]any) {
	for _, r := range rows {
		var cells []any
		for _, name := range slices.Sorted(maps.Keys(r)) {
			cells = append(cells, normalized(r[name]))
		}
		all = append(all, cells)
	}
	slices.SortFunc(all, compare)
	return all
}

// normalized returns a number as it is, and anything else as text. Times get one spelling.
func normalized(cell any) any {
	switch v := cell.(type) {
	case float64:
		return v
	case string:
		if t, err := time.Parse(time.RFC3339Nano, v); err == nil {
			return t.String()
		}
	}
	return fmt.Sprintf("%#v", cell)
}

func compareCells(a, b any, tolerance float64) int {
	x, isNumber := a.(float64)
	y, bothAre := b.(float64)
	switch {
	case isNumber != bothAre:
		return bit(bothAre) - bit(isNumber)
	case !isNumber:
		return cmp.Compare(a.(string), b.(string))
	case math.Abs(x-y) <= tolerance*math.Abs(x):
		return 0
	}
	return cmp.Compare(x, y)
}

// checkSame fails unless two results have the same rows, in any order. Numbers may differ by that share of themselves.
func checkSame(got, want []row, tolerance float64) error {
	if len(got) != len(want) {
		return fmt.Errorf("%d rows instead of %d", len(got), len(want))
	}
	compare := func(a, b []any) int {
		return slices.CompareFunc(a, b, func(x, y any) int { return compareCells(x, y, tolerance) })
	}
	wanted := sorted(want, compare)
	for i, cells := range sorted(got, compare) {
		if compare(cells, wanted[i]) != 0 {
			return fmt.Errorf("the row %v instead of %v", cells, wanted[i])
		}
	}
	return nil
}
