package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestPushGoesOnFromABackup(t *testing.T) {
	t.Parallel()
	r := startPush(t, func(w http.ResponseWriter, p pushed) {
		if string(p.body) == "2" {
			w.WriteHeader(http.StatusGone)
		}
	})
	secret := r.do("PUT", pushEndpoint, `{"remote":"r","path":"paid","concurrency":1}`).Secret
	r.do("POST", "/broker/topics/jobs/produce-ndjson", "1\n2\n")
	r.await(pushGroup, `"paused":true`, `"in_flight":0`)
	_, id := r.next(), r.next().Header.Get("webhook-id")
	dest, data := t.TempDir(), filepath.Join(t.TempDir(), "data")
	clitest.Must(t, r.Addr, "", "backup", dest)
	_, err := backup.Restore(aof.OS(), dest, data, backup.Target{})
	testkit.Must(t, err)

	restored := servertest.New(t, servertest.Options{Args: r.flags})
	restored.LoadDir(os.DirFS(data))
	restored.Start()
	restored.Connect(t).MustDo(t, "PUT", pushGroup, `{"paused":false}`)
	if p := r.next(); p.RequestURI != "/hooks/paid" || p.Header.Get("webhook-id") != id || !p.signedWith(secret) {
		t.Errorf("%v %s", p.Request, p.body)
	}
}

func TestPushGivesTheSameMessageOfTwoServersTwoIDs(t *testing.T) {
	t.Parallel()
	id := func() string {
		r := startPush(t, nil)
		r.do("PUT", pushEndpoint, `{"remote":"r"}`)
		r.do("POST", "/broker/topics/jobs/produce-ndjson?envelope=1", `{"value":1,"ts_ms":1}`)
		return r.next().Header.Get("webhook-id")
	}
	if first := id(); first == id() {
		t.Error(first)
	}
}

func TestPushDefinedThroughAFollowerOutlivesACutOffLeader(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := startReceiver(t, func(_ http.ResponseWriter, p pushed) {
		if p.Header.Get("Ayder-Attempt") == "1" {
			<-t.Context().Done()
		}
	})
	c := servertest.StartCluster(t, 3, servertest.Options{Args: r.flags})
	c.MustDo("POST", "/broker/topics", `{"name":"jobs"}`)
	r.c = c.Machine(c.Follower()).Connect(t)
	var made pushFigures
	testkit.Eventually(t, "the follower passes the definition on", func() bool {
		return r.c.Call("PUT", pushEndpoint, []byte(`{"remote":"r","timeout_ms":60000}`), &made) == nil
	})
	c.Produce("jobs", 0, []byte("1"))
	first, old := r.next(), c.Leader()
	c.Isolate(old)
	c.Leader(old)
	testkit.Eventually(t, "the lease and the backoff end", func() bool {
		c.Pass(10 * time.Second)
		return len(r.got) > 0
	})
	if p := r.next(); p.Header.Get("webhook-id") != first.Header.Get("webhook-id") || !p.signedWith(made.Secret) {
		t.Error(first.Header, p.Header)
	}
	c.Heal()
	r.c = c.Machine(old).Connect(t)
	r.await(pushEndpoint, made.Secret, `"state":"running"`)
}

func TestPushFinishesItsRequestsAtAShutdown(t *testing.T) {
	t.Parallel()
	r := startPush(t, func(http.ResponseWriter, pushed) { time.Sleep(200 * time.Millisecond) }, "--shutdown-timeout=1m")
	r.do("PUT", pushEndpoint, `{"remote":"r","timeout_ms":900000}`)
	r.produce(1, "1")
	r.next()
	testkit.Must(t, r.Stop())
	r.Start()
	r.c = r.Connect(t)
	r.await(pushGroup, `"acked":1`)
}

func TestPushWorksOffItsBacklogOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := startPush(t, nil, fmt.Sprint("--segment-bytes=", smallSegment), "--body-bytes=64KiB")
	r.do("PUT", pushEndpoint, `{"remote":"r","concurrency":256,"paused":true}`)
	r.produce(300, "1")
	testkit.Must(t, r.c.CreateTopic("other", 1))
	r.Disk().SetSpace(0)
	testkit.Eventually(t, "the disk is full", func() bool {
		got, _ := r.c.Do("POST", "/broker/topics/other/produce", make([]byte, 60<<10))
		return got.Status == http.StatusInsufficientStorage
	})
	r.do("PUT", pushEndpoint, `{"paused":false}`)
	r.await(pushGroup, `"acked":300`)
}

func TestPushOfAHugeMessageLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	r := startPush(t, func(_ http.ResponseWriter, p pushed) {
		if p.URL.Path == "/hooks/hang" {
			<-t.Context().Done()
		}
	}, "--memory-limit=128MiB", "--body-bytes=4MiB", "--segment-bytes=16MiB")
	r.c.MustProduce(t, "jobs", 0, make([]byte, 4<<20))
	r.do("PUT", pushEndpoint, `{"remote":"r","path":"hang","timeout_ms":900000}`)
	r.next()
	r.do("PUT", pushGroup+"2/push", `{"remote":"r"}`)
	r.await(pushGroup+"2", `"acked":1`)
}

func TestPushCanBePausedWithoutItsRemoteOrKey(t *testing.T) {
	t.Parallel()
	for file, flag := range map[string]string{"remotes": "--remotes-file", "key": "--signing-key-file"} {
		r := startPush(t, nil)
		r.do("PUT", pushEndpoint, `{"remote":"r"}`)
		r.rewrite(file, "# neither a remote nor the key that was here before")
		if got := r.do("PUT", pushEndpoint, `{"paused":true}`); got.State != "paused" {
			t.Error(got)
		}
		r.refuses(`{"path":"../a"}`, "path must")
		r.refuses(`{"paused":false}`, flag)
	}
}
