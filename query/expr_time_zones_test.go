package query

import "testing"

func TestZonesAndMonthsDoNotAllocate(t *testing.T) {
	for _, text := range []string{
		`(hour (timezone "Europe/Berlin" 1710057600000))`, `(timezone 'Europe/Berlin' "2024-03-31 02:30")`,
		`(date_trunc 'month' 1710057600000 'Asia/Tokyo')`, `(strftime 1710057600000 '%F %z %Z' "asia/kolkata")`,
		`(+ 1710057600000 ~"1 month 1 day")`, `(time_bucket ~"1 day" 1710057600000 'America/New_York')`,
	} {
		r := newExprRun(readExpr(text), everyLeaf)
		value := r.value(r.e)
		row := func() {
			r.reset()
			value()
		}
		if n := testing.AllocsPerRun(20, row); n > 0 || len(r.counted) > 0 {
			t.Errorf("%s: %v allocations, unusable %v", text, n, r.counted)
		}
	}
}
