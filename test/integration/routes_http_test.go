package integration

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
)

func TestRoutesOverTLS(t *testing.T) {
	t.Parallel()
	r, ca := servertest.NewRouted(t, 1, "shop. a", servertest.Options{}), certstest.New(t)
	urls := map[string]string{}
	for name, c := range r.Clusters {
		flags, addr := ca.HTTPSFlags(name)
		c.Nodes[0].Options.Args, urls[name] = append(c.Nodes[0].Options.Args, flags...), "https://"+addr
	}
	reach := func(a string) {
		remotes := fmt.Sprintf("main %s ca=%s\na %s", urls["main"], ca.File(), a)
		testkit.Must(t, os.WriteFile(r.RemotesFile(), []byte(remotes), 0o600))
		r.SetRoutes("shop. a")
	}
	produce := func(want string) {
		t.Helper()
		got := ca.Post(urls["main"]+"/broker/topics/shop.t/produce?partition=0", "1")
		if !strings.Contains(string(got.Body), want) {
			t.Fatalf("%s; want %s", got.String(), want)
		}
	}
	trusted := urls["a"] + " ca=" + ca.File()
	reach(trusted)
	for _, c := range r.Clusters {
		c.Start(c.Nodes...)
	}
	r.AwaitSettled()
	produce(`"offset":0`)
	main := firstOf(t, r, "main")
	main.want(200, "GET /broker/topics?clusters=all", "shop.t", `"unreachable":[]`)
	main.want(307, "GET /kv/shop.n/k\nAyder-Forward: 0", urls["a"])

	reach(urls["a"] + " ca=" + certstest.New(t).File())
	produce("unknown authority")
	reach("http://" + firstOf(t, r, "a").addr)
	produce("no https URLs")
	reach(trusted)
	produce(`"offset":1`)
}

func TestRoutesKeepCORSAndTheAnswersOfC(t *testing.T) {
	t.Parallel()
	const origin = "https://b.example"
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{
		Args: []string{"--compat=c", "--cors-origin=https://a.example," + origin},
	})
	check := func(status int, request string, texts ...string) {
		t.Helper()
		got := firstOf(t, r, "main").want(status, request+"\nOrigin: "+origin, texts...)
		if allowed := got.Header.Values("Access-Control-Allow-Origin"); !slices.Equal(allowed, []string{origin}) {
			t.Errorf("%s allows %q", request, allowed)
		}
	}
	check(204, "OPTIONS /kv/shop.n/k")
	check(200, "GET /kv/shop.n/k", "not_found")
	check(404, "GET /kv/shop.n/k?raw=1")
	check(404, "GET /kv/shop.n/k\nAyder-Compat: off")
	check(307, "GET /kv/shop.n/k\nAyder-Forward: 0")
	check(200, "GET /broker/consume/shop.t/g/0", `"count":0`)
	check(200, "POST /broker/topics/shop.t/produce-ndjson?partition=0 no JSON")
	check(200, "GET /broker/consume/shop.t/g/0", `"count":1`)
	testkit.Must(t, r.Clusters["a"].Kill())
	check(503, "GET /kv/shop.n/k", "cluster_unreachable")
}

func TestRoutesForwardChunkedAndCompressedBodies(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	c := testkit.Connect(t, firstOf(t, r, "main").addr)
	defer c.Close()
	for _, size := range []int{10, 40 << 10, 300 << 10} {
		for _, encoding := range []string{"identity", "gzip"} {
			key, value := fmt.Sprint(encoding, size), strings.Repeat("x", size)
			atomic := fmt.Sprintf(`{"ops":[{"put":{"namespace":"shop.m","key":%q,"value":%q}}]}`, key, value)
			for target, text := range map[string]string{"/kv/shop.n/" + key: value, "/broker/atomic": atomic} {
				body := bytes.NewBufferString(text)
				if encoding == "gzip" {
					body.Reset()
					w := gzip.NewWriter(body)
					fmt.Fprint(w, text)
					testkit.Must(t, w.Close())
				}
				request := fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: localhost\r\n%sContent-Encoding: %s\r\n"+
					"Transfer-Encoding: chunked\r\n\r\n", target, testkit.DevToken, encoding)
				for chunk := range slices.Chunk(body.Bytes(), 7000) {
					request = fmt.Appendf(request, "%x\r\n%s\r\n", len(chunk), chunk)
				}
				testkit.Must(t, c.Send(append(request, "0\r\n\r\n"...)))
				testkit.Must(t, testkit.Succeeded(c.Receive("POST")))
			}
			for _, namespace := range []string{"shop.n", "shop.m"} {
				firstOf(t, r, "a").want(200, "GET /kv/"+namespace+"/"+key+"?raw=1", value)
			}
		}
	}
}

func TestRoutesOverTLSThroughAFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r, ca := servertest.NewRouted(t, 3, "shop. a", servertest.Options{}), certstest.New(t)
	urls, remotes := map[string][]string{}, ""
	for name, c := range r.Clusters {
		for _, n := range c.Nodes {
			urls[name] = append(urls[name], "https://"+ca.ServeHTTPS(n))
		}
		remotes += fmt.Sprintln(name, strings.Join(urls[name], ","), "ca="+ca.File())
	}
	testkit.Must(t, os.WriteFile(r.RemotesFile(), []byte(remotes), 0o600))
	for _, c := range r.Clusters {
		c.Start(c.Nodes...)
	}
	r.AwaitSettled()
	put := func() bool { return ca.Post(urls["main"][1]+"/kv/shop.n/k", "v").Status == 200 }
	testkit.Eventually(t, "a write", put)
	r.Clusters["a"].Crash(r.Clusters["a"].Leader())
	testkit.Eventually(t, "a write after the failover", put)
}
