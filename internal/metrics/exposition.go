package metrics

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// ContentType is the media type of what Render writes: the text format, version 0.0.4.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Exposition renders metrics. One serves the whole process; its methods may be called by any
// goroutine but not on a loop.
type Exposition struct {
	standing *prometheus.Registry // what needs no sample: build, Go runtime, process
}

// NewExposition returns an exposition for this build. ofProcess adds the metrics of Go's runtime and of the process.
func NewExposition(b Build, ofProcess bool) (*Exposition, error) {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "ayder_build_info",
		Help: "Build information; always 1.",
		ConstLabels: prometheus.Labels{
			"version": b.Version, "revision": b.Revision, "ring": b.Ring, "goversion": runtime.Version(),
		},
	})
	info.Set(1)
	e := &Exposition{standing: prometheus.NewRegistry()}
	all := []prometheus.Collector{info}
	if ofProcess {
		process := collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})
		all = append(all, collectors.NewGoCollector(), process)
	}
	for _, c := range all {
		if err := e.standing.Register(c); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return e, nil
}

// Render returns the sample, the runtime's and the process's metrics in the format of ContentType, families in the
// order of their names. Thousands of series take long, so it calls step between any two. An error tells of a series
// that must not be (twice the same labels, or one that is not UTF-8).
func (e *Exposition) Render(s *Sample, step func()) ([]byte, error) {
	all, err := e.standing.Gather()
	if err != nil {
		return nil, fmt.Errorf("render metrics: %w", err)
	}
	for _, f := range families {
		gathered, err := f.gather(s, step)
		if err != nil {
			return nil, fmt.Errorf("render metrics: %s: %w", f.name, err)
		}
		if len(gathered.Metric) > 0 {
			all = append(all, gathered)
		}
	}
	slices.SortFunc(all, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	text := &steppingBuffer{step: step}
	encoder := expfmt.NewEncoder(text, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, f := range all {
		if err := encoder.Encode(f); err != nil {
			return nil, fmt.Errorf("render metrics: %s: %w", f.GetName(), err)
		}
	}
	return text.Bytes(), nil
}

// steppingBuffer calls step for each single byte, of which the encoder writes a few per line.
type steppingBuffer struct {
	bytes.Buffer
	step func()
}

func (b *steppingBuffer) WriteByte(c byte) error {
	b.step()
	return b.Buffer.WriteByte(c)
}
