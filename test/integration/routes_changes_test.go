package integration

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// A cluster is added. One follower of main has got neither of the two new files yet, and is elected.
func TestRoutesKeepALeaderWithOldFilesFromTakingAPrefixBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const produce = "/broker/topics/shop.t/produce?partition=0"
	r := servertest.NewRouted(t, 3, "shop. a", servertest.Options{Args: []string{cluster.IgnorePriorities}})
	main := r.Clusters["main"]
	a := r.Clusters["a"]
	old := t.TempDir()
	testkit.Must(t, os.WriteFile(old+"/routes", nil, 0o600))
	testkit.Must(t, os.WriteFile(old+"/remotes", []byte("main http://"+strings.Join(main.Addrs(), ",http://")), 0o600))
	late := main.Nodes[2]
	late.Options.Args = append(late.Options.Args, "--routes-file="+old+"/routes", "--remotes-file="+old+"/remotes")
	main.Start(main.Nodes...)
	a.Start(a.Nodes...)
	testkit.Eventually(t, "the new cluster to serve its prefix", func() bool {
		main.Lead(main.Nodes[0])
		return firstOf(t, r, "a").ask("POST "+produce+" first").Status == 200
	})
	main.Lead(late)
	if got := (asker{t, late.Addr()}).ask("POST " + produce + " second"); got.Status == 200 {
		t.Errorf("the topic has two homes: main says %s, and a says %s", got.Body, a.MustDo("POST", produce, "3").Body)
	}
}

// The record of the change is committed after its call has timed out, and after the file was changed back.
func TestRoutesSettleAfterAChangeIsUndoneOnAStalledDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.NewRouted(t, 1, "shop. a", servertest.Options{})
	s := servertest.New(t, servertest.Options{Args: []string{
		"--cluster-name=main", "--routes-file=" + r.RoutesFile("main"), "--remotes-file=" + r.RemotesFile(),
		"--commit-timeout=50ms",
	}})
	s.Addr = firstOf(t, r, "main").addr
	s.Start()
	r.Clusters["a"].Start(r.Clusters["a"].Nodes...)
	r.AwaitSettled()
	stall, main := make(chan struct{}), asker{t, s.Addr}
	resume := sync.OnceFunc(func() { close(stall) })
	defer resume()
	s.Disk().Pace(func(int) { <-stall })
	r.SetRoutes("shop. a\nnew. a")
	s.Reload()
	testkit.Eventually(t, "the timeout", func() bool { return strings.Contains(s.Log(), "the routes are not settled") })
	r.SetRoutes("shop. a")
	s.Reload()
	for range 3 { // each takes a timeout, during which the node looks at the routes
		main.ask("PUT /kv/n/k v")
	}
	resume()
	testkit.Eventually(t, "the disk", func() bool { return main.ask("PUT /kv/n/k v").Status == 200 })
	var got testkit.Response
	served := func() bool { got = main.ask("PUT /kv/new.n/k v"); return got.Status == 200 }
	if !testkit.Within(testkit.HangGuard, served) {
		t.Errorf("all files agree, but: %s", got.String())
	}
}

func TestRoutesGiveOneHomeThroughRandomChanges(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := range testkit.BriefOrLong[uint64](2, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			changeRoutesAtRandom(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func changeRoutesAtRandom(t *testing.T, random *rand.Rand) {
	r := servertest.StartRouted(t, 1, shopAndMetrics, servertest.Options{})
	names := []string{"main", "a", "b"}
	prefixes := []string{"x.", "x.y.", "z."}
	files := make([]string, 3)
	for i := range files {
		for _, prefix := range prefixes {
			if n := random.IntN(4); n < len(names) {
				files[i] += fmt.Sprintln(prefix, names[n])
			}
		}
	}
	homes := map[string]string{}
	for range 60 {
		name, prefix := names[random.IntN(3)], prefixes[random.IntN(3)]
		c := r.Clusters[name]
		switch random.IntN(8) {
		case 0:
			c.Crash(c.Nodes...)
			c.Start(c.Nodes...)
		case 1, 2:
			r.SetRoutes(files[random.IntN(3)])
		case 3, 4, 5:
			r.SetRoutes(files[random.IntN(3)], name)
		}
		for _, name := range names {
			c, topic := r.Clusters[name], "/broker/topics/"+prefix+"t"
			if c.Machine(c.Nodes[0]).Broker().CheckHome("topic", prefix+"t") != nil {
				continue
			}
			if home := homes[prefix]; home != "" && home != name {
				t.Fatalf("%s serves %s, which %s has", name, topic, home)
			}
			at := firstOf(t, r, name)
			if random.IntN(4) == 0 && at.ask("POST "+topic+"/produce 1\nAyder-Forward: 0").Status == 200 {
				homes[prefix] = name
			} else if at.ask("DELETE "+topic+"\nAyder-Forward: 0").Status == 200 {
				delete(homes, prefix)
			}
		}
	}
	last := ""
	for prefix, home := range homes {
		last += fmt.Sprintln(prefix, home)
	}
	r.SetRoutes(last)
	r.AwaitSettled()
	for prefix := range homes {
		r.Clusters["main"].MustDo("GET", "/broker/topics/"+prefix+"t", "")
	}
}
