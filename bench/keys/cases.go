package main

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strconv"
)

// traffic is so many connections, each of which sends depth requests at once and then reads their responses.
type traffic struct{ connections, depth int }

var (
	pipelined = traffic{8, 64}
	single    = traffic{50, 1}
	counting  = traffic{100, 1}
)

// load is one row of the table for each server: a request for each of keys, in their order.
type load struct {
	name string
	traffic
	keys    []int
	request func(c *conn, key int)
	check   func(c *conn, key int)
	finally func(c *conn) // may be nil
}

func keyName(key int) string { return "user-" + strconv.Itoa(key) }

// makeValue returns 100 bytes, of which 40 are random digits. They follow from the key, so that none need be kept.
func (b *bench) makeValue(c *conn, key int) []byte {
	var random rand.PCG
	if key < b.overwritten {
		random.Seed(uint64(key), 2)
	} else {
		random.Seed(uint64(key), 1)
	}
	digits := make([]byte, 0, 24)
	for range 3 {
		digits = binary.LittleEndian.AppendUint64(digits, random.Uint64())
	}
	v := hex.AppendEncode(append(c.made[:0], `{"session":"`...), digits[:16])
	v = hex.AppendEncode(append(v, `","cart":"`...), digits[16:20])
	c.made = append(v, `","theme":"dark","locale":"en","v":12}`...)
	return c.made
}

// put writes the first n keys in random order.
func (b *bench) put(name string, n int) {
	b.measure(load{
		name: name, traffic: pipelined, keys: rand.Perm(n),
		request: func(c *conn, key int) { c.put(c, keyName(key), b.makeValue(c, key)) },
		check:   func(c *conn, _ int) { c.stored(c) },
	})
}

// overwrite leaves half of the keys alone, so that the log has live and dead values side by side.
func (b *bench) overwrite() {
	b.overwritten = b.keys / 2
	b.put("overwrite", b.overwritten)
}

// gets begins with a restart. Warm means that each key has been read since.
func (b *bench) gets(prefix string) {
	get := func(name string, t traffic, keys []int) {
		for i := range keys {
			keys[i] = keys[i] * b.keys / b.hot
		}
		b.measure(load{
			name: prefix + name, traffic: t, keys: keys,
			request: func(c *conn, key int) { c.get(c, keyName(key)) },
			check:   func(c *conn, key int) { c.wantValue(b.makeValue(c, key)) },
		})
	}
	draw := func(n int) (keys []int) {
		for range n {
			keys = append(keys, rand.N(b.hot))
		}
		return keys
	}
	b.each(func(s *server) error { return s.restart() })
	get("get-cold", single, rand.Perm(b.hot)[:min(b.requests, b.hot)])
	get("get-warming", pipelined, rand.Perm(b.hot))
	get("get-warm", single, draw(b.requests))
	get("get-warm-pipelined", pipelined, draw(2*b.requests))
}

func (b *bench) increments(name string, inSession bool) {
	b.measure(load{
		name: name, traffic: counting, keys: make([]int, b.requests),
		request: func(c *conn, _ int) { c.increment(c, name, inSession) },
		check:   func(c *conn, _ int) { c.wantHigherCount() },
		finally: func(c *conn) {
			c.get(c, name)
			c.Send()
			c.wantValue([]byte(strconv.Itoa(b.requests)))
		},
	})
}
