package integration

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// On a small machine, 300 readers wait for a frozen store beside a local writer and reader. Then each gets every
// message, in its partition's order.
func TestManyReadersOutlastAFrozenStore(t *testing.T) {
	testkit.Slow(t)
	const readers = 300
	const partitions, each = 8, 6
	s := servertest.New(t, servertest.Options{Args: append([]string{"--memory-limit=128MiB"}, tierArgs...)})
	w := &twins{Server: s, t: t, store: s.UseFaultyTierStore()}
	s.Start()
	w.do("POST", "/broker/topics", `{"name":"t","partitions":%d}`, partitions)
	w.do("POST", "/broker/topics", `{"name":"local","partitions":1}`)
	var all []string
	for n := range partitions * each {
		all = append(all, fmt.Sprintf("msg-%03d", n))
		w.do("POST", fmt.Sprint("/broker/topics/t/produce?partition=", n%partitions), "%s %2000s", all[n], "")
		if (n+1)%(partitions*each/3) == 0 {
			s.Evict(t, "t")
		}
	}
	w.restart()
	w.store.Freeze()

	ways := []func(*twinReader) error{
		func(r *twinReader) error { return r.topicPages(len(all), "", "") },
		twinStream(0, "/broker/consume/T/g?until=end", ""),
		twinStream(0, "/broker/consume?pattern=T*&until=end", ""),
		twinStream(len(all), "/broker/consume/T/g", wire.EventsType),
		func(r *twinReader) (err error) {
			for p := 0; p < partitions && err == nil; p++ {
				_, err = r.page("GET", fmt.Sprintf("/broker/consume/T/g/%d?offset=0&limit=1", p), "", "")
				if err == nil {
					err = r.stream(0, fmt.Sprintf("/broker/consume/T/g/%d?offset=1&until=end", p), "", "")
				}
			}
			return err
		},
	}
	want := byPartition(all, partitions)
	var running sync.WaitGroup
	for i := range readers {
		running.Go(func() {
			for {
				r := w.reader("t")
				err := ways[i%len(ways)](r)
				if err != nil && (strings.Contains(err.Error(), "tier_unavailable") ||
					strings.Contains(err.Error(), "overloaded")) {
					time.Sleep(200 * time.Millisecond)
					continue
				}
				if err != nil || !slices.Equal(byPartition(r.got, partitions), want) {
					t.Errorf("reader %d: %v, %v", i, r.got, err)
				}
				return
			}
		})
	}
	testkit.Eventually(t, "all have met the store", func() bool { return s.TierReader().Stats().Misses >= readers })
	for n := range 20 {
		w.do("POST", "/broker/topics/local/produce", "msg-%d %100000s", n, "")
		r := w.reader("local")
		_, err := r.page("GET", "/broker/consume/T/g/0?from_ts_ms=1", "", "")
		if err != nil || len(r.got) == 0 {
			t.Errorf("a local search: %v", err)
		}
	}
	w.store.Heal()
	running.Wait()
	if st := s.TierReader().Stats(); st.Waiting != 0 || st.DamagedReads != 0 {
		t.Errorf("afterwards: %+v", st)
	}
}
