package api

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/plain"
)

// What a node says of itself comes behind what it says of the cluster, as the program and the clock have it.
func TestMetricsHASaysWhatOnlyTheNodeKnows(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) {
		o.ClockCorrection = func() time.Duration { return -time.Hour }
		o.Self = func() plain.Self {
			return plain.Self{
				Version: "1.2.3", AdvertiseAddr: "n1:7000", DiskFree: 5 << 30, DiskSize: 1 << 40, DiskFull: true,
			}
		}
	})
	_, m := f.call("GET", "/metrics_ha", "", "Accept", "application/json")
	for name, want := range map[string]any{
		"ok": true, "node_id": "single", "version": "1.2.3", "advertise_addr": "n1:7000",
		"disk_free_bytes": float64(5 << 30),
		"disk_size_bytes": float64(1 << 40), "disk_full": true, "clock_correction_ms": -3600_000.0,
	} {
		if m[name] != want {
			t.Errorf("%s is %v, want %v", name, m[name], want)
		}
	}
	if ms, _ := m["clock_ms"].(float64); time.Since(time.UnixMilli(int64(ms))).Abs() > time.Hour {
		t.Errorf("clock_ms is %v", m["clock_ms"])
	}
}

// A file system that hangs does not cost another thread with every request of a monitor.
func TestMetricsHAWhileTheFileSystemHangs(t *testing.T) {
	var calls atomic.Int32
	hangs := make(chan struct{})
	f := newFixture(t, "auto", func(o *settings) {
		o.Self = func() plain.Self {
			if calls.Add(1) <= selfCallsMax {
				<-hangs
			}
			return plain.Self{}
		}
	})
	ask := func() int {
		status, _ := f.call("GET", "/metrics_ha", "", "Accept", "application/json")
		return status
	}
	for range selfCallsMax {
		c, _ := f.dial()
		fmt.Fprint(c, withHeader(get("/metrics_ha"), "Accept: application/json"))
	}
	waitFor(t, "all to hang", func() bool { return calls.Load() == selfCallsMax })
	if status := ask(); status != 503 {
		t.Error("one more: ", status)
	}
	close(hangs)
	waitFor(t, "answers again", func() bool { return ask() == 200 })
}
