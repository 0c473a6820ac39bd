package chart

import (
	"fmt"
	"math"
	"strings"

	"ayder/bench/result"
)

// Panel is a list of systems that had the same load.
type Panel struct {
	Title string
	Rows  []Row
}

// Row is a system with its figures in ms, one for each series.
type Row struct {
	Name    string
	Spreads []result.Spread
}

// The measures of a panel, in SVG units.
const (
	panelTop   = 58
	namesWidth = 165
	panelGap   = 20
	rowHeight  = 22
)

// Spreads draws panels side by side, on the same logarithmic scale. A dot is a median, and its bar is the spread.
func Spreads(title string, series []string, panels []Panel) string {
	low, high := math.Inf(1), 0.0
	rows := 0
	for _, p := range panels {
		rows = max(rows, len(p.Rows))
		for _, row := range p.Rows {
			for _, s := range row.Spreads {
				low, high = min(low, s.Low), max(high, s.High)
			}
		}
	}
	var b strings.Builder
	end := panelTop + rows*rowHeight
	begin(&b, title, end+54)
	each := float64(width / len(panels))
	for i, p := range panels {
		p.draw(&b, logAxis(low, high), float64(i)*each+namesWidth, each-namesWidth-panelGap)
	}
	x, y := float64(namesWidth), float64(end+38)
	for i, name := range series {
		dot(&b, colours[i], x, y)
		label(&b, "", "start", x+10, y+4, name)
		x += 60
	}
	label(&b, "", "start", x, y+4, "in milliseconds, on a logarithmic scale. Bars span the middle half of the turns.")
	return b.String() + "</svg>\n"
}

func (p Panel) draw(b *strings.Builder, scale axis, from, length float64) {
	x := func(ms float64) float64 { return from + length*scale.at(ms) }
	end := float64(panelTop + len(p.Rows)*rowHeight)
	label(b, "", "middle", from+length/2, panelTop-8, p.Title)
	for _, ms := range scale.ticks {
		segment(b, x(ms), panelTop, x(ms), end)
		label(b, "", "middle", x(ms), end+16, fmt.Sprintf("%.4g", ms))
	}
	for i, row := range p.Rows {
		y := panelTop + (float64(i)+0.5)*rowHeight
		label(b, "", "end", from-8, y+4, row.Name)
		segment(b, from, y, from+length, y)
		for series, s := range row.Spreads {
			bar(b, colours[series], x(s.Low), x(s.High), y)
			dot(b, colours[series], x(s.Median), y)
		}
	}
}

func dot(b *strings.Builder, colour string, x, y float64) {
	fmt.Fprintf(b, `<circle fill="%s" cx="%.1f" cy="%.1f" r="4"/>`+"\n", colour, x, y)
}
