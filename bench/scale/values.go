package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"ayder/bench/procfs"
	"ayder/test/testkit"
)

const valuesPerTopic = 100

var value = strings.Repeat("v", 100)

func putValue(i int) (target, body string) { return "/kv/ns/" + name(i), value }

func createPassing(int) (target, body string) {
	return "/broker/topics", `{"name":"passing","partitions":1,"max_bytes":1}`
}

// manyValues measures the key-value store. Its crash comes just after a checkpoint, at any size.
func (t *trial) manyValues() error {
	err := cmp.Or(t.fill(1, createTopic), t.fill(1, createPassing),
		t.fillWith("PUT", t.topics*valuesPerTopic, putValue), t.addCPU("putting the values"))
	if err != nil {
		return err
	}
	return cmp.Or(t.beside("a checkpoint of the values", t.passCheckpoint), t.addPeak("values and checkpoints"),
		t.restarts("values"), t.addPeak("values after a start"))
}

// passCheckpoint writes until another checkpoint is complete, and changes keys all over the tree meanwhile.
func (t *trial) passCheckpoint() error {
	c, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	message := make([]byte, 128<<10)
	for i, before := 0, t.newestCheckpoint(); t.newestCheckpoint() == before; i++ {
		target, body := putValue(i % (t.topics * valuesPerTopic))
		if err := testkit.Succeeded(c.Do("PUT", target, []byte(body))); err != nil {
			return err
		}
		if _, err := c.Produce("passing", 0, message); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) newestCheckpoint() string {
	names, _ := filepath.Glob(filepath.Join(t.server.Dir, "*.ckp")) // only a bad pattern is an error
	return slices.Max(append(names, ""))
}

// addPeak reports the most memory that the server has had since it started.
func (t *trial) addPeak(row string) error {
	_, peak, err := procfs.Memory(t.server.Pid())
	t.add(row, fmt.Sprintf("peak %d MiB", peak>>20))
	t.note(row, float64(peak))
	return err
}
