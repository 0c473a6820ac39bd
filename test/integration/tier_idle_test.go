package integration

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// tallyStore counts the requests to a store.
type tallyStore struct {
	objstore.Store
	puts, listings, others atomic.Int64 // for files
	claims                 atomic.Int64 // that are written
}

func isClaim(name string) bool { return strings.HasPrefix(name, "_owners") }

func tally(n *atomic.Int64, counts bool) {
	if counts {
		n.Add(1)
	}
}

func (s *tallyStore) Put(ctx context.Context, name string, data []byte, once bool) error {
	tally(&s.puts, !isClaim(name))
	tally(&s.claims, isClaim(name))
	return s.Store.Put(ctx, name, data, once)
}

func (s *tallyStore) Walk(ctx context.Context, folder string, visit func(objstore.Object) error) error {
	tally(&s.listings, !isClaim(folder))
	return s.Store.Walk(ctx, folder, visit)
}

func (s *tallyStore) Get(ctx context.Context, name string) ([]byte, error) {
	tally(&s.others, !isClaim(name))
	return s.Store.Get(ctx, name)
}

func (s *tallyStore) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	s.others.Add(1)
	return s.Store.GetRange(ctx, name, off, n)
}

func (s *tallyStore) Delete(ctx context.Context, name string) error {
	tally(&s.others, !isClaim(name))
	return s.Store.Delete(ctx, name)
}

// A thousand topics have a file each, and as many have never had a message. Neither a restart nor a look at the status
// costs a request for a file, and a day adds only a claim to the store and to the log.
func TestIdleTieredTopicsMakeOnlyTheDailyListing(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t) // It is not parallel: beside the other slow tests, its uploads take ten times as long.
	const topics, day = 1000, 24 * time.Hour
	s := servertest.New(t, servertest.Options{Args: []string{"--tier-to", servertest.TierDir}})
	directory, err := objstore.Open(s.TierDisk(), objstore.Location{URL: servertest.TierDir})
	testkit.Must(t, err)
	store := &tallyStore{Store: directory}
	s.SetTierStore(func() objstore.Store { return store })
	s.SetClock(s.Now().Truncate(day).Add(day + time.Hour)) // listings are due at midnight
	s.Start()
	c := s.Connect(t)
	c.MustDo(t, "PUT", "/broker/topics/site.*/tier", "")
	c.MustDoMany(t, 2*topics, "POST", func(i int) (string, string) {
		return "/broker/topics", fmt.Sprintf(`{"name":"site.%d","partitions":1}`, i)
	})
	c.MustDoMany(t, topics, "POST", func(i int) (string, string) {
		return fmt.Sprintf("/broker/topics/site.%d/produce", i), "x"
	})
	s.Pass(2 * time.Hour)
	testkit.Eventually(t, "all uploads", func() bool {
		return store.puts.Load() >= topics &&
			strings.Count(string(c.MustDo(t, "GET", "/broker/tiers", "").Body), `"files":1,`) == topics
	})

	looks := []string{"/broker/tiers", "/broker/topics/site.7/tier", "/metrics", "/admin/problems"}
	for days := range int64(3) {
		logged := s.Broker().Applied()
		for range 4 { // from 03:00 to 23:00
			s.Pass(5 * time.Hour)
			for _, path := range looks {
				c.MustDo(t, "GET", path, "")
			}
		}
		s.Pass(4 * time.Hour)
		testkit.Eventually(t, "the daily listing", func() bool { return store.listings.Load() >= (days+1)*topics })
		if more := s.Broker().Applied() - logged; more > 10 {
			t.Errorf("an idle day has added %d entries to the log", more)
		}
		if days == 1 {
			testkit.Must(t, s.Stop())
			s.Start()
			c = s.Connect(t)
		}
	}
	testkit.Must(t, s.Stop())
	puts, listings := store.puts.Load(), store.listings.Load()
	if others := store.others.Load(); puts != topics || listings != 3*topics || others != 0 {
		t.Errorf("in three days: %d uploads, %d listings and %d other requests", puts, listings, others)
	}
	if claims := store.claims.Load(); claims > 7 { // two starts, the uploads, and the days
		t.Errorf("%d claims", claims)
	}
}
