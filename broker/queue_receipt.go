package broker

import "ayder/engine"

// Receipt is a receipt as a client has it. After a restore another delivery may get the same numbers, so its history
// reaches up to the frame of its lease.
type Receipt struct {
	engine.Receipt
	History History
}

// AppendTo appends the receipt as text that needs no escaping in a URL or in JSON.
func (r Receipt) AppendTo(b []byte) []byte { return r.History.AppendSuffix(r.Receipt.AppendTo(b)) }

// ParseReceipt reads what AppendTo wrote.
func ParseReceipt(text []byte) (Receipt, bool) {
	numbers, history, hasValidEnd := CutHistory(text)
	r, ok := engine.ParseReceipt(numbers)
	return Receipt{r, history}, ok && hasValidEnd
}
