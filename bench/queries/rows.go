package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// row is a row of a result. The JSON form nests its groups and measures, and repeats the group as "key".
type row map[string]any

// cells returns the row's values, ordered by the last names of their fields.
func (r row) cells() []any {
	flat := map[string]any{}
	var add func(map[string]any)
	add = func(members map[string]any) {
		for name, v := range members {
			if inner, nested := v.(map[string]any); nested {
				add(inner)
			} else {
				flat[name[strings.LastIndexByte(name, '.')+1:]] = v
			}
		}
	}
	add(r)
	delete(flat, "key")
	var cells []any
	for _, name := range slices.Sorted(maps.Keys(flat)) {
		cells = append(cells, flat[name])
	}
	return cells
}

// compareCells takes numbers for equal if they differ only by rounding, because DuckDB sums doubles.
func compareCells(a, b any) int {
	x, isNumber := a.(float64)
	y, bothAre := b.(float64)
	switch {
	case !isNumber || !bothAre:
		return cmp.Compare(fmt.Sprintf("%#v", a), fmt.Sprintf("%#v", b))
	case math.Abs(x-y) <= 1e-11*math.Abs(x):
		return 0
	}
	return cmp.Compare(x, y)
}

func compareRows(a, b []any) int { return slices.CompareFunc(a, b, compareCells) }

func sorted(rows []row) (all [][]any) {
	for _, r := range rows {
		all = append(all, r.cells())
	}
	slices.SortFunc(all, compareRows)
	return all
}

// checkSame fails unless two results have the same rows, in any order.
func checkSame(got, want []row) error {
	if len(got) != len(want) {
		return fmt.Errorf("%d rows instead of %d", len(got), len(want))
	}
	wanted := sorted(want)
	for i, cells := range sorted(got) {
		if compareRows(cells, wanted[i]) != 0 {
			return fmt.Errorf("the row %v instead of %v", cells, wanted[i])
		}
	}
	return nil
}
