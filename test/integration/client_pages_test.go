package integration

import "testing"

func TestClientReadsSeveralKeys(t *testing.T) {
	u := newTypist(t)
	u.pipe("ann=a\nbob=b\nall=c\n", "produce t --partition 0 --key-separator =")
	u.shows("consume t --any-key ann --any-key all --format %s", "^ac$")
	u.shows("consume t --key ann --key bob --format %s", "only the last counts b$")
	u.refuses("consume t --any-key=", 1, "any_key")
}

func TestClientMakesTicketsThatEndStreams(t *testing.T) {
	u := newTypist(t)
	u.shows("ticket /broker/consume/t/g --end-streams", `ticket=[\w-]+~ends`)
	u.refuses("ticket /broker/consume/t/g --end-streams --ttl 0", 1, "end_streams needs")
}
