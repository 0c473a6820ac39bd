package metrics

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// series takes the series of one family. A prometheus.Registry would do the same, but not in steps.
type series struct {
	desc *prometheus.Desc
	step func()
	kind dto.MetricType
	all  []*dto.Metric
	err  error
}

// gather reads the family's series from s, in the order of their labels.
func (f family) gather(s *Sample, step func()) (*dto.MetricFamily, error) {
	out := &series{desc: f.desc, step: step}
	f.collect(s, out)
	slices.SortFunc(out.all, func(a, b *dto.Metric) int {
		step()
		return byLabels(a, b)
	})
	for i := 1; i < len(out.all); i++ {
		if byLabels(out.all[i-1], out.all[i]) == 0 {
			return nil, fmt.Errorf("two series have the labels %v", out.all[i].Label)
		}
	}
	return &dto.MetricFamily{Name: &f.name, Help: &f.help, Type: &out.kind, Metric: out.all}, out.err
}

func byLabels(a, b *dto.Metric) int {
	return slices.CompareFunc(a.Label, b.Label, func(a, b *dto.LabelPair) int {
		return strings.Compare(a.GetValue(), b.GetValue())
	})
}

func (s *series) add(kind prometheus.ValueType, value float64, labels ...string) {
	s.kind = *kind.ToDTO()
	s.take(prometheus.NewConstMetric(s.desc, kind, value, labels...))
}

func (s *series) addHistogram(count uint64, sum float64, buckets map[float64]uint64, labels ...string) {
	s.kind = dto.MetricType_HISTOGRAM
	s.take(prometheus.NewConstHistogram(s.desc, count, sum, buckets, labels...))
}

func (s *series) take(m prometheus.Metric, err error) {
	if err == nil {
		written := new(dto.Metric)
		s.all, err = append(s.all, written), m.Write(written)
	}
	s.err = cmp.Or(s.err, err)
	s.step()
}
