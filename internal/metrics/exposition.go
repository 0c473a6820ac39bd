package metrics

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"sort"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
)

// ContentType is the media type of what Render writes: the text format, version 0.0.4.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Exposition renders metrics. One serves the whole process; its methods may be called by any
// goroutine but not on a loop.
type Exposition struct {
	standing *prometheus.Registry // what needs no sample: build, Go runtime, process
}

// NewExposition returns an exposition for this build.
func NewExposition(b Build) (*Exposition, error) {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "ayder_build_info",
		Help: "Build information; always 1.",
		ConstLabels: prometheus.Labels{
			"version": b.Version, "revision": b.Revision, "ring": b.Ring, "goversion": runtime.Version(),
		},
	})
	info.Set(1)
	e := &Exposition{standing: prometheus.NewRegistry()}
	for _, c := range []prometheus.Collector{
		info, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := e.standing.Register(c); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return e, nil
}

// Render returns the sample, the runtime's and the process's metrics in the format of ContentType, families in the
// order of their names. Thousands of series take long, so it calls step between any two. An error tells of a series
// that must not be (twice the same labels).
func (e *Exposition) Render(s *Sample, step func()) ([]byte, error) {
	once := prometheus.NewRegistry()
	if err := once.Register(collector{s, step}); err != nil {
		return nil, fmt.Errorf("render metrics: %w", err)
	}
	// prometheus.Gatherers would check every series a second time.
	standing, standingErr := e.standing.Gather()
	sampled, err := once.Gather()
	if err := errors.Join(standingErr, err); err != nil {
		return nil, fmt.Errorf("render metrics: %w", err)
	}
	all := append(sampled, standing...)
	sort.Slice(all, func(i, j int) bool { return all[i].GetName() < all[j].GetName() })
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

// collector is a prometheus.Collector over one sample.
type collector struct {
	sample *Sample
	step   func()
}

// Describe sends every description, so that the registry can check names and labels.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range families {
		ch <- f.desc
	}
}

// Collect sends every series.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	for _, f := range families {
		f.collect(f.desc, c.sample, series{ch, c.step})
	}
}

// series takes the series of a family.
type series struct {
	to   chan<- prometheus.Metric
	step func()
}

func (s series) add(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
	s.to <- steppingMetric{prometheus.MustNewConstMetric(d, kind, value, labels...), s.step}
}

func (s series) addHistogram(
	d *prometheus.Desc, count uint64, sum float64, buckets map[float64]uint64, labels ...string,
) {
	s.to <- prometheus.MustNewConstHistogram(d, count, sum, buckets, labels...)
}

// steppingMetric calls step when Gather takes it, which is on Render's goroutine. Collect has another one.
type steppingMetric struct {
	prometheus.Metric
	step func()
}

func (m steppingMetric) Desc() *prometheus.Desc {
	m.step()
	return m.Metric.Desc()
}
