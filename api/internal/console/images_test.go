package console_test

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The README's picture, of a cluster at work:
//
//	AYDER_IMAGES=../../../docs/images go test ./api/internal/console -run TestImages
//
// It is not compared with anything: fonts and figures differ from one machine to the next.

func TestImages(t *testing.T) {
	dir := os.Getenv("AYDER_IMAGES")
	if dir == "" {
		t.Skip("AYDER_IMAGES is not set")
	}
	c := startCluster(t)
	leader := c.Machine(c.Nodes[0])
	leader.Disk().SetSpace(200 << 30)
	atWork(t, leader)
	p := openTab(t)
	p.open(leader.Addr, "dev", "#/")
	p.size(1280, 900)
	p.prefers("light")
	time.Sleep(30 * time.Second) // for the charts to have a course
	p.until(`document.querySelector(".tile .line")?.points.length > 12`)
	p.picture(filepath.Join(dir, "console-light.png"))
}

// TestImagesOfAll is for looking at every view and dialog after a change of the styles.
func TestImagesOfAll(t *testing.T) {
	dir := os.Getenv("AYDER_IMAGES_ALL")
	if dir == "" {
		t.Skip("AYDER_IMAGES_ALL is not set")
	}
	c := startCluster(t)
	leader := c.Machine(c.Nodes[0])
	furnish(t, leader)
	p := openTab(t)
	p.open(c.Nodes[1].Addr(), "dev", "#/cluster") // a follower has more ways to be wrong
	p.run(`sessionStorage.setItem("ayder.namespaces", '["settings"]')`)
	for _, width := range []int64{1280, 390} {
		p.size(width, 900)
		for i, view := range views {
			shoot := func(dialog string) {
				for _, theme := range []string{"light", "dark"} {
					p.prefers(theme)
					p.picture(filepath.Join(dir, fmt.Sprintf("%s-%d-%02d%s.png", theme, width, i, dialog)))
				}
			}
			p.shown(view)
			shoot("")
			p.eachDialog(view, shoot)
		}
	}
}

// picture saves what is to be seen, with a palette: that makes it small.
func (p *tab) picture(path string) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, testkit.HangGuard)
	defer cancel()
	shot, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err != nil {
		p.Fatal(err)
	}
	if small, ok := withPalette(shot); ok {
		shot = small
	}
	if err := os.WriteFile(path, shot, 0o644); err != nil {
		p.Fatal(err)
	}
	p.Logf("%s: %d kB", path, len(shot)/1000)
}

// withPalette encodes a picture with the 256 colours that it has most of; the rest becomes the nearest of them.
func withPalette(shot []byte) ([]byte, bool) {
	from, err := png.Decode(bytes.NewReader(shot))
	if err != nil {
		return nil, false
	}
	times := map[color.RGBA]int{}
	at := func(x, y int) color.RGBA { return color.RGBAModel.Convert(from.At(x, y)).(color.RGBA) }
	b := from.Bounds()
	for y := b.Min.Y; y < b.Max.Y; y++ {
		for x := b.Min.X; x < b.Max.X; x++ {
			times[at(x, y)]++
		}
	}
	to := image.NewPaletted(b, mostOf(times, 256))
	nearest := map[color.RGBA]uint8{}
	for y := b.Min.Y; y < b.Max.Y; y++ {
		for x := b.Min.X; x < b.Max.X; x++ {
			c := at(x, y)
			if _, known := nearest[c]; !known {
				nearest[c] = uint8(to.Palette.Index(c))
			}
			to.SetColorIndex(x, y, nearest[c])
		}
	}
	var out bytes.Buffer
	e := png.Encoder{CompressionLevel: png.BestCompression}
	err = e.Encode(&out, to)
	return out.Bytes(), err == nil
}

func mostOf(times map[color.RGBA]int, count int) (p color.Palette) {
	for len(p) < count && len(times) > 0 {
		var most color.RGBA
		n := 0
		for c, k := range times {
			if k > n {
				most, n = c, k
			}
		}
		p = append(p, most)
		delete(times, most)
	}
	return p
}

