package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// kvClient has its own keys in shared namespaces. It knows their values, and the cas that each change will produce.
// Occasionally it streams the changes since it last asked, which must include each of its own changes once, in order.
type kvClient struct {
	*client
	space   string
	n       int // changes so far
	keys    map[string]held
	watched string // the last change that it has seen
	changes []change
	batch   string // of its last change, which its reads name, also after a restart
}

// held is what a key has; one that was deleted goes on counting.
type held struct {
	n   int // 0: deleted
	cas int
}

// change is one as a stream brings it.
type change struct {
	Key   string `json:"key"`
	Cas   int    `json:"cas"`
	Value []byte `json:"value"`
}

func newKvClient(c *client) workload {
	return &kvClient{client: c, space: fmt.Sprintf("space%d", c.random.IntN(2)), keys: map[string]held{}}
}

func (k *kvClient) value(n int) []byte {
	return bytes.Repeat([]byte(fmt.Sprint(k.name, "-", n, ".")), 1+n%300)
}

func (k *kvClient) step() error {
	key := fmt.Sprintf("%s/%d", k.name, k.random.IntN(20))
	switch n := k.random.IntN(100); {
	case n < 50:
		return k.put(key)
	case n < 60:
		return k.remove(key)
	case n < 90:
		return k.look(key)
	case n < 98:
		return k.watch()
	}
	return k.putExpiring()
}

func (k *kvClient) target(key string) string { return "/kv/" + k.space + "/" + key }

func (k *kvClient) put(key string) error {
	was := k.keys[key]
	k.n++
	q := post(k.target(key), "%s", k.value(k.n))
	current := was.cas
	if was.n == 0 {
		current = 0
	}
	other := current + 1 + k.random.IntN(3)
	switch k.random.IntN(8) {
	case 0:
		q.target += fmt.Sprintf("?cas=%d", other)
		_, err := k.do(q, 409)
		return err
	case 1:
		q.header = fmt.Sprintf("If-Match: \"%d\"\r\n", other)
		_, err := k.do(q, 412)
		return err
	case 2, 3:
		q.target += fmt.Sprintf("?cas=%d", current)
	case 4, 5:
		q.header = "If-None-Match: *\r\n"
		if current != 0 {
			q.header = fmt.Sprintf("If-Match: \"%d\"\r\n", current)
		}
	}
	return k.changed(q, key, held{n: k.n, cas: was.cas + 1})
}

func (k *kvClient) remove(key string) error {
	was := k.keys[key]
	q := remove(k.target(key))
	if was.n == 0 {
		_, err := k.do(q, 200)
		return err
	}
	return k.changed(q, key, held{cas: was.cas + 1})
}

func (k *kvClient) changed(q request, key string, now held) error {
	var a struct{ Cas int }
	r, err := k.do(q, 200)
	if err == nil {
		err = r.JSON(&a)
	}
	if err != nil {
		return err
	}
	if k.batch = r.Header.Get("Ayder-Batch-Id"); k.batch == "" {
		return fmt.Errorf("%v names no batch", q)
	}
	if k.keys[key].n == 0 { // erasing may have made the server forget the key, which then starts higher
		now.cas = max(now.cas, a.Cas)
	}
	if a.Cas != now.cas {
		return fmt.Errorf("%v: cas %d, not %d", q, a.Cas, now.cas)
	}
	k.keys[key] = now
	c := change{Key: key, Cas: now.cas}
	if now.n > 0 {
		c.Value = k.value(now.n)
	}
	k.changes = append(k.changes, c)
	return nil
}

func (k *kvClient) look(key string) error {
	h, want := k.keys[key], 200
	if h.n == 0 {
		want = 404
	}
	q := get("%s", k.target(key))
	if k.batch != "" {
		q.header = "Ayder-Min-Batch-Id: " + k.batch + "\r\n"
	}
	r, err := k.do(q, want)
	if err != nil || h.n == 0 {
		return err
	}
	var got change
	if err := r.JSON(&got); err != nil {
		return err
	}
	if got.Cas != h.cas || !bytes.Equal(got.Value, k.value(h.n)) {
		return fmt.Errorf("%v: not value %d with cas %d: %s", q, h.n, h.cas, r.String())
	}
	return nil
}

// putExpiring stores a key that expires, not before its time, and some time.
func (k *kvClient) putExpiring() error {
	const ttl = 500 * time.Millisecond
	k.n++
	target := fmt.Sprintf("/kv/%s/lent-%s-%d", k.space, k.name, k.n)
	began := time.Now()
	if _, err := k.do(post(fmt.Sprintf("%s?ttl_ms=%d", target, ttl.Milliseconds()), "x"), 200); err != nil {
		return err
	}
	for {
		r, err := k.do(get("%s", target), 200, 404)
		switch after := time.Since(began); {
		case err != nil:
			return err
		case r.Status == 404 && after >= ttl:
			return nil
		case r.Status == 404 || after > ttl+answerWait:
			return fmt.Errorf("%s, stored for %v: %d after %v", target, ttl, r.Status, after)
		}
		time.Sleep(ttl / 4)
	}
}

// watch reads what has changed since it was called last.
func (k *kvClient) watch() error {
	if k.watched == "" {
		k.changes = nil
		var list struct {
			Last string `json:"last_event_id"`
		}
		err := k.json(get("/kv/%s?limit=1", k.space), &list)
		k.watched = list.Last
		return err
	}
	if len(k.changes) == 0 {
		return nil
	}
	q := get("/kv/%s?watch=1&prefix=%s/", k.space, k.name)
	q.header = "Last-Event-ID: " + k.watched + "\r\n"
	return k.stream(q, func(line string) (done bool, err error) {
		if id, ok := strings.CutPrefix(line, "id: "); ok {
			k.watched = id
		}
		if line == "event: reset" { // these changes are no longer stored
			k.watched = ""
			return true, nil
		}
		data, ok := strings.CutPrefix(line, "data: ")
		if !ok {
			return false, nil
		}
		var got change
		if err := json.Unmarshal([]byte(data), &got); err != nil {
			return false, err
		}
		if want := k.changes[0]; got.Key != want.Key || got.Cas != want.Cas || !bytes.Equal(got.Value, want.Value) {
			return false, fmt.Errorf("%.200s came in place of cas %d of %s", data, want.Cas, want.Key)
		}
		k.changes = k.changes[1:]
		return len(k.changes) == 0, nil
	})
}

// audit compares the keys that there are, and their values.
func (k *kvClient) audit() error {
	var list struct {
		Keys []struct {
			Key string
			Cas int
		}
	}
	if err := k.json(get("/kv/%s?limit=1000&prefix=%s/", k.space, k.name), &list); err != nil {
		return err
	}
	there := 0
	for key, h := range k.keys {
		if h.n > 0 {
			there++
		}
		if err := k.look(key); err != nil {
			return err
		}
	}
	if len(list.Keys) != there {
		return fmt.Errorf("%s has %s keys of %s, not %d", k.space, strconv.Itoa(len(list.Keys)), k.name, there)
	}
	return nil
}
