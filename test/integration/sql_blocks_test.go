package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the model's own zones

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// dailyRevenue is the model of the guide's pipeline: cents by the start of the day and by product.
type dailyRevenue map[string]int

// order makes the next one, and counts it.
func (r dailyRevenue) order(rng *rand.Rand, id int, at time.Time) string {
	day := time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, at.Location())
	var lines []string
	for range rng.IntN(4) {
		sku := rng.IntN(3)
		cents, quantity := 1+rng.IntN(5000), 1+rng.IntN(5)
		r[fmt.Sprint(day.UTC().Format(time.RFC3339), " p", sku)] += cents * quantity
		lines = append(lines,
			fmt.Sprintf(`{"sku":"p%d","price":%d.%02d,"quantity":%d}`, sku, cents/100, cents%100, quantity))
	}
	return fmt.Sprintf(`{"id":%d,"created_at":%q,"lines":[%s]}`, id, at.Format(time.RFC3339), strings.Join(lines, ","))
}

// rows are those that a query has, in order.
func (r dailyRevenue) rows() string {
	var rows []string
	for _, key := range slices.Sorted(maps.Keys(r)) {
		day, sku, _ := strings.Cut(key, " ")
		revenue, _ := json.Marshal(float64(r[key]) / 100) // which has so few digits that they are exact
		rows = append(rows, fmt.Sprintf(`{"sku":%q,"window_start":%q,"revenue":%s}`, sku, day, revenue))
	}
	return strings.Join(rows, ",")
}

// The year has days of 23 and of 25 hours. Some orders come again up to two days later, and after a crash.
func TestTheGuidesDailyRevenueEqualsAModel(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	guide, err := os.ReadFile("../../docs/guide/pipelines.md")
	testkit.Must(t, err)
	const head = "CREATE PIPELINE daily INTO product_revenue AS"
	_, statement, _ := strings.Cut(string(guide), head)
	statement, _, _ = strings.Cut(statement, "EOF")
	berlin, err := time.LoadLocation("Europe/Berlin")
	testkit.Must(t, err)

	s := startSingle(t, servertest.Options{})
	p := patternTest{t, s.Addr, "dev"}
	p.put("orders", `{"id":0,"created_at":"2024-12-31","lines":[]}`)
	p.sql(head+statement, `"ok":true`)
	rng, model := rand.New(rand.NewPCG(1, 2)), dailyRevenue{}
	var orders, batch []string
	for at := time.Date(2025, 1, 1, 0, 0, 0, 0, berlin); at.Year() == 2025; {
		orders = append(orders, model.order(rng, len(orders)+1, at))
		batch = append(batch, orders[len(orders)-1])
		if rng.IntN(5) == 0 {
			batch = append(batch, orders[max(len(orders)-1-rng.IntN(100), 0)])
		}
		if len(orders)%4000 == 0 {
			p.put("orders", strings.Join(batch, "\n"))
			batch = nil
			s.crash()
			p.addr = s.Addr
		}
		at = at.Add(time.Duration(rng.IntN(3600)) * time.Second)
	}
	p.put("orders", strings.Join(append(batch, `{"id":-1,"created_at":"2026-01-02","lines":[]}`), "\n"))

	const order = " ORDER BY window_start, sku"
	p.awaitRows(statement+order, model.rows())
	p.awaitRows("SELECT * FROM product_revenue"+order, model.rows())
	p.do("GET /broker/pipelines/daily", `"late":0`, `"skipped":0`, `"lost":0`, "!warnings")
}

func TestAPipelineReadsThreeTopics(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p := patternTest{t, s.Addr, "dev"}
	for _, topic := range []string{"a", "b", "c"} {
		p.put(topic, `{"id":1,"at":1000}`)
	}
	const join = " LEFT JOIN %s ON %[1]s.id = a.id AND %[1]s.at BETWEEN a.at AND a.at + INTERVAL 1 SECOND"
	p.sql("CREATE PIPELINE j INTO joined AS SELECT a.id, b.at AS b, c.at AS c FROM a"+
		fmt.Sprintf(join, "b")+fmt.Sprintf(join, "c"), `"ok":true`)
	p.sql("CREATE PIPELINE u INTO united AS "+
		"SELECT id FROM a UNION ALL SELECT id * 10 FROM b UNION ALL SELECT id * 100 FROM c", `"ok":true`)
	p.put("a", `{"id":2,"at":2000}`+"\n"+`{"id":3,"at":9000}`)
	p.put("b", `{"id":2,"at":2500}`+"\n"+`{"id":4,"at":9000}`)
	p.do("POST /broker/topics/c/produce not JSON", "!error")
	p.awaitText("GET /broker/pipelines/j", `a message in \"c\"`)
	p.do("GET /broker/pipelines/j", `"side":"source3","topic":"c"`, `"first_skipped":{"partition":0,"offset":1,`)

	s.crash()
	p.addr = s.Addr
	p.put("c", `{"id":5,"at":9000}`)
	p.awaitRows("SELECT * FROM joined", `{"id":1,"b":1000,"c":1000},{"id":2,"b":2500,"c":null}`)
	p.awaitRows("SELECT list(id ORDER BY id) AS ids FROM united", `{"ids":[1,2,3,10,20,40,100,500]}`)
}

// Its counts then come from the log, which has no first skipped message.
func TestAJoinIsDescribedWhileItIsNotInMemory(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p := patternTest{t, s.Addr, "dev"}
	p.put("a", `{"id":1}`)
	p.sql("CREATE PIPELINE j INTO joined AS SELECT a.id FROM a JOIN a b ON b.id = a.id "+
		"AND b._time BETWEEN a._time AND a._time + INTERVAL 1 SECOND", `"ok":true`)
	p.awaitRows("SELECT * FROM joined", `{"id":1}`)
	p.do("POST /broker/pipelines/j/pause", `"ok":true`)
	p.awaitText("GET /broker/pipelines/j", `"memory_bytes":0`)
	s.crash()
	p.addr = s.Addr
	p.do("GET /broker/pipelines/j", `"scanned":2`)
}

func TestSQLReadsHeaders(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p := patternTest{t, s.Addr, "dev"}
	p.do(`POST /broker/topics {"name":"t"}`, "!error")
	c, err := client.New("http://"+s.Addr, client.Options{Token: "dev"})
	testkit.Must(t, err)
	defer c.Close()
	for i, at := range []string{"2024-01-01", "2024-01-01", "2024-01-03"} {
		_, err := c.Produce(t.Context(), "t", client.Message{
			Key: []byte("k"), Value: []byte("{}"),
			Headers: map[string]string{"Sent": at, "N": fmt.Sprint(i)},
		})
		testkit.Must(t, err)
	}
	const statement = "SELECT window_start AS day, list(header('n')) AS n FROM t " +
		"GROUP BY TUMBLE(header('sent'), INTERVAL 1 DAY)"
	const first = `{"day":"2024-01-01T00:00:00Z","n":["0","1"]}`
	p.sql("CREATE PIPELINE p INTO out AS "+statement, `"ok":true`)
	p.awaitRows(statement, first+`,{"day":"2024-01-03T00:00:00Z","n":["2"]}`)
	p.awaitRows("SELECT * FROM out", first)
}