// atWork gives a server some hours of a shop's data, and producers and consumers that go on until the test ends.
func atWork(t *testing.T, s *servertest.Server) {
	t.Helper()
	for _, topic := range []string{
		`{"name":"orders","partitions":4}`, `{"name":"payments","partitions":4,"ttl_ms":604800000}`,
		`{"name":"shipments","partitions":3}`,
		`{"name":"page-views","partitions":8,"ttl_ms":86400000}`, `{"name":"prices","partitions":2,"mode":"rocket"}`,
	} {
		post(t, s, "/broker/topics", topic)
	}
	const past = 3 * time.Hour
	var lines [4][]byte
	for n, ago := 0, past; ago > 0; n++ {
		line := order(n, time.Now().Add(-ago))
		lines[n%4] = append(append(lines[n%4], line...), '\n')
		ago -= time.Duration(float64(time.Second) / (1.3 + math.Sin(float64(past-ago)/float64(past)*7-1)*0.6))
	}
	for part, some := range lines {
		post(t, s, fmt.Sprint("/broker/topics/orders/produce-ndjson?envelope=1&partition=", part), string(some))
	}
	post(t, s, "/broker/groups/warehouse/join", `{"member":"picker-1","topics":["orders"],"session_ms":300000}`)
	for topic, perSecond := range map[string]int{
		"orders": 6, "payments": 40, "shipments": 15, "page-views": 200, "prices": 80,
	} {
		go produceUntil(t.Context(), s.Connect(t), topic, perSecond)
	}
	go consumeUntil(t.Context(), s.Connect(t), "warehouse", "orders", true)
	go consumeUntil(t.Context(), s.Connect(t), "billing", "payments", false)
	go consumeUntil(t.Context(), s.Connect(t), "analytics", "page-views", false)
}

// order is a message in an envelope.
func order(n int, at time.Time) []byte {
	country := []string{"DE", "DE", "DE", "DE", "FR", "FR", "FR", "JP", "JP", "NO"}[rand.IntN(10)]
	return fmt.Appendf(nil, `{"key":"customer-%d","ts_ms":%d,"headers":{"source":"checkout","trace":"%08x"},`+
		`"value":{"id":%d,"country":%q,"amount":%d.%02d,"items":[{"sku":"A-%d","count":%d}]}}`,
		100+rand.IntN(900), at.UnixMilli(), rand.Uint32(), 10000+n, country, rand.IntN(400), 1+rand.IntN(99),
		rand.IntN(900), 1+rand.IntN(4))
}

// produceUntil is a producer with a rate that wanders.
func produceUntil(ctx context.Context, c *testkit.Client, topic string, perSecond int) {
	for n := 40000; ctx.Err() == nil; n++ {
		if _, err := c.Post("/broker/topics/"+topic+"/produce-ndjson?envelope=1", order(n, time.Now())); err != nil {
			return
		}
		wave := 1 + 0.4*math.Sin(float64(time.Now().UnixMilli())/3000+float64(perSecond))
		time.Sleep(time.Duration(float64(time.Second) / float64(perSecond) * wave))
	}
}

// consumeUntil commits every few seconds. A consumer that is stuck stops in partition 2 after a while.
func consumeUntil(ctx context.Context, c *testkit.Client, group, topic string, stuck bool) {
	for round := 0; ctx.Err() == nil; round++ {
		var described struct {
			List []struct {
				Next uint64 `json:"next_offset"`
			} `json:"partition_list"`
		}
		if r, err := c.Get("/broker/topics/" + topic); err != nil || r.JSON(&described) != nil {
			return
		}
		for part, p := range described.List {
			if (!stuck || part != 2 || round < 4) && c.Commit(topic, group, part, p.Next) != nil {
				return
			}
		}
		time.Sleep(3300 * time.Millisecond)
	}
}
