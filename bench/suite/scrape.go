package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// scrape reads a server's metrics.
func scrape(addr string) (map[string]float64, error) {
	r, err := http.Get("http://:dev@" + addr + "/metrics")
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("metrics of %s: %s", addr, r.Status)
	}
	text, err := io.ReadAll(r.Body)
	values := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		values[name], _ = strconv.ParseFloat(value, 64)
	}
	return values, err
}
