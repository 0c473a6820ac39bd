package chart

import (
	"fmt"
	"strings"
)

// Curve is one system's latency as its load grows.
type Curve struct {
	Name   string
	Points []Load
}

// Load is a throughput, with its p50 and p99 latency.
type Load struct {
	PerS float64
	Ms   [2]float64
}

// Curves draws p50 and p99 side by side, against throughput and on the same logarithmic scale.
func Curves(title string, curves []Curve) string {
	const panelWidth, panelTop = width/2 - left - right/2, top + 16
	low, high := 1.0, 10.0
	fastest := 1000.0
	for _, c := range curves {
		for _, p := range c.Points {
			low, high = min(low, p.Ms[0]), max(high, p.Ms[1])
			fastest = max(fastest, p.PerS)
		}
	}
	rates, times := linearAxis(fastest), logAxis(low, high)
	var b strings.Builder
	begin(&b, title, height)
	for panel, name := range []string{"p50", "p99"} {
		x := func(perS float64) float64 { return float64(panel*width/2+left) + panelWidth*rates.at(perS) }
		y := func(ms float64) float64 { return height - bottom - (height-bottom-panelTop)*times.at(ms) }
		label(&b, "title", "middle", x(rates.high/2), panelTop-10, name)
		label(&b, "", "middle", x(rates.high/2), height-bottom+36, "thousand messages a second")
		for _, perS := range rates.ticks {
			segment(&b, x(perS), panelTop, x(perS), height-bottom)
			label(&b, "", "middle", x(perS), height-bottom+18, fmt.Sprint(perS/1000))
		}
		for _, ms := range times.ticks {
			segment(&b, x(0), y(ms), x(rates.high), y(ms))
			label(&b, "", "end", x(0)-8, y(ms)+4, millis(ms))
		}
		for i, c := range curves {
			points := ""
			for _, p := range c.Points {
				fmt.Fprintf(&b, `<circle fill="%s" cx="%.1f" cy="%.1f" r="3"/>`, colours[i], x(p.PerS), y(p.Ms[panel]))
				points += fmt.Sprintf("%.1f,%.1f ", x(p.PerS), y(p.Ms[panel]))
			}
			fmt.Fprintf(&b, `<polyline class="line" stroke="%s" points="%s"/>`+"\n", colours[i], points)
		}
	}
	for i, c := range curves {
		legend(&b, i, c.Name)
	}
	return b.String() + "</svg>\n"
}
